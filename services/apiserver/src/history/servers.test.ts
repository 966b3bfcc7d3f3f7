import { randomBytes } from "node:crypto";
import { cpSync, mkdtempSync, readFileSync, readdirSync, renameSync, rmSync, statSync, truncateSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CONFIGMAPS, type KubeObject, NAMESPACES, PODS, type Resource, SECRETS } from "@trireme/api";
import { type Clock, systemClock } from "@trireme/base";
import { clusterSettings } from "@trireme/contracts";
import type { HistoryPage } from "@trireme/history";
import { createSealingKey, createSealingRing, writePrivateFile } from "@trireme/pki";
import { type StoreClient, createMemoryStore } from "@trireme/store-client";
import { createRegistry, silentLogger as log } from "@trireme/telemetry";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { createCore } from "../core.ts";
import { ADMIN, KEYS, podNamed } from "../../testing/fixture.ts";
import type { Caller } from "../request/request.ts";
import { withAppliedOnce } from "../storage/applied-once.ts";
import { sealedStore } from "../trust/sealing/sealed-store.ts";
import { SealingKeys } from "../trust/sealing/sealing-keys.ts";
import { recordPage } from "./backfill.ts";
import { History } from "./history.ts";
import { Reader } from "./reader.ts";
import { type Query, findChange, searchEntries } from "./search.ts";

const CONFIG = { pkiDir: "", serviceCidr: "10.96.0.0/16", podCidr: "10.244.0.0/16", nodePortRange: "30000-32767" };
const SETTINGS = clusterSettings({ "history.changes-mib": "1" });
const RING = createSealingRing();

let root: string;
let store: StoreClient;
let skewMs: number;
const running = new Map<string, { readonly history: History; stop(): Promise<void> }>();
const clock: Clock = {
  now: () => Date.now() + skewMs,
  monotonic: () => systemClock.monotonic(),
  after: (ms, run) => systemClock.after(ms, run),
};

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "history-"));
  store = createMemoryStore();
  skewMs = 0;
  for (const name of ["a", "b"]) writePrivateFile(join(root, `${name}.ring`), RING);
});

afterEach(async () => {
  for (const server of running.values()) await server.stop();
  rmSync(root, { recursive: true });
});

async function callPeer(address: string, _method: string, path: string): Promise<string> {
  const { history } = running.get(address)!;
  const number = (name: string): number => Number(new URL(path, "https://peer").searchParams.get(name));
  await history.flush();
  return JSON.stringify(await recordPage(history.archive, number("after"), number("until"), number("segment")));
}

async function start(name: string, raw = store) {
  const dir = join(root, name);
  const keys = new SealingKeys(`${dir}.ring`, raw, log, async () => []);
  const sealed = sealedStore(withAppliedOnce(raw), keys);
  const core = createCore({ config: CONFIG, store: sealed, tokenKeys: KEYS, rootCa: () => undefined, clock, log });
  const servers = { others: async () => [...running.keys()].filter((other) => other !== name), call: callPeer };
  const registry = createRegistry({ processMetrics: false });
  const cutoff = (ms: number): number => clock.now() - ms;
  const history = new History({ ...core, cutoff, settings: () => SETTINGS, dir, keys, servers, registry, clock, log });
  await history.start();
  await core.cache.start();
  const { archive } = history;
  const search = () => ({
    archive,
    reader: new Reader(ADMIN.user, core.authorizer, core.cache, archive.segments),
    pause: async () => {},
  });
  const create = (resource: object, namespace: string | undefined, object: object, caller: Caller = ADMIN) =>
    core.pipeline.create(caller, { resource: resource as Resource, namespace }, object as KubeObject, {});
  const page = async (query: Partial<Query> = {}): Promise<HistoryPage> => {
    const problems = await history.catchUp();
    const found = await searchEntries(search(), { limit: 5000, ...query });
    return { ...found, problems: [...problems, ...found.problems] };
  };
  const server = {
    dir,
    keys,
    history,
    registry,
    create,
    page,
    pipeline: core.pipeline,
    objects: async (id: string) => (await findChange(search(), id))?.objects,
    namespace: (namespace: string) => create(NAMESPACES, undefined, { metadata: { name: namespace } }),
    write: (key: string, namespace = "shop", value = "") =>
      create(CONFIGMAPS, namespace, { metadata: { name: key }, data: { value } }),
    names: async (query: Partial<Query> = {}) =>
      (await page({ resource: "configmaps", ...query })).entries.map(({ object }) => object.name),
    async stop() {
      running.delete(name);
      core.cache.stop();
      await history.stop();
    },
    /** Stops the server, and leaves the files as they were before. */
    async kill() {
      cpSync(dir, `${dir}.killed`, { recursive: true });
      await server.stop();
      rmSync(dir, { recursive: true });
      renameSync(`${dir}.killed`, dir);
    },
  };
  running.set(name, server);
  return server;
}

async function startWithNamespace(name: string, raw = store) {
  const server = await start(name, raw);
  await server.namespace("shop");
  return server;
}

const compact = async (): Promise<void> => store.compact(await store.readRevision());

describe("the history of several servers", () => {
  it("is the same at a server that has replayed the store, and at one that has copied it", async () => {
    const a = await startWithNamespace("a");
    await a.write("first");
    await compact();
    let b = await start("b");
    await a.write("second");
    expect(await b.page()).toEqual(await a.page());

    await b.kill();
    await a.write("replayed");
    b = await start("b");
    expect(await b.page()).toEqual(await a.page());

    await b.stop();
    for (let i = 0; i < 8; i++) await a.write(`copied-${i}`, "shop", "x".repeat(400_000));
    await compact();
    b = await start("b");
    await expect.poll(async () => (await b.page()).problems).toEqual([]);
    const { entries } = await a.page();
    await a.stop();
    expect((await b.page()).entries).toEqual(entries);
    expect(entries).toHaveLength(13);
    expect(await b.objects(entries[0]!.id)).toContain("copied-7");
  });

  it.each([
    ["random", () => randomBytes(300_000).toString("base64")],
    ["repetitive", () => randomBytes(3).toString("base64").repeat(100_000)],
  ])("keeps large %s Secrets across a restart", async (_, value) => {
    let a = await startWithNamespace("a");
    const values = [value(), "eA==", value()];
    for (const [i, key] of values.entries())
      await a.create(SECRETS, "shop", { metadata: { name: `s${i}` }, data: { key } });
    const { entries } = await a.page();
    await a.stop();
    await compact();
    a = await start("a");
    for (const [i, key] of values.toReversed().entries()) {
      const { after } = JSON.parse(`{${await a.objects(entries[i]!.id)}}`) as { after: KubeObject };
      expect(after).toMatchObject({ data: { key } });
      expect(after.metadata.managedFields).toBeUndefined();
    }
  });

  it("keeps both versions of a large object", async () => {
    const a = await startWithNamespace("a");
    const data = ["x", "y"].map((letter) => ({ value: letter.repeat(50_000) }));
    await a.write("large", "shop", data[0]!.value);
    const target = { resource: CONFIGMAPS as Resource, namespace: "shop", name: "large" };
    await a.pipeline.patch(ADMIN, target, { type: "merge", body: { data: data[1] } });
    const objects: unknown = JSON.parse(`{${await a.objects((await a.page()).entries[0]!.id)}}`);
    expect(objects).toMatchObject({ before: { data: data[0] }, after: { data: data[1] } });
  });

  it("reports a period that no server has recorded", async () => {
    let a = await startWithNamespace("a");
    await a.write("kept");
    await a.page();
    await a.stop();
    const b = await start("b");
    await b.write("lost");
    await b.stop();
    await compact();
    a = await start("a");
    expect(await a.names()).toEqual(["kept"]);
    expect((await a.page()).problems).toEqual([expect.stringContaining("may be missing")]);
    expect((await a.page({ since: Date.now() + 1000 })).problems).toEqual([]);
  });

  it("reports a partial write, as on a full disk", async () => {
    const a = await startWithNamespace("a");
    await a.page();
    const file = await open(import.meta.filename);
    const writev = vi.spyOn(Object.getPrototypeOf(file) as FileHandle, "writev");
    onTestFinished(() => writev.mockRestore());
    await file.close();
    writev.mockResolvedValue({ bytesWritten: 60, buffers: [] });
    await a.write("lost");
    expect((await a.page()).problems).toContainEqual(expect.stringContaining("no space left"));
  });

  it("responds without a quorum", async () => {
    let hasQuorum = true;
    const readRevision = () => (hasQuorum ? store.readRevision() : new Promise<number>(() => {}));
    const a = await startWithNamespace("a", { ...withAppliedOnce(store), txn: (one) => store.txn(one), readRevision });
    await a.write("kept");
    await a.page();
    hasQuorum = false;
    const { entries, problems } = await a.page({ resource: "configmaps" });
    expect([entries.length, problems]).toEqual([1, [expect.stringContaining("has not caught up")]]);
  });
});

describe("the files of the history", () => {
  it("lose only the torn record in a crash", async () => {
    let a = await startWithNamespace("a");
    for (const name of ["whole", "torn"]) {
      await a.write(name);
      await a.page();
    }
    await a.kill();
    const file = join(
      a.dir,
      readdirSync(a.dir).find((name) => name.endsWith(".user.shop"))!,
    );
    truncateSync(file, statSync(file).size - 5);
    await compact();
    a = await start("a");
    await a.write("later");
    await a.page();
    await a.stop();
    a = await start("a");
    expect(await a.names()).toEqual(["later", "whole"]);
  });

  it("are encrypted, and readable after a rotation of the key", async () => {
    let a = await startWithNamespace("a");
    await a.create(SECRETS, "shop", { metadata: { name: "login" }, data: { password: "aHVudGVyMg==" } });
    const [entry] = (await a.page()).entries;
    expect(entry).toMatchObject({ user: "admin", object: { name: "login" } });
    const old = await a.keys.writeKey();
    const key = createSealingKey(new Date().toISOString());
    a.keys.add([key]);
    await a.keys.promote(old, key.id);
    await store.deleteRange({ key: "/registry/core/secrets/shop/login" });
    await compact();
    await a.keys.drop([old.keyId]);
    await a.write("later");
    await a.page();
    await a.stop();
    a = await start("a");
    expect(await a.objects(entry!.id)).toContain("aHVudGVyMg==");
    expect(await a.names()).toEqual(["later"]);
    const stored = readdirSync(a.dir).map((name) => readFileSync(join(a.dir, name), "latin1"));
    expect(stored.join("")).not.toMatch(new RegExp(`aHVudGVyMg|hunter2|login|${old.keyId}`));
  });

  it("stay within their bytes at the cost of the namespace that floods them, and expire", async () => {
    const a = await startWithNamespace("a");
    await a.write("precious");
    await a.namespace("flood");
    for (let i = 0; i < 12; i++) await a.write(`junk-${i}`, "flood", randomBytes(300_000).toString("base64"));
    expect(await a.names({ namespace: "flood" })).not.toContain("junk-0");
    expect(readdirSync(a.dir).reduce((sum, name) => sum + statSync(join(a.dir, name)).size, 0)).toBeLessThan(2 ** 20);
    expect((await a.page()).problems).toEqual([expect.stringMatching(/namespace flood .* history.changes-mib/)]);
    expect(await a.names({ namespace: "shop" })).toEqual(["precious"]);
    expect((await a.page({ namespace: "shop" })).problems).toEqual([]);
    expect(await a.registry.render()).toMatch(/apiserver_history_entries\{source="system"\} 2/);

    skewMs = 8 * 24 * 3600_000;
    expect(await a.page()).toMatchObject({ entries: [], problems: [] });
    await a.stop();
    expect(readdirSync(a.dir).toSorted()).toEqual(["checkpoint.json", "keys.json"]);
  });

  it("drop the records of revisions that a restored store assigns again", async () => {
    let a = await startWithNamespace("a");
    for (const name of ["one", "two", "three"]) await a.write(name);
    await a.page();
    await a.stop();
    store = createMemoryStore();
    a = await startWithNamespace("a");
    await a.write("restored");
    expect(await a.names()).toEqual(["restored"]);
  });

  it("omit the writes of components to pods with a controller", async () => {
    const a = await startWithNamespace("a");
    const controller = { ...ADMIN, actor: { name: "system:kube-controller-manager", groups: [] } };
    const ownerReferences = [{ apiVersion: "apps/v1", kind: "ReplicaSet", name: "web", uid: "1", controller: true }];
    await a.create(PODS, "shop", { ...podNamed(""), metadata: { name: "owned", ownerReferences } }, controller);
    await a.create(PODS, "shop", podNamed("bare"), controller);
    await a.pipeline.delete(ADMIN, { resource: PODS as Resource, namespace: "shop", name: "owned" }, {});
    expect((await a.page({ resource: "pods" })).entries).toMatchObject([
      { verb: "delete", bySystem: false, object: { name: "owned" }, owners: ["1"] },
      { verb: "create", bySystem: true, object: { name: "bare" } },
    ]);
  });
});
