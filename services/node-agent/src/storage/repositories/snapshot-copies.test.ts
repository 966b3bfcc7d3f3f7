import { existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { TriremeError, reasonOf } from "@trireme/base";
import { RESTORE_SOURCE, clusterSettings } from "@trireme/contracts";
import type { HeldOptions, Holder, OffSite } from "@trireme/machine";
import { expect, it, onTestFinished, vi } from "vitest";
import { createStore } from "../../../testing/snapshot-store.ts";
import type { SaveOptions, SnapshotStoreOptions } from "./snapshot-store.ts";

const volume = { metadata: { name: "pv" }, spec: { claimRef: { namespace: "shop", name: "data", uid: "uid" } } };
const OWN = "shop/data/project";
const TAGS = "project=project,bytes=7";
const full = new TriremeError("InternalError", "full");
const silent = new TriremeError("Timeout", "silent", { reason: "HolderUnavailable" });
const snapshot = (id: string, at: number, ...tags: string[]) => ({ id, at, arrivedAt: at, tags });

/** The nodes a, which backups try first, and b, and the server of the repository /mnt. Each uses its name as an id. */
function setUp(changes: Partial<SnapshotStoreOptions> = {}) {
  const calls: string[] = [];
  const errors: Record<string, Error> = {};
  /** By `HOLDER PATH`. */
  const stored: Record<string, object[]> = {};
  const holderOf = (node: string) => {
    const call = async (text: string): Promise<string> => {
      calls.push(`${node} ${text}`);
      if (errors[node]) throw errors[node];
      return node;
    };
    const paths = () => Object.keys(stored).flatMap((key) => (key.startsWith(`${node} `) ? key.split(" ")[1]! : []));
    return {
      node,
      repositories: async (claim: string) => paths().flatMap((path) => (path.startsWith(claim) ? { path } : [])),
      snapshots: async ({ path }: HeldOptions) => stored[`${node} ${path}`] ?? [],
      restore: (_: unknown, { id }: { id: string }) => call(`restores ${id}`),
      write: ({ keepsSnapshots }: HeldOptions, work: (repository: object) => unknown) =>
        work({
          save: (_parent: string, _name: string, { tags, series }: { tags: string[]; series?: string }) =>
            call(`saves ${tags.join()}${series ? ` in series ${series}` : ""}`),
          retag: (id: string, tags: string[]) => call(`retags ${id} ${tags.join()} ${keepsSnapshots}`),
        }),
    } as unknown as Holder;
  };
  const store = createStore("/nonexistent", {
    settings: () => clusterSettings({ "backup.peers": "on", "backup.repository": "/mnt" }),
    holders: () => ["b", "node", "a"].map(holderOf),
    homesOf: () => ["b"],
    gateways: () => [async (path) => ({ holder: holderOf("server"), held: { path } }) as OffSite],
    warn: (_, message) => void calls.push(message),
    ...changes,
  });
  const save = (more: Partial<SaveOptions> = {}) =>
    store.save(volume, { parent: "/", name: "pv" }, { at: 5, bytes: 7, ...more });
  return { calls, errors, holderOf, save, store, stored };
}

it("saves to one other node and to the repository, under the id of the first upload", async () => {
  const { calls, save } = setUp();
  expect(await save({ isScheduled: true })).toEqual({ id: "a", at: 5, bytes: 7, places: ["node a", "/mnt"] });
  expect(calls).toEqual([`a saves ${TAGS},scheduled`, `server saves ${TAGS},scheduled,copy-of=a`]);
});

it("reports a destination that fails, and rejects once all have failed", async () => {
  const { errors, save } = setUp();
  Object.assign(errors, { a: silent, server: full });
  expect(await save()).toMatchObject({ holder: "b", places: ["node b"], problem: { message: "/mnt: full" } });
  errors["b"] = full;
  await expect(save()).rejects.toThrow("node a: silent; node b: full; /mnt: full");
});

it("tries three nodes at most, in an order that does not depend on the list", async () => {
  const names = ["a", "b", "c", "d"];
  const { calls, errors, holderOf, save } = setUp({ holders: () => names.map(holderOf), homesOf: () => [] });
  for (const name of names) errors[name] = full;
  await save();
  const first = calls.splice(0);
  names.reverse();
  await save();
  expect([first.length, calls]).toEqual([4, first]);
});

it.each([
  [[], "NoPeer"],
  [["a"], "HolderUnavailable"],
])("without a ready node, and with the unready nodes %j, gives the reason %s", async (unready, reason) => {
  const { places, problem } = await setUp({ holders: () => [], unready: () => unready }).save();
  expect([places, reasonOf(problem)]).toEqual([["/mnt"], reason]);
});

it.each([
  ["Forbidden", 15_750],
  ["Conflict", 65_750],
  ["Invalid", 0],
] as const)("retries a second destination that answers %s for %d ms", async (code, ms) => {
  vi.useFakeTimers({ now: 0 });
  onTestFinished(() => void vi.useRealTimers());
  const { errors, save } = setUp();
  errors["server"] = new TriremeError(code, "no");
  const ended = save().then(Date.now);
  await vi.runAllTimersAsync();
  expect(await ended).toBe(ms);
});

it("skips a repository that has hung for ten minutes, but only in scheduled backups that a node has", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { calls, errors, save } = setUp();
  const tries = (isScheduled: boolean) => save({ isScheduled }).then(() => calls.at(-1)!.startsWith("server"));
  errors["server"] = silent;
  expect([await tries(true), await tries(true), await tries(false)]).toEqual([true, false, true]);
  vi.advanceTimersByTime(599_999);
  expect(await tries(true)).toBe(false);
  vi.advanceTimersByTime(1);
  expect(await tries(true)).toBe(true);
});

it("keeps a fresh copy only on another node, also while backups are off", async () => {
  const off = setUp({ settings: () => clusterSettings({ "backup.peers": "off" }) });
  expect(await off.save().catch(reasonOf)).toBe("BackupsDisabled");
  for (const { calls, save, store, stored } of [off, setUp()]) {
    expect(await save({ isFresh: true })).toMatchObject({ holder: "a", places: ["node a"] });
    stored[`a ${OWN}`] = [snapshot("1", 1, "draft")];
    await store.restore(volume, "1", "/nonexistent", undefined, { isFresh: true });
    expect(calls).toEqual(["a saves draft,fresh in series fresh", "a restores 1"]);
  }
});

it("publishes a complete draft in each destination that responds", async () => {
  const { calls, errors, save, store } = setUp();
  const draft = await save({ isDraft: true });
  errors["server"] = full;
  const published = await store.publish(draft);
  expect(published).toMatchObject({ id: "a", holder: "a", places: ["node a"], problem: { message: "/mnt: full" } });
  const retags = ["a", "server"].map((name) => `${name} retags ${name} ${TAGS},copy-of=a true`);
  expect(calls).toEqual(["a saves draft", "server saves draft,copy-of=a", ...retags]);
  expect((await store.publish(await save({ isDraft: true }))).problem?.message).toBe("/mnt: full");
  for (const options of [{}, { isDraft: true, mayBeIncomplete: true }])
    await expect(store.publish(await save(options))).rejects.toThrow("only a complete draft");
});

it("lists each complete backup of the project once, newest first, and those of other projects with a grant", async () => {
  const { store, stored } = setUp();
  stored[`a ${OWN}`] = [snapshot("0000000a", 1, "bytes=7"), snapshot("draft", 8, "draft"), snapshot("alone", 3)];
  stored[`b ${OWN}`] = [snapshot("forged", 9, "copy-of=0000000a", "bytes=1")];
  stored["b shop/data/earlier"] = [snapshot("earlier", 4)];
  stored["server shop/data"] = [snapshot("far", 2, "project=project"), snapshot("foreign", 5, "project=earlier")];
  expect(await store.list(volume)).toEqual([
    { id: "alone", at: 3, holder: "a" },
    { id: "far", at: 2 },
    { id: "0000000a", at: 1, bytes: 7 },
  ]);
  const granted = { ...volume, metadata: { name: "pv", annotations: { [RESTORE_SOURCE]: "shop/data" } } };
  expect((await store.list(granted)).map(({ id }) => id)).toEqual(["foreign", "earlier", "alone", "far", "0000000a"]);
});

it("treats the backups of a node that is not ready as unknown", async () => {
  const { calls, store, stored } = setUp({ unready: () => ["c"] });
  const message = "node c is not ready, and may hold backups";
  await expect(store.list(volume)).rejects.toThrow(message);
  expect(await store.restore(volume, "1", "/nonexistent").catch(reasonOf)).toBe("HolderUnavailable");
  stored[`a ${OWN}`] = [snapshot("1", 1)];
  expect(await store.list(volume, (error) => void calls.push(error.message))).toHaveLength(1);
  expect(calls).toEqual([message, `some backups may not be listed: ${message}`]);
});

it("restores the oldest copy on a node, or else the one in the repository into an empty folder", async () => {
  const dir = mkdtempSync(`${tmpdir()}/trireme-store-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const { calls, errors, store, stored } = setUp();
  stored[`a ${OWN}`] = [snapshot("0000000a", 1), snapshot("forged", 2, "copy-of=0000000a"), snapshot("2", 3, "draft")];
  stored["server shop/data"] = [snapshot("far", 1, "project=project", "copy-of=0000000a")];
  await store.restore(volume, "0000000a", `${dir}/new`);
  expect(await store.restore(volume, "2", `${dir}/new`).catch(reasonOf)).toBe("NoSnapshot");
  errors["a"] = full;
  mkdirSync(`${dir}/new/partial`, { recursive: true });
  await store.restore(volume, "0000000a", `${dir}/new`);
  expect(calls).toEqual(["a restores 0000000a", "a restores 0000000a", "server restores far"]);
  expect(existsSync(`${dir}/new`)).toBe(false);
});
