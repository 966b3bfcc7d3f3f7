/**
 * Goal: backups reach other nodes and a directory, belong to their project, and outlast faults and a hostile node.
 * Method: the agent's store and the server's sweep, with restic and rclone. Each test builds on the previous ones.
 */
import { execFileSync, spawn } from "node:child_process";
import { createCipheriv, hash, randomBytes } from "node:crypto";
import { once } from "node:events";
import * as fs from "node:fs";
import { type AddressInfo, type Socket, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Namespace, PersistentVolume } from "@trireme/api";
import { errorFrom, reasonOf } from "@trireme/base";
import { RESTORE_SOURCE, backupOwnerOf, clusterSettings } from "@trireme/contracts";
import { Repository } from "@trireme/machine";
import { afterAll, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { policyOf } from "../../services/apiserver/src/backups/retention.ts";
import { Sweep } from "../../services/apiserver/src/backups/sweep.ts";
import { startGateway } from "../../services/apiserver/testing/gateway.ts";
import { startHolder } from "../../services/node-agent/testing/holder.ts";
import { createStore } from "../../services/node-agent/testing/snapshot-store.ts";

vi.setConfig({ testTimeout: 300_000 });

const DAY = 86_400_000;
const NOW = Math.floor(Date.now() / 1000) * 1000;
const PATH = "shop/db/first";
const work = fs.mkdtempSync(join(tmpdir(), "trireme-repositories-"));
const offSite = join(work, "off-site");
const cacheDir = join(work, "cache");
const credentials = new Map([["RESTIC_PASSWORD", Buffer.from("secret")]]);
const nodes = await Promise.all(["node", "a", "b"].map((name) => startHolder(name, join(work, name))));
const holders = nodes.map(({ holder }) => holder);
const unready: string[] = [];
const homes: string[] = [];
const warnings: string[] = [];
let data: Record<string, string>;
let project: Namespace;
let volume: PersistentVolume;
const gateway = await startGateway(join(work, "server"), offSite, { RESTIC_PASSWORD: "secret" });
const store = createStore(work, {
  gateways: () => [async (claim, options) => gateway.open("append", claim, options)],
  settings: () => clusterSettings(data),
  namespace: () => project,
  holders: () => holders.filter(({ node }) => !unready.includes(node)),
  unready: () => unready,
  homesOf: () => homes,
  warn: (_, message) => void warnings.push(message),
});

function become(uid: string, since: number, annotations = {}): void {
  project = { metadata: { name: "shop", uid, creationTimestamp: new Date(since).toISOString() } };
  volume = { metadata: { name: "pv", annotations }, spec: { claimRef: { namespace: "shop", name: "db", uid } } };
  for (const { state } of nodes)
    Object.assign(state, { caller: [backupOwnerOf(volume, () => project)], room: Infinity });
}

function save(content: string, at: number, isDraft = false) {
  fs.writeFileSync(join(work, "data/rows"), content);
  return store.save(volume, { parent: work, name: "data" }, { at, bytes: 7, isDraft });
}

async function restored(id: string): Promise<string> {
  const target = join(fs.mkdtempSync(join(work, "restore-")), "new");
  await store.restore(volume, id, target);
  return fs.readFileSync(join(target, "data/rows"), "utf8");
}

async function sweep(days: number): Promise<string[]> {
  for (const { state } of nodes) state.caller = "server";
  const owners = [backupOwnerOf(volume, () => project)!];
  const { signal } = new AbortController();
  const pass = new Sweep({
    ...policyOf(30, (ms) => NOW + days * DAY - ms),
    owners,
    replacing: () => [],
    namespace: () => project,
    minExpired: 1,
    signal,
  });
  await pass.peers(holders, async (path) => ({ path, password: `password of ${path}`, cacheDir }));
  await pass.offSite((claim) => gateway.open("prune", claim, { cacheDir }));
  for (const { state } of nodes) state.caller = owners;
  return pass.problems;
}

const open = (path: string): Repository => new Repository({ root: offSite, path, credentials, cacheDir });
const listed = async (): Promise<string[]> => (await store.list(volume)).map(({ id }) => id);
const holding = () => nodes.filter(({ root }) => fs.existsSync(join(root, PATH)));
const count = (dir: string): number => fs.readdirSync(join(dir, "snapshots")).length;
const ids = { first: "", legacy: "", published: "", last: "" };

fs.mkdirSync(join(work, "data"));
fs.writeFileSync(join(work, "data/large"), randomBytes(20 * 2 ** 20));
beforeEach(() => {
  data = { "backup.peers": "on", "backup.repository": offSite };
  become("first", NOW - DAY);
});
afterAll(async () => {
  for (const { stop } of [...nodes, gateway]) await stop();
  fs.rmSync(work, { recursive: true });
});

it("a missing directory neither stops the copy to another node, nor is hidden", async () => {
  const saved = await save("one", NOW - 9000);
  ids.first = saved.id;
  expect(saved.problem?.message).toContain(`${offSite} does not exist`);
  expect(reasonOf(saved.problem)).toBe("RepositoryUnusable");
  expect(holding().map(({ holder }) => holder.node)).toEqual([expect.stringMatching(/^[ab]$/)]);
  expect(await store.list(volume)).toEqual([
    { id: saved.id, at: NOW - 9000, bytes: 7, holder: holding()[0]!.holder.node },
  ]);
  expect(warnings).toEqual([expect.stringContaining(offSite)]);
  expect(await restored(saved.id)).toBe("one");
  fs.mkdirSync(join(offSite, "cluster"), { recursive: true });
});

it("a snapshot on a node that is not ready is unavailable, not absent", async () => {
  data["backup.repository"] = "";
  unready.push(holding()[0]!.holder.node);
  const errors = await Promise.all([restored(ids.first), listed()].map((one) => one.catch(errorFrom)));
  const message = `node ${unready.pop()} is not ready, and may hold backups`;
  expect(errors).toMatchObject([{ message }, { message }]);
  expect(errors.map(reasonOf)).toEqual(["HolderUnavailable", "HolderUnavailable"]);
  expect(await restored(ids.first)).toBe("one");
});

it("a node's restic cannot delete a snapshot, and another password opens nothing", async () => {
  const { holder } = holding()[0]!;
  const held = { path: PATH, password: `password of ${PATH}`, cacheDir };
  await expect(holder.write(held, (one) => one.run(["forget", ids.first]))).rejects.toThrow("403");
  await expect(holder.snapshots({ ...held, password: "secret" })).rejects.toThrow("wrong password");
  await holder.read(held, async (repository) => {
    const { host } = new URL(repository["location"].slice("rest:".length));
    expect((await fetch(`http://${host}/${PATH}/config`)).status).toBe(401);
  });
});

it("a draft is listed once it is published, and restores from the directory by the same id", async () => {
  const draft = await save("two", NOW - 8000, true);
  expect(await listed()).toEqual([ids.first]);
  expect(await store.publish(draft)).toMatchObject({ id: draft.id, problem: undefined });
  expect(await listed()).toEqual([draft.id, ids.first]);
  data["backup.peers"] = "off";
  expect(await restored(draft.id)).toBe("two");
  ids.published = draft.id;
});

it("a full holder is replaced and still read, and a time in the future is corrected", async () => {
  data["backup.repository"] = "";
  holding()[0]!.state.room = 0;
  ids.last = (await save("three", NOW + 900 * DAY)).id;
  const all = await store.list(volume);
  expect(all.map(({ id }) => id)).toEqual([ids.last, ids.published, ids.first]);
  expect(all[0]!.at).toBeLessThanOrEqual(Date.now());
  expect(holding()).toHaveLength(2);
  for (const { state } of nodes) state.room = 0;
  await expect(save("four", NOW)).rejects.toThrow(/node \w: its disk has no room/);
});

it("the next project of the name gets nothing without a grant", async () => {
  ids.legacy = await open("volumes/shop/db").save(work, "data", { at: NOW - 20_000 });
  expect(await listed()).toContain(ids.legacy);
  become("next", NOW);
  expect(await listed()).toEqual([]);
  await expect(restored(ids.published)).rejects.toThrow(`kubectl annotate pv pv ${RESTORE_SOURCE}=shop/db`);
  become("next", NOW, { [RESTORE_SOURCE]: "shop/db" });
  expect(await listed()).toEqual([ids.last, ids.published, ids.first, ids.legacy]);
});

it("a server prunes a repository on a node", async () => {
  expect(await sweep(1)).toEqual([]);
  expect(new Set(holding().map(({ root }) => count(join(root, PATH))))).toEqual(new Set([1, 2]));
});

it("unreadable files that a node appends neither hide a backup nor prevent its restore", async () => {
  data["backup.repository"] = "";
  const garbage = randomBytes(200);
  for (const { root } of holding()) {
    for (const type of ["index", "snapshots"])
      fs.writeFileSync(join(root, PATH, type, hash("sha256", garbage)), garbage);
  }
  expect(await restored(ids.published)).toBe("two");
});

it("a server removes former holders, then deleted projects, but no other project's copy off site", async () => {
  become("next", NOW, { [RESTORE_SOURCE]: "shop/db" });
  expect(await sweep(31)).toEqual([]);
  expect(holding()).toHaveLength(1);
  expect(await restored(ids.last)).toBe("three");
  become("next", NOW);
  expect(await sweep(31)).toEqual([]);
  expect(holding()).toEqual([]);
  expect(count(join(offSite, "volumes/shop/db"))).toBe(2);
});

it.for(["first", "repeated"])("a %s prune is refused if a blob has a false copy", async (attempt) => {
  const repository = open(`forged-${attempt}`);
  const dir = join(offSite, `forged-${attempt}`);
  const packs = (): string[] => fs.globSync(`${dir}/data/*/*`);
  await repository.save(join(work, "data"), "rows");
  const good = packs();
  fs.renameSync(`${dir}/index`, `${dir}/hidden`);
  fs.mkdirSync(`${dir}/index`);
  const id = await repository.save(join(work, "data"), "rows", { rereadsAll: true });
  fs.cpSync(`${dir}/hidden`, `${dir}/index`, { recursive: true });
  const [forged] = packs()
    .filter((pack) => !good.includes(pack))
    .toSorted((a, b) => fs.statSync(a).size - fs.statSync(b).size);
  fs.writeFileSync(forged!, "forged", { flag: "r+" });
  // An interrupted prune may have deleted the snapshot already.
  if (attempt === "repeated") await repository.run(["forget", id]);
  await expect(repository.forget([id])).rejects.toThrow("restic check failed");
  expect(packs()).toEqual(expect.arrayContaining(good));
});

it("a hung repository fails, and restic dies with its parent", async () => {
  const server = createServer((socket) => socket.on("error", () => {}).resume()).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const options = { root: `rest:http://127.0.0.1:${(server.address() as AddressInfo).port}`, path: "x", cacheDir };
  const script = `import { Repository } from "./libs/machine/src/restic.ts";
    await new Repository({ ...${JSON.stringify(options)}, credentials: new Map([["RESTIC_PASSWORD", "x"]]) }).list()`;
  const parent = spawn(process.execPath, ["--input-type=module", "-e", script], { stdio: "inherit" });
  const [socket] = (await once(server, "connection")) as [Socket];
  parent.kill("SIGKILL");
  await once(socket, "close");
  await expect(new Repository({ ...options, credentials, stallMs: 1000 }).list()).rejects.toThrow("has not responded");
});

it("the lock of a lost machine never stops a listing, and stops a backup only while it is fresh", async () => {
  const repository = open("volumes/shop/db");
  const dir = join(offSite, "volumes/shop/db");
  const key = JSON.parse(await repository.run(["cat", "masterkey"])) as MasterKey;
  const lock = (minutes: number): void => {
    const sealed = seal(key, {
      time: new Date(Date.now() - minutes * 60_000),
      exclusive: true,
      hostname: "lost",
      pid: 1,
    });
    for (const old of fs.globSync(`${dir}/locks/*`)) fs.rmSync(old);
    fs.writeFileSync(join(dir, "locks", hash("sha256", sealed)), sealed);
  };
  lock(1);
  await expect(repository.save(work, "data")).rejects.toMatchObject({ code: "Conflict" });
  expect(await repository.list()).toHaveLength(2);
  lock(11);
  await repository.save(work, "data");
  expect(await repository.list()).toHaveLength(3);
});

interface MasterKey {
  readonly encrypt: string;
  readonly mac: { readonly k: string; readonly r: string };
}

/** Encrypts a file as restic does: AES-256-CTR with Poly1305-AES. */
function seal({ encrypt, mac }: MasterKey, content: object): Buffer {
  const iv = randomBytes(16);
  const input = createCipheriv("aes-256-ctr", Buffer.from(encrypt, "base64"), iv).update(JSON.stringify(content));
  const pad = createCipheriv("aes-128-ecb", Buffer.from(mac.k, "base64"), null).update(iv);
  const key = Buffer.concat([Buffer.from(mac.r, "base64"), pad]).toString("hex");
  return Buffer.concat([
    iv,
    input,
    execFileSync("openssl", ["mac", "-binary", "-macopt", `hexkey:${key}`, "POLY1305"], { input }),
  ]);
}

it("a sparse file is restored with its holes and its time", async () => {
  const parent = fs.mkdtempSync(join(work, "sparse-"));
  const target = join(work, "sparse-restored");
  fs.writeFileSync(join(parent, "disk"), "data");
  fs.truncateSync(join(parent, "disk"), 32 * 2 ** 20);
  fs.utimesSync(join(parent, "disk"), 1000, 1000);
  await store.restore(
    volume,
    (await store.save(volume, { parent, name: "disk" }, { at: Date.now(), bytes: 4 })).id,
    target,
  );
  const { blocks, mtimeMs, size } = fs.statSync(join(target, "disk"));
  expect([size, mtimeMs, blocks * 512 < 16 * 2 ** 20]).toEqual([32 * 2 ** 20, 1000_000, true]);
});

it("a node with a volume of the project is the last choice of a holder", async () => {
  become("spread", NOW);
  data["backup.repository"] = "";
  const { holder } = await save("one", NOW);
  homes.push(holder!);
  expect((await save("two", NOW + 1000)).holder).toBe(holder === "a" ? "b" : "a");
});
