/**
 * Goal: docs/guides/uploads.md frees the backends of a live blog, and loses no upload. Method: follow the page in a copy
 * of the example, with Garage and rclone, while a visitor uploads and reads. The tests depend on each other.
 */
import { randomBytes, randomInt } from "node:crypto";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { errorFrom, sleep } from "@trireme/base";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { CLUSTER, ROOT, ensureCluster, isReady, kubectl, livePods, triOk } from "../cluster.ts";
import { type Shell, expectAllTyped, followPage, outputOf } from "../page.ts";
import { run, within } from "../process.ts";
import { buildUploadImages } from "./uploads/build.ts";

const NS = "blog";
const LONG_MS = 900_000;
const REQUEST_MS = 60_000;
const PAUSE_MS = 200;
const OLD_UPLOADS = 20;

const folder = mkdtempSync(join(tmpdir(), "trireme-uploads-"));
const shell: Shell = (script, input = "") =>
  run("sh", ["-ec", `export PATH=${ROOT}:$PATH TRIREME_CLUSTER=${CLUSTER}\n${script}`], {
    cwd: folder,
    input,
    timeoutMs: LONG_MS,
  });
const sh = (script: string): Promise<string> => outputOf(shell, script);

interface Upload {
  readonly path: string;
  readonly content: Buffer;
}

let site: string;
const acknowledged: Upload[] = [];

async function upload(): Promise<Upload> {
  const content = randomBytes(randomInt(1, 50_000));
  const signal = AbortSignal.timeout(REQUEST_MS);
  const response = await fetch(new URL("/api/uploads", site), { method: "POST", body: content, signal });
  expect(response.status, await response.text()).toBe(201);
  const added = { path: response.headers.get("location")!, content };
  acknowledged.push(added);
  return added;
}

async function read({ content, path }: Upload): Promise<void> {
  const response = await fetch(new URL(path, site), { signal: AbortSignal.timeout(REQUEST_MS) });
  const isSame = content.equals(Buffer.from(await response.arrayBuffer()));
  expect({ status: response.status, isSame }, path).toEqual({ status: 200, isSame: true });
}

/** Uploads a file, and reads that file and an older one, until `work` has ended. Returns the failures. */
async function visitDuring(work: Promise<void>): Promise<string[]> {
  const failures: string[] = [];
  const ended = work.then(() => true);
  do {
    try {
      await read(await upload());
      await read(acknowledged[randomInt(acknowledged.length)]!);
    } catch (thrown) {
      failures.push(errorFrom(thrown).message);
    }
  } while (!(await Promise.race([ended, sleep(PAUSE_MS)])));
  return failures;
}

const machinesOfBackends = (): Promise<number> =>
  within(120_000, "three backends are ready", async () => {
    const pods = (await livePods("app.kubernetes.io/name=backend", NS)).filter(isReady);
    expect(pods.length).toBeGreaterThanOrEqual(3);
    return new Set(pods.map(({ spec }) => spec.nodeName)).size;
  });

const removeBlog = (): Promise<string> => kubectl("delete", "namespace", NS, "--ignore-not-found", "--timeout=120s");

beforeAll(async () => {
  const archives = await buildUploadImages();
  await ensureCluster();
  await removeBlog();
  for (const archive of archives) await triOk("image", "push", archive);
  for (const file of ["compose.yaml", "compose.bucket.yaml", "nginx.conf", "postgres"])
    cpSync(join(ROOT, "deploy/examples/blog", file), join(folder, file), { recursive: true });
  await sh("sed -i 's/min: 2,/min: 3,/' compose.yaml; cp compose.yaml first.yaml");
  site = (await sh("tri up")).match(/http:\/\/127\.0\.0\.1:\d+/g)!.at(-1)!;
  while (acknowledged.length < OLD_UPLOADS) await upload();
}, LONG_MS);

afterAll(async () => {
  rmSync(folder, { recursive: true });
  await removeBlog();
});

describe("the guide to uploads", { timeout: LONG_MS }, () => {
  it("fails no request of a visitor, and spreads the backends over three machines", async () => {
    expect(await machinesOfBackends()).toBe(1);
    expect(await visitDuring(followPage("docs/guides/uploads.md", shell))).toEqual([]);
    expect(await machinesOfBackends()).toBe(3);
    expect(await sh("tri plan")).not.toContain("on one machine");
  });

  it("has every acknowledged upload in the bucket, also after its server has restarted", async () => {
    await sh("tri restart bucket");
    await within(60_000, "the bucket is reachable", () => read(acknowledged[0]!));
    expect(acknowledged.length).toBeGreaterThan(2 * OLD_UPLOADS);
    for (const one of acknowledged) await read(one);
  });

  it("keeps the old volume with its files", async () => {
    const listed = await sh("tri run --rm rclone lsf /uploads");
    for (const { path } of acknowledged.slice(0, OLD_UPLOADS)) expect(listed).toContain(path.split("/").at(-1));
  });

  it("ends with the blog of compose.bucket.yaml", async () => {
    const converted = (files: string): Promise<string> =>
      sh(`S3_KEY=a S3_SECRET=b GARAGE_SECRET=c tri compose convert ${files} 2>/dev/null`);
    const expected = await converted("-f first.yaml -f compose.bucket.yaml");
    expect(expected).toContain("S3_URL");
    expect((await converted("-f compose.yaml")).split("\n").toSorted()).toEqual(expected.split("\n").toSorted());
  });

  it("has run all its commands", expectAllTyped);
});
