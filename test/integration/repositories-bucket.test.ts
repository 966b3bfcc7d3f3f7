/**
 * Goal: backups in a bucket outlast the upgrade, a server's failure and a hostile node, and open with plain restic.
 * Method: the agent's store and the server's sweep, through two gateways. Each test builds on the previous ones.
 */
import { hash, randomBytes } from "node:crypto";
import { once } from "node:events";
import * as fs from "node:fs";
import * as http from "node:http";
import { request } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { backupOwnerOf, clusterSettings } from "@trireme/contracts";
import { Repository, WRITER_HEADER } from "@trireme/machine";
import { afterAll, expect, it, vi } from "vitest";
import { pruneOffSite } from "../../services/apiserver/src/backups/off-site.ts";
import { policyOf } from "../../services/apiserver/src/backups/retention.ts";
import { startGateway } from "../../services/apiserver/testing/gateway.ts";
import { createStore } from "../../services/node-agent/testing/snapshot-store.ts";
import { S3_KEYS, startS3 } from "../e2e/s3.ts";

vi.setConfig({ testTimeout: 300_000 });

/** rclone's server takes the files below a directory "data" for packs. */
const CLAIM = "shop/data";
const DAY = 86_400_000;
const NOW = Math.floor(Date.now() / 1000) * 1000;
const work = fs.mkdtempSync(join(tmpdir(), "trireme-bucket-"));
const cacheDir = join(work, "cache");
const s3 = await startS3();
/** Like Cloudflare's R2, it reports a version of each upload, and rejects a request for a version. */
const proxy = http.createServer((incoming, response) => {
  const { method, url: path, headers } = incoming;
  if (path!.includes("versionId=")) return void response.writeHead(501).end();
  const forwarded = http.request({ host: "127.0.0.1", port: s3.port, method, path, headers }, (answer) => {
    const version = method === "PUT" ? { "x-amz-version-id": "1" } : {};
    answer.pipe(response.writeHead(answer.statusCode!, { ...answer.headers, ...version }));
  });
  incoming.pipe(forwarded.on("error", (error) => response.destroy(error)));
});
await once(proxy.listen(0, "127.0.0.1"), "listening");
const bucket = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/backups`;
const root = `s3:${bucket}`;
const secret = { ...S3_KEYS, RESTIC_PASSWORD: "secret" };
const first = await startGateway(`${work}/1`, root, secret);
const second = await startGateway(`${work}/2`, root, secret);
const volume = { metadata: { name: "pv" }, spec: { claimRef: { namespace: "shop", name: "data", uid: "uid" } } };
const namespace = () => ({ metadata: { name: "shop", uid: "uid" } });
const store = createStore(work, {
  namespace,
  settings: () => clusterSettings({ "backup.repository": root }),
  gateways: () => [first, second].map((one) => async (claim, options) => one.open("append", claim, options)),
});
const credentials = new Map(Object.entries(secret).map(([key, value]) => [key, Buffer.from(value)]));
/** restic with the owner's password and keys. */
const plain = new Repository({ root, path: `volumes/${CLAIM}`, credentials, cacheDir: join(work, "plain") });
const ids = { old: "", last: "" };

async function restored(id: string): Promise<string> {
  const target = join(fs.mkdtempSync(join(work, "restore-")), "new");
  await store.restore(volume, id, target);
  return fs.readFileSync(join(target, "files/rows"), "utf8");
}

async function send(method: string, file: string, body = Buffer.alloc(0)): Promise<number | undefined> {
  const headers = { [WRITER_HEADER]: "stolen", "content-length": body.length };
  const path = `/repositories/volumes/${CLAIM}/${file}`;
  const sent = request({ ...second.target, auth: `append:${CLAIM}`, method, headers, agent: false, path }).end(body);
  return ((await once(sent, "response")) as [http.IncomingMessage])[0].resume().statusCode;
}

fs.mkdirSync(join(work, "files"));
afterAll(async () => {
  await Promise.all([first.stop(), second.stop(), s3.stop()]);
  proxy.close().closeAllConnections();
  fs.rmSync(work, { recursive: true });
});

it("a backup of plain restic is listed and restored", async () => {
  fs.writeFileSync(join(work, "files/rows"), "old");
  ids.old = await plain.save(work, "files", { at: NOW - 9000, tags: ["project=uid"] });
  expect(await store.list(volume)).toEqual([{ id: ids.old, at: NOW - 9000 }]);
  expect(await restored(ids.old)).toBe("old");
});

it("a backup continues on another server if the first one fails during it", async () => {
  fs.writeFileSync(join(work, "files/rows"), "new");
  fs.writeFileSync(join(work, "files/large"), randomBytes(20 * 2 ** 20));
  const { save } = Repository.prototype;
  vi.spyOn(Repository.prototype, "save").mockImplementationOnce(async function (this: Repository, ...args) {
    await first.stop();
    return save.apply(this, args);
  });
  ids.last = (await store.save(volume, { parent: work, name: "files" }, { at: NOW, bytes: 3 })).id;
  expect((await plain.list()).map(({ id }) => id)).toEqual([ids.last, ids.old]);
});

it("a server prunes, and the newest backup stays whole", async () => {
  const { signal } = new AbortController();
  const owners = [backupOwnerOf(volume, namespace)!];
  const policy = { ...policyOf(30, (ms) => NOW + 31 * DAY - ms), owners, replacing: [], minExpired: 1 };
  const job = { ...policy, address: "127.0.0.1", accesses: { [CLAIM]: second.accessTo("prune", CLAIM) } };
  const pass = await pruneOffSite(job, { cacheDir, pkiDir: second.pkiDir }, signal);
  expect([pass.problems, pass.removed]).toEqual([[], [{ path: `${CLAIM}/uid`, at: NOW - 9000 }]]);
  await plain.run(["check", "--read-data"]);
});

it("a node neither deletes a backup nor stores a false file, and its garbage does not prevent a restore", async () => {
  const garbage = randomBytes(200_000);
  const name = hash("sha256", garbage);
  expect(await send("POST", "writer")).toBe(200);
  expect(await send("DELETE", `snapshots/${(await plain.list())[0]!.fullId}`)).toBe(403);
  expect(await send("POST", `index/${name}`, randomBytes(garbage.length))).toBe(400);
  expect(await send("GET", `index/${name}`)).toBe(404);
  for (const type of ["index", "snapshots"]) expect(await send("POST", `${type}/${name}`, garbage)).toBe(200);
  expect(await restored(ids.last)).toBe("new");
});
