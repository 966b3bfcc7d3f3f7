/**
 * Goal: a backup file and its recovery key are enough to restore a cluster after all servers are lost. Writes made
 * before the backup survive, later ones do not, pods keep running, and watches must re-list. Method: back up a small
 * dedicated cluster under write load, then delete the servers' files and those in the cluster directory.
 */
import { randomBytes } from "node:crypto";
import { mkdtempSync, readFileSync, readdirSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Identity, apiRequest } from "../api-request.ts";
import { type Any, type ClusterStatus, CLUSTER, HELLO, ROOT, kubectlPath } from "../cluster.ts";
import { type Finished, expectThat, must, run, eventually, within } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 12)}-restore`;
const HOME = `/var/lib/trireme/${NAME}`;
const PLAIN = `plain-${randomBytes(12).toString("hex")}`;
const MAPS = "/api/v1/namespaces/default/configmaps";
const work = mkdtempSync(join(tmpdir(), `trireme-${NAME}-`));
const FILE = join(work, "backup");

/** A project that is newer than the backup. */
const LATER = `
name: later
services:
  app:
    image: trireme.local/hello:1
    entrypoint: [busybox, sleep, "9999"]
    stop_grace_period: 0s
    volumes: ["data:/data"]
volumes: { data: {} }
`;

const base64 = (text: string): string => Buffer.from(text).toString("base64");

function tri(args: readonly string[], input?: string): Promise<Finished> {
  const options = { cwd: ROOT, timeoutMs: 170_000, ...(input === undefined ? {} : { input }) };
  return run(join(ROOT, "tri"), [...args, "--cluster", NAME], options);
}

async function triOk(...args: string[]): Promise<string> {
  const done = await tri(args);
  if (done.code !== 0) throw new Error(`tri ${args.join(" ")}: exit ${done.code}\n${done.stdout}\n${done.stderr}`);
  return done.stdout;
}

/** Runs commands in the folder of the project `later`. */
function sh(script: string): Promise<string> {
  const env = { TRIREME_CLUSTER: NAME, PATH: `${ROOT}:${process.env["PATH"]}` };
  return must("sh", ["-ec", script], { cwd: work, env, timeoutMs: 170_000 });
}

async function kubectl(...args: string[]): Promise<string> {
  const env = { KUBECONFIG: `${HOME}/admin.kubeconfig` };
  return must(await kubectlPath(), ["--cache-dir", join(work, "kube-cache"), ...args], { env });
}

const getJson = async (...args: string[]): Promise<Any> =>
  JSON.parse(await kubectl("get", ...args, "-o", "json")) as Any;

/** Sends a request with the current admin certificate of the cluster. */
function request(method: string, path: string, body?: object): Promise<{ status: number; body: Any }> {
  const read = (file: string): Buffer => readFileSync(`${HOME}/pki/${file}`);
  const admin: Identity = { ca: read("ca.crt"), cert: read("admin.crt"), key: read("admin.key") };
  return apiRequest(address, admin, { method, path, ...(body === undefined ? {} : { body }) });
}

/** Returns the node's running containers with their PIDs and start times, as reported by containerd and the kernel. */
async function running(): Promise<string[]> {
  const { nodes } = JSON.parse(await triOk("status", "-o", "json")) as ClusterStatus;
  const tasks = await must("ctr", ["-a", nodes[0]!.criSocket, "-n", "k8s.io", "tasks", "ls"]);
  return tasks
    .split("\n")
    .slice(1)
    .filter((line) => line.includes("RUNNING"))
    .map((line) => {
      const [id, pid] = line.trim().split(/\s+/);
      return `${id} ${pid} ${readFileSync(`/proc/${pid}/stat`, "utf8").split(" ")[21]}`;
    })
    .toSorted();
}

let address = "";
let servers: string[] = [];
/** Revisions of the acknowledged writes, by object name. */
const written = new Map<string, number>();
let before: { tasks: string[]; pods: Any[] };
let backup: { revision: number; key: string };

beforeAll(async () => {
  await triOk("up", "--servers", "1", "--nodes", "1", "-f", HELLO);
  const now = JSON.parse(await triOk("status", "-o", "json")) as ClusterStatus;
  address = now.apiAddress;
  servers = now.servers.map((server) => server.name);
});

afterAll(async () => {
  await triOk("down", "--purge");
  rmSync(work, { recursive: true });
});

/** Creates ConfigMaps until `stopped` returns true. */
async function writeUntil(stopped: () => boolean): Promise<void> {
  for (let i = 0; !stopped(); i++) {
    const name = `w${i}`;
    const response = await request("POST", MAPS, { metadata: { name }, data: { i: String(i) } });
    expect(response.status, JSON.stringify(response.body)).toBe(201);
    written.set(name, Number(response.body.metadata.resourceVersion));
  }
}

describe("a backup", () => {
  it("is created during writes, prints its key once, and contains no readable Secrets", async () => {
    await kubectl("create", "secret", "generic", "s68", `--from-literal=value=${PLAIN}`);
    let stopped = false;
    const load = writeUntil(() => stopped);
    await eventually("some writes are acknowledged", () => expectThat(written.size >= 20, `${written.size}`));
    const acknowledged = written.size;
    const made = await triOk("backup", FILE);
    const goal = written.size + 20;
    await eventually("more writes follow", () => expectThat(written.size >= goal, `${written.size}`));
    stopped = true;
    await load;
    const revision = Number(/at revision (\d+)/.exec(made)?.[1]);
    const key = /AGE-SECRET-KEY-1[0-9A-Z]{58}/.exec(made)?.[0];
    expect(key, made).toBeDefined();
    backup = { revision, key: key! };
    // The backup includes all writes that were acknowledged before it started.
    expect(revision).toBeGreaterThanOrEqual([...written.values()][acknowledged - 1]!);
    expect(Math.max(...written.values())).toBeGreaterThan(revision);
    const bytes = readFileSync(FILE);
    for (const text of [PLAIN, base64(PLAIN), "BEGIN PRIVATE KEY", "sealing"]) expect(bytes.includes(text)).toBe(false);
    const again = await tri(["backup", join(work, "second")]);
    expect(again.stdout).not.toContain("AGE-SECRET-KEY");
    expect((await tri(["backup", FILE])).stderr).toContain("already exists");
    before = { tasks: await running(), pods: (await getJson("pods")).items };
    expect(before.pods).toHaveLength(3);
  });

  it("is not restored with a wrong key, if it is truncated, or while servers are running", async () => {
    const other = /AGE-SECRET-KEY-1[0-9A-Z]{58}/.exec(await triOk("backup", "recovery-key", "--new"))![0];
    const cut = join(work, "cut");
    writeFileSync(cut, readFileSync(FILE));
    truncateSync(cut, 100_000);
    const restore = (file: string, key: string, ...more: string[]): Promise<Finished> =>
      tri(["restore", file, "--recovery-key-file", "-", ...more], key);
    for (const [done, why] of [
      [await restore(FILE, backup.key), "A restore deletes the data of all servers"],
      [await restore(FILE, other, "--force"), "encrypted for recovery key"],
      [
        await restore(
          FILE,
          backup.key.replace(/.$/, (last) => (last === "0" ? "2" : "0")),
          "--force",
        ),
        "checksum is wrong",
      ],
      [await restore(cut, backup.key, "--force"), "truncated"],
      [await restore(HELLO, backup.key, "--force"), "not a backup"],
    ] as const) {
      expect(done.code, done.stdout).toBe(1);
      expect(done.stderr).toContain(why);
    }
    expect((await request("GET", `${MAPS}/w0`)).status).toBe(200);
  });

  it("restores its revision after the loss of all servers, while pods keep running", async () => {
    writeFileSync(join(work, "compose.yaml"), LATER);
    await sh("tri apply; tri exec app -- busybox touch /data/invoice");
    await triOk("host", "kill", ...servers);
    for (const name of servers) {
      for (const entry of readdirSync(`${HOME}/hosts/${name}`)) {
        if (entry !== "run") rmSync(`${HOME}/hosts/${name}/${entry}`, { recursive: true });
      }
    }
    for (const entry of ["pki", "admin.kubeconfig"]) rmSync(`${HOME}/${entry}`, { recursive: true });
    const keyFile = join(work, "key");
    writeFileSync(keyFile, `${backup.key.toLowerCase()}\n`, { mode: 0o600 });
    await triOk("restore", FILE, "--recovery-key-file", keyFile);

    const maps = await request("GET", MAPS);
    const found = new Set<string>(maps.body.items.map((map: Any) => map.metadata.name));
    for (const [name, revision] of written)
      expect(found.has(name), `${name} at ${revision}`).toBe(revision <= backup.revision);
    expect((await getJson("secret", "s68")).data.value).toBe(base64(PLAIN));

    // A watch from any revision of the lost cluster must fail as expired, whether it precedes the backup or not.
    for (const revision of [backup.revision - 1, backup.revision, Math.max(...written.values())]) {
      const response = await request("GET", `${MAPS}?watch=true&timeoutSeconds=1&resourceVersion=${revision}`);
      expect(JSON.stringify([response.status, response.body]), `from ${revision}`).toContain("410");
    }
    expect(Number(maps.body.metadata.resourceVersion)).toBeGreaterThan(backup.revision + 1_000_000);

    // The restored cluster schedules new pods. Existing ones were not restarted.
    await kubectl("scale", "deployment", "hello", "--replicas=4");
    await kubectl("rollout", "status", "deployment", "hello", "--timeout=60s");
    const after = (await getJson("pods")).items;
    for (const { metadata, status } of before.pods) {
      const now = after.find((pod: Any) => pod.metadata.uid === metadata.uid);
      const was = status.containerStatuses[0];
      const is = now?.status.containerStatuses[0];
      expect([is?.containerID, is?.restartCount, is?.state], metadata.name).toEqual([was.containerID, 0, was.state]);
    }
    expect(await running()).toEqual(expect.arrayContaining(before.tasks));

    for (const name of servers) {
      const folder = `${HOME}/hosts/${name}`;
      for (const entry of readdirSync(folder, { recursive: true, withFileTypes: true })) {
        if (!entry.isFile()) continue;
        const bytes = readFileSync(join(entry.parentPath, entry.name));
        for (const text of [PLAIN, base64(PLAIN)]) expect(bytes.includes(text), entry.name).toBe(false);
      }
    }
    expect(readdirSync("/var/lib/trireme").filter((entry) => entry.startsWith(`.restoring-${NAME}`))).toEqual([]);
  });

  it("lacks a later volume, whose data returns as the status advises", async () => {
    const [, pack, folder] = await within(120_000, "the status names the folder", async () => {
      const { stdout } = await tri(["status"]);
      const found = /`(tar -czf data.tgz -C (\S+) \.)`/.exec(stdout);
      expectThat(found !== null, stdout);
      return found;
    });
    await sh(`${pack}; tri apply; tri volume import app data.tgz --replace; tri exec app -- busybox ls /data/invoice`);
    rmSync(folder!, { recursive: true });
    await eventually("the alert ends", async () => expect(await triOk("status")).not.toContain("data.tgz"));
  });
});
