/**
 * Goal: a single machine survives a full disk, a dead webhook and a new address, and its application keeps its data.
 * Method: a bare host whose data directory is a loop file system; the commands are read from docs/reference/recovery.md.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BUSYBOX_IMAGE, SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { readLivePid } from "@trireme/machine";
import { afterAll, beforeAll, expect, it } from "vitest";
import { CLUSTER, ROOT } from "../cluster.ts";
import { Machines } from "../machines.ts";
import { type Finished, must, run, within } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 14)}-one`;
const DIR = `/var/lib/trireme/${NAME}/hosts/server1`;
const PROCESSES = ["supervisor", "store", "control", "nats", "agent", "dns", "containerd"];
const WAIT_MS = 120_000;

const APPLICATION = `
apiVersion: v1
kind: ConfigMap
metadata: ${JSON.stringify(SETTINGS_CONFIGMAP)}
data: { nodes.eviction-pressure-transition-seconds: "1" }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db }
spec:
  serviceName: db
  selector: { matchLabels: { app: db } }
  template:
    metadata: { labels: { app: db } }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: db
          image: "${BUSYBOX_IMAGE}"
          command: [sleep, "3600"]
          volumeMounts: [{ name: data, mountPath: /data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: scratch }
spec:
  selector: { matchLabels: { app: scratch } }
  template:
    metadata: { labels: { app: scratch } }
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{ name: scratch, image: "${BUSYBOX_IMAGE}", command: [sleep, "3600"] }]
`;

const WEBHOOK = `
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: { name: dead }
webhooks:
  - name: dead.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: { service: { namespace: default, name: dead } }
    rules: [{ operations: ["*"], apiGroups: ["*"], apiVersions: ["*"], resources: ["*/*"] }]
`;

const namespace = (name: string): string => `{ apiVersion: v1, kind: Namespace, metadata: { name: ${name} } }`;

const machines = new Machines(NAME);
const scratch = mkdtempSync(join(tmpdir(), "trireme-disk-"));

/** Runs a shell command on the machine, on which `tri` is this checkout's. */
function shell(command: string, input = ""): Promise<Finished> {
  const words = ["host", "exec", "--cluster", NAME, "server1", "--", "sh", "-c", `PATH=${ROOT}:$PATH; ${command}`];
  return run(join(ROOT, "tri"), words, { cwd: scratch, input, timeoutMs: WAIT_MS });
}

async function ok(command: string, input?: string): Promise<string> {
  const { code, stdout, stderr } = await shell(command, input);
  if (code !== 0) throw new Error(`${command}: exit ${code}\n${stdout}${stderr}`);
  return stdout;
}

function commandsOf(section: string): string[] {
  const sections = readFileSync(join(ROOT, "docs/reference/recovery.md"), "utf8").split(/^## /m);
  return /```sh\n([^`]+)\n```/.exec(sections.find((one) => one.startsWith(`${section}\n`))!)![1]!.split("\n");
}

const pidOf = (name: string): number | undefined => readLivePid(`${DIR}/run/${name}.pid`)?.pid;
const start = (): Promise<Finished> =>
  machines.type({ host: "server1", command: "./tri server --name server1 --with-node" });
const hasData = (): Promise<void> =>
  within(WAIT_MS, "the data", async () => expect(await ok("tri exec db-0 -- cat /data/row")).toBe("kept\n"));

beforeAll(async () => {
  await machines.add("server1");
  mkdirSync(DIR, { recursive: true });
  const mount = `truncate -s 1G disk && mkfs.ext4 -q -m 0 disk && mount -o loop disk ${DIR}`;
  await must("sh", ["-c", mount], { cwd: scratch });
  expect(await start()).toMatchObject({ code: 0 });
  await ok("tri apply -f -", APPLICATION);
  await within(WAIT_MS, "the first write", () => ok("tri exec db-0 -- sh -c 'echo kept >/data/row'"));
}, 3 * WAIT_MS);

afterAll(async () => {
  await machines.purge();
  rmSync(scratch, { recursive: true });
}, WAIT_MS);

it("follows a new address by itself", { timeout: 2 * WAIT_MS }, async () => {
  const old = machines.addresses.get("server1")!;
  const address = old.replace(/\d+$/, "99");
  await ok(`route=$(ip route show default); ip address del ${old}/24 dev eth0 &&
    ip address add ${address}/24 dev eth0 && ip route replace $route`);
  await within(WAIT_MS, "the new address", async () => {
    expect(readFileSync(`${DIR}/host.json`, "utf8")).toContain(address);
    expect(await ok("tri exec db-0 -- cat /etc/resolv.conf")).toContain(`nameserver ${address}\n`);
  });
  await hasData();
});

it("survives a full disk, deletes on it, and continues when there is room", { timeout: 3 * WAIT_MS }, async () => {
  const before = PROCESSES.map(pidOf);
  expect(before).not.toContain(undefined);
  const reserveBytes = (): number => statSync(`${DIR}/store/reserve`).size;
  const reserved = reserveBytes();
  let attempt = 0;
  await within(WAIT_MS, "a rejected creation", async () => {
    // Repeated, because the node frees some space.
    const { bavail, bsize } = statfsSync(DIR);
    const file = `${DIR}/filler${attempt++}`;
    await run("sh", ["-c", `fallocate -l ${bavail * bsize} ${file}; head -c 32M /dev/zero >>${file}`]);
    const { stderr } = await shell("tri apply -f -", namespace(`full-${attempt}`));
    expect(stderr).toMatch(/no space left on device: server "server1" accepts only updates and deletions/);
  });
  expect(PROCESSES.map(pidOf)).toEqual(before);

  const restarted = ["store", "control", "agent", "dns"];
  for (const name of restarted) process.kill(pidOf(name)!, "SIGKILL");
  const [doctor, remove] = commandsOf("A full disk");
  await within(WAIT_MS, "the restart", () => ok("tri get deployment scratch"));
  const after = PROCESSES.map(pidOf);
  expect(PROCESSES.filter((_, i) => after[i] !== before[i])).toEqual(restarted);
  expect((await shell(doctor!)).stdout).toMatch(/^fail +disk space/m);
  await ok(remove!);
  await within(WAIT_MS, "the deletion", async () => expect(await ok("tri get pods")).not.toContain("scratch"));

  await must("sh", ["-c", `rm ${DIR}/filler*`]);
  await within(WAIT_MS, "a creation", () => ok("tri apply -f -", namespace("room")));
  // The restarted store logs nothing about the disk if the node has freed enough space for its writes.
  await expect.poll(reserveBytes).toBe(reserved);
  expect(PROCESSES.map(pidOf)).toEqual(after);
  await hasData();
});

it("restarts the store after a sync that finds no space", { timeout: 2 * WAIT_MS }, async () => {
  const store = pidOf("store");
  const inject = ["-f", "-o", "/dev/null", "-e", "trace=fdatasync", "-e", "inject=fdatasync:error=ENOSPC"];
  // It ends with the store, at the next renewal of a Lease.
  await must("strace", [...inject, "-p", String(store)], { timeoutMs: WAIT_MS });
  expect(readFileSync(`${DIR}/log/store.log`, "utf8")).toMatch(/no space left on device.*failed to write the WAL/);
  await within(WAIT_MS, "a creation", () => ok("tri apply -f -", namespace("synced")));
  expect(pidOf("store")).not.toBe(store);
  await hasData();
});

it("reports that it serves although a webhook for all kinds is dead", { timeout: 2 * WAIT_MS }, async () => {
  // The next start has to create this object again.
  await ok("tri delete configmap trireme-node-ca -n kube-public && tri apply -f -", WEBHOOK);
  expect((await shell("tri apply -f -", namespace("rejected"))).stderr).toContain("dead.example.com");
  await ok("tri server stop");
  process.kill(pidOf("agent")!, "SIGKILL");
  expect((await start()).stdout).toContain("serves at");
  await ok("tri get configmap trireme-node-ca -n kube-public");
  const remove = commandsOf("A webhook that does not respond")[0]!.replace("NAME", "dead");
  expect((await shell("tri doctor")).stdout).toContain(`$ ${remove}\n`);
  await ok(remove);
  await ok("tri apply -f -", namespace("accepted"));
  await hasData();
});
