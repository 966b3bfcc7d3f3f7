import type { HeldSnapshot, Holder, OffSite, Repository } from "@trireme/machine";
import { expect, it, onTestFinished, vi } from "vitest";
import { policyOf } from "./retention.ts";
import { Sweep, type SweepOptions } from "./sweep.ts";

const DAY = 86_400_000;
const sweep = (changes: Partial<SweepOptions> = {}): Sweep =>
  new Sweep({
    ...policyOf(30, (ms) => 100 * DAY - ms),
    owners: [{ claim: "shop/db", project: "live", since: 0, granted: "shop/granted" }],
    replacing: () => [],
    namespace: (name) => ({ metadata: { name, uid: "live" } }),
    minExpired: 1,
    signal: new AbortController().signal,
    ...changes,
  });

it("removes only the repositories that have not been needed for the whole period", async () => {
  const calls: string[] = [];
  const holder = (node: string, path: string, day: number): Partial<Holder> => ({
    node,
    repositories: async () => [{ path, usedAt: day * DAY }],
    snapshots: async () => [{ id: "", fullId: "", at: day * DAY, arrivedAt: day * DAY, tags: [] }],
    markUsed: async () => void calls.push(`mark ${node}`),
    remove: async () => void calls.push(`remove ${node}`),
  });
  const holders = [
    holder("former", "shop/files/live", 1),
    holder("newest", "shop/files/live", 2),
    holder("just deleted", "shop/files/second", 71),
    holder("long deleted", "shop/files/first", 69),
    holder("granted", "shop/granted/first", 1),
  ];
  await sweep().peers(holders as Holder[], async (path) => ({ path, password: "", cacheDir: "" }));
  expect(calls).toEqual(["remove former", "mark newest", "remove long deleted", "mark granted"]);
});

const snapshot = (at: number, more: Partial<HeldSnapshot> = {}): HeldSnapshot => ({
  id: "",
  fullId: `${at}`,
  at,
  arrivedAt: at,
  tags: [],
  ...more,
});

function offSite(snapshots: HeldSnapshot[], forget: Repository["forget"] = async () => {}): OffSite {
  const holder: Partial<Holder> = {
    snapshots: async () => snapshots,
    write: (_, work) => work({ forget } as Repository),
  };
  return { holder: holder as Holder, held: { path: "volumes/shop/db", password: "", cacheDir: "" } };
}

async function removedOf(snapshots: HeldSnapshot[]): Promise<string[]> {
  const removed: string[] = [];
  await sweep().offSite(() => offSite(snapshots, async (ids) => void removed.push(...ids)));
  return removed;
}

it("leaves the snapshots of other projects in a shared repository", async () => {
  const snapshots = ["old", "live", "live"].map((uid, at) => snapshot(at, { tags: [`project=${uid}`] }));
  expect(await removedOf(snapshots)).toEqual(["1"]);
});

it("a flood of snapshots with false times displaces no backup off site", async () => {
  const scheduled = (at: number, more = {}) => snapshot(at, { tags: ["scheduled"], ...more });
  const real = [80, 90].map((day) => scheduled(day * DAY + 1000));
  const forged = [80 * DAY, 90 * DAY, 90 * DAY + 2000, 99 * DAY].map((at) => scheduled(at, { arrivedAt: 99 * DAY }));
  const future = scheduled(99 * DAY + 1000, { claimedAt: 900 * DAY });
  expect(await removedOf([...forged, future, ...real])).toEqual(forged.slice(0, 3).map(({ fullId }) => fullId));
});

it("keeps the backups on a file server whose clock was behind for their whole period", async () => {
  expect(await removedOf([60, 65, 80, 90].map((day) => snapshot(day, { claimedAt: day * DAY })))).toEqual(["60"]);
});

it("removes a set from all its repositories at once, and reports its instant but not that of a draft", async () => {
  const owners = ["shop/db", "shop/files"].map((claim) => ({ claim, project: "live", since: 0, granted: undefined }));
  const draft = snapshot(2, { tags: ["draft"] });
  const pass = sweep({ owners, minExpired: 2 });
  await pass.offSite((claim) => offSite([snapshot(1), snapshot(2), ...(claim === "shop/db" ? [draft] : [])]));
  expect(pass.removed).toEqual(owners.map(({ claim }) => ({ path: `${claim}/live`, at: 1 })));
});

it("does not report a backup as removed if its removal has failed", async () => {
  const pass = sweep();
  await pass.offSite(() =>
    offSite([snapshot(1), snapshot(2)], () => Promise.reject(new Error("read-only file system"))),
  );
  expect([pass.removed, pass.problems]).toEqual([[], [expect.stringContaining("read-only file system")]]);
});

it.each([
  ["none of its snapshots", "its volume", { claim: "shop/db", project: "live" }, 0],
  ["none of its snapshots", "a clone of its volume", { claim: "staging/db", project: "other", granted: "shop/db" }, 0],
  ["its expired snapshots", "another project's volume", { claim: "blog/db", project: "other" }, 1],
])("a repository loses %s while %s is being replaced", async (_, __, owner, removed) => {
  const pass = sweep({ replacing: () => [{ since: 0, granted: undefined, ...owner }] });
  await pass.offSite(() => offSite([snapshot(1), snapshot(2)]));
  const problems = removed === 0 ? ["volumes/shop/db: a move or a restore needs the repository"] : [];
  expect([pass.removed.length, pass.problems]).toEqual([removed, problems]);
});

it("waits for a move that begins between the repositories of a set", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const owners = ["shop/db", "shop/files"].map((claim) => ({ claim, project: "live", since: 0, granted: undefined }));
  const replacing: typeof owners = [];
  const pass = sweep({ owners, replacing: () => replacing });
  const finished = pass.offSite(() => offSite([snapshot(1), snapshot(2)], async () => void replacing.push(owners[1]!)));
  await vi.advanceTimersByTimeAsync(60_000);
  expect(pass.removed).toHaveLength(1);
  replacing.pop();
  await vi.advanceTimersByTimeAsync(10_000);
  await finished;
  expect([pass.removed.length, pass.problems]).toEqual([2, []]);
});
