import { hash } from "node:crypto";
import { once } from "node:events";
import * as fs from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { REPOSITORIES_PATH } from "@trireme/contracts";
import { Repository, UNTIL_HEADER, WRITER_HEADER } from "@trireme/machine";
import { silentLogger } from "@trireme/telemetry";
import { afterAll, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { startGateway } from "../../../testing/gateway.ts";
import { Bucket, remoteOf } from "./bucket.ts";

const work = fs.mkdtempSync(join(tmpdir(), "trireme-gateway-"));
const root = join(work, "root");
const repository = join(root, "volumes/shop/db");
const { stop, target } = await startGateway(work, root, {});
afterAll(() => stop().finally(() => fs.rmSync(work, { recursive: true })));

const idOf = (content: string): string => hash("sha256", content);
const ID = idOf("good");
const FILES = ["data", "index", "snapshots"].map((type) => `${type}/${ID}`);

/** Returns the body of a successful GET, and otherwise the status. */
async function send(access: string, method: string, file: string, body = "", more = {}): Promise<unknown> {
  const headers = { [WRITER_HEADER]: access, "content-length": body.length, ...more };
  const path = `${REPOSITORIES_PATH}volumes/shop/db/${file}`;
  const sent = request({ ...target, auth: `${access}:shop/db`, method, headers, agent: false, path }).end(body);
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  const content = await text(response);
  return method === "GET" && response.statusCode! < 300 ? content : response.statusCode;
}

beforeEach(async () => {
  fs.rmSync(root, { recursive: true, force: true });
  for (const dir of [join(root, "cluster"), join(repository, "index")]) fs.mkdirSync(dir, { recursive: true });
  for (const file of ["config", `index/${ID}`]) fs.writeFileSync(join(repository, file), "good");
  await send("append", "POST", "writer");
  for (const type of ["data", "snapshots"]) expect(await send("append", "POST", `${type}/${ID}`, "good")).toBe(200);
  await send("append", "POST", "writer");
});

it("a node cannot delete or rewrite its backups, or add a key", async () => {
  for (const file of [...FILES, "config"]) {
    for (const body of ["good", "evil"]) expect(await send("append", "POST", file, body), file).toBe(403);
    for (const path of ["", file, `locks/../${file}`, `${file}/locks/..`, `locks/..%2f${file}`])
      expect(await send("append", "DELETE", path), path).toBe(403);
    expect(await send("append", "GET", file), file).toBe("good");
  }
  expect(await send("append", "POST", `keys/${idOf("evil")}`, "evil")).toBe(403);
  expect(await send("read", "GET", `data/${ID}`, "", { range: "bytes=1-2" })).toBe("oo");
  expect(await send("read", "POST", "writer")).toBe(403);
});

it("a false or empty upload leaves no file, and a writer withdraws only its own snapshot", async () => {
  const file = `snapshots/${idOf("next")}`;
  for (const body of ["evil", ""]) expect(await send("append", "POST", file, body)).toBe(400);
  expect(fs.readdirSync(join(repository, "snapshots"))).toEqual([ID]);
  expect(await send("append", "POST", file, "next")).toBe(200);
  expect(await send("append", "DELETE", file, "", { [WRITER_HEADER]: "other" })).toBe(409);
  expect(await send("append", "DELETE", file)).toBe(200);
  expect(fs.readdirSync(join(repository, "snapshots"))).toEqual([ID]);
});

it("a prune ends if a node appends an index, and its own index stays visible to earlier snapshots", async () => {
  const names = async (headers = {}): Promise<string[]> =>
    (JSON.parse(String(await send("read", "GET", "index/", "", headers))) as { name: string }[]).map(
      ({ name }) => name,
    );
  await send("prune", "POST", "writer");
  expect(await send("prune", "POST", `index/${idOf("merged")}`, "merged")).toBe(200);
  expect(await send("prune", "DELETE", `index/${ID}`)).toBe(200);
  expect(await send("prune", "GET", "index/")).toContain(idOf("merged"));
  expect(await send("append", "POST", `index/${idOf("false")}`, "false")).toBe(200);
  expect(await send("prune", "GET", "index/")).toBe(409);
  expect([(await names()).length, await names({ [UNTIL_HEADER]: 0 })]).toEqual([2, [idOf("merged")]]);
});

it("a lock is removed half an hour after its arrival, and not before", async () => {
  for (const lock of ["good", "old"]) await send("append", "POST", `locks/${idOf(lock)}`, lock);
  fs.utimesSync(join(repository, "locks", idOf("old")), 0, Date.now() / 1000 - 1801);
  await send("prune", "POST", "writer");
  expect(fs.readdirSync(join(repository, "locks"))).toEqual([ID]);
});

it("no link in the directory is followed", async () => {
  const outside = fs.mkdtempSync(join(work, "outside-"));
  fs.writeFileSync(join(outside, ID), "private");
  fs.symlinkSync(outside, join(repository, "locks"));
  fs.symlinkSync(join(outside, ID), join(repository, "index", idOf("link")));
  for (const file of [`locks/${ID}`, "locks/", `index/${idOf("link")}`])
    expect(await send("append", "GET", file), file).toBe(500);
  expect(await send("append", "POST", `locks/${idOf("job")}`, "job")).toBe(500);
  expect(await send("append", "DELETE", `locks/${ID}`)).toBe(500);
  expect(fs.readdirSync(outside)).toEqual([ID]);
});

it("an empty mount point is neither read nor written", async () => {
  fs.rmdirSync(join(root, "cluster"));
  expect([await send("read", "GET", "arrivals"), await send("append", "POST", "writer")]).toEqual([503, 503]);
});

it("a bucket that cannot be read is not reported as empty", async () => {
  fs.writeFileSync(join(work, "rclone"), "#!/bin/sh\necho AccessDenied >&2; exit 1", { mode: 0o755 });
  vi.stubEnv("PATH", `${work}:${process.env["PATH"]}`);
  const bucket = new Bucket("s3:http://127.0.0.1:1/a", {}, silentLogger);
  vi.unstubAllEnvs();
  await expect(bucket.read("volumes/shop/db/config")).rejects.toThrow("cannot read the bucket: AccessDenied");
});

it("rclone and restic reach a bucket through the server's proxy", async () => {
  for (const name of ["rclone", "restic"])
    fs.writeFileSync(join(work, name), '#!/bin/sh\necho "through $https_proxy." >&2; exit 1', { mode: 0o755 });
  vi.stubEnv("PATH", `${work}:${process.env["PATH"]}`).stubEnv("TRIREME_RUNTIME", "system");
  vi.stubEnv("https_proxy", "proxy:3128");
  onTestFinished(() => void vi.unstubAllEnvs());
  const credentials = new Map([["RESTIC_PASSWORD", Buffer.from("secret")]]);
  const restic = (location: string) => new Repository({ root: location, path: "a", credentials, cacheDir: work });
  const bucket = new Bucket("s3:http://127.0.0.1:1/a", {}, silentLogger);
  const direct = restic("s3:http://127.0.0.1:1/a");
  const peer = restic("rest:http://127.0.0.1:1");
  await expect(bucket.list("a")).rejects.toThrow("through proxy:3128.");
  await expect(direct.exists()).rejects.toThrow("through proxy:3128.");
  await expect(peer.exists()).rejects.toThrow("through .");
});

it.each([
  ["s3:http://nas:9000/a/b", { RCLONE_S3_PROVIDER: "Other", RCLONE_S3_ENDPOINT: "http://nas:9000" }],
  ["s3:https://s3.amazonaws.com/a/b", { RCLONE_S3_PROVIDER: "AWS" }],
  ["s3:https://s3.eu-west-1.amazonaws.com/a/b", { RCLONE_S3_PROVIDER: "AWS", RCLONE_S3_REGION: "eu-west-1" }],
])("rclone gets the bucket %s, and not the password", (bucket, env) => {
  expect(remoteOf(bucket, { RESTIC_PASSWORD: "secret", AWS_ACCESS_KEY_ID: "id" })).toEqual({
    remote: ":s3:a/b",
    env: { ...env, RCLONE_S3_ACCESS_KEY_ID: "id", RCLONE_S3_NO_CHECK_BUCKET: "true", RCLONE_S3_NO_HEAD: "true" },
  });
});
