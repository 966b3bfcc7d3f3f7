/**
 * Goal: a bucket that only the server reaches holds the backups of volumes, and brings a lost cluster back. Method: a
 * dedicated cluster, and an S3 server on the machine's loopback address, which is relayed to that of the server.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { startProgram } from "@trireme/system";
import { afterAll, beforeAll, expect, it } from "vitest";
import { CLUSTER, ROOT } from "../cluster.ts";
import { expectAllTyped, followPage } from "../page.ts";
import { must } from "../process.ts";
import { GUIDE, keysOf, startVersionedBucket } from "../versioned-bucket.ts";

const NAME = `${CLUSTER.slice(0, 12)}-s3`;
const WAIT_MS = 600_000;
const work = mkdtempSync(join(tmpdir(), `trireme-${NAME}-`));
const s3 = await startVersionedBucket(work);
const BUCKET = s3.root;
const COMPOSE = `{name: shop, volumes: {data: {}},
  services: {db: {image: "trireme.local/hello:1", stop_grace_period: 0s, volumes: ["data:/data"]}}}`;
const relay = createServer((socket) => pipeline(socket, connect(s3.port, "127.0.0.1"), socket, () => {}));

function ok(script: string): Promise<string> {
  const env = {
    ...keysOf("cluster"),
    RESTIC_PASSWORD: "secret",
    TRIREME_CLUSTER: NAME,
    PATH: `${ROOT}:${process.env["PATH"]}`,
  };
  return must("sh", ["-ec", script], { cwd: work, env, timeoutMs: WAIT_MS });
}

const write = (text: string): Promise<string> => ok(`tri exec db -n shop -- sh -c 'echo ${text} >/data/row'`);
const read = (): Promise<string> => ok("tri exec db -n shop -- cat /data/row");

/** Runs `action` while the bucket is reachable in the server's network namespace, from the moment that exists. */
async function withBucket(action: () => Promise<void>): Promise<void> {
  const program = `net.createServer((socket) => stream.pipeline(socket, net.connect("${work}/s3"), socket, () => {}))
    .listen(${s3.port}, "127.0.0.1")`;
  const script = `until ip netns exec $1 true 2>/dev/null; do sleep 0.2; done; exec ip netns exec "$@"`;
  const command = ["sh", "-c", script, "sh", `tri-${NAME}-server1`, process.execPath, "-e", program];
  const child = startProgram(command, { endsWithParent: true, stdio: "inherit" });
  await action().finally(() => child.kill());
}

beforeAll(async () => {
  await s3.follow("owner", "Create the bucket");
  relay.listen(join(work, "s3"));
  writeFileSync(join(work, "compose.yaml"), COMPOSE);
  await ok("tri up --servers 1 --nodes 2 -f compose.yaml");
}, WAIT_MS);

afterAll(async () => {
  await ok("tri down --purge");
  relay.close();
  await s3.stop();
  rmSync(work, { recursive: true, maxRetries: 3 });
}, WAIT_MS);

it("a volume is saved, and is restored on another node", { timeout: WAIT_MS }, () =>
  withBucket(async () => {
    await write("first");
    const enabled = await ok(`tri backup enable ${BUCKET} --schedule none`);
    writeFileSync(join(work, "key.txt"), /AGE-SECRET-KEY-\w+/.exec(enabled)![0]);
    await write("second");
    const { spec } = JSON.parse(await ok("tri get pod db-0 -n shop -o json"));
    await ok(`tri volume restore data -n shop --node ${spec.nodeName === "node1" ? "node2" : "node1"} --yes`);
    expect(await read()).toBe("first\n");
    await write("third");
    await ok("tri backup now shop; tri cluster backup");
  }),
);

it("plain restic reads it with the password of the repository", { timeout: WAIT_MS }, async () => {
  const restic = `restic --no-cache -r ${BUCKET}/volumes/shop/data`;
  expect(await ok(`${restic} restore -q latest --target plain >&2; cat plain/*/row`)).toBe("third\n");
});

it("a deleted cluster returns from the bucket and the recovery key", { timeout: WAIT_MS }, async () => {
  await ok("tri down --purge");
  await withBucket(async () => {
    await ok(`unset RESTIC_PASSWORD; tri cluster restore ${BUCKET} --recovery-key-file key.txt`);
    expect(await read()).toBe("third\n");
  });
});

it(
  "it also returns after an attacker with the cluster's key has emptied the bucket",
  { timeout: WAIT_MS },
  async () => {
    await ok("tri down --purge");
    const { before } = await s3.attack();
    await s3.follow("owner", "Get the backups back", before);
    const shell = async (script: string) => ({
      code: 0,
      stdout: await ok(`unset RESTIC_PASSWORD; ${script}`),
      stderr: "",
    });
    await followPage(GUIDE, shell, { only: ["Restore the cluster"] });
    expect(await read()).toBe("third\n");
    await ok("tri backup now shop; tri cluster backup");
  },
);

it("has typed each block of the manual that names this file", expectAllTyped);
