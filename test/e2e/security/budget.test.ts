/**
 * Goal: a tenant's project works without limits of its own, and takes no more of a node than its budget. Method: a
 * compose file that the tenant deploys, whose services then use up memory and disk.
 */
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { CLUSTER, ROOT, ensureCluster, getJson, kubectl, leaveNamespace, tri, triOk, tryKubectl } from "../cluster.ts";
import { run, within } from "../process.ts";

const NAME = "budget-shop";
const work = mkdtempSync(join(tmpdir(), "trireme-budget-"));
const file = join(work, "compose.yaml");
const kubeconfig = join(work, "kubeconfig");
const COMPOSE = `
name: ${NAME}
volumes: { data: {} }
services:
  app:
    image: trireme.local/hello:1
    stop_grace_period: 0s
    cpus: 2
    volumes: [data:/data]
`;
const HOG = `
  hog: { image: "trireme.local/hello:1", restart: always, entrypoint: [dd, if=/dev/zero, of=/dev/null, bs=400M] }
`;

/** Returns the output of the tenant's command, whatever its exit code. */
async function asTenant(...args: string[]): Promise<string> {
  const { stderr, stdout } = await run(join(ROOT, "tri"), [...args, "--kubeconfig", kubeconfig], {
    timeoutMs: 120_000,
  });
  return stdout + stderr;
}

function apply(text: string): Promise<string> {
  writeFileSync(file, text);
  return asTenant("apply", "-f", file);
}

const sh = (script: string) => kubectl("exec", "-n", NAME, "app-0", "-c", "app", "--", "sh", "-ec", script);
const cgroupFiles = (path: string): string[] =>
  globSync(`/sys/fs/cgroup/{,*/}trireme/${CLUSTER}/*/pods/${path}`).map((one) => readFileSync(one, "utf8").trim());

beforeAll(async () => {
  await ensureCluster();
  writeFileSync(kubeconfig, await triOk("user", "add", "dev", "-p", NAME, "--memory=256Mi", "--cpus=1", "--disk=64Mi"));
  await apply(COMPOSE);
}, 180_000);

afterAll(async () => {
  await tri(["backup", "disable"]);
  await kubectl("patch", "cm", "trireme-settings", "-n", "kube-system", "-p", '{"data":{"backup.schedule":null}}');
  await tryKubectl(["delete", "secret", "trireme-backup", "-n", "kube-system"]);
  await tri(["user", "remove", "dev", "-p", NAME]);
  await tri(["down", "-f", file, "--volumes"]);
  await leaveNamespace(NAME);
  rmSync(work, { recursive: true });
});

it("runs a service within the budget, in a user namespace if the node can, and keeps the owners of files", async () => {
  expect(cgroupFiles(`project-${NAME}/cpu.{max,cfs_quota_us}`)).toEqual([expect.stringMatching(/^100000\b/)]);
  const { nodeName } = (await getJson("pod", "app-0", "-n", NAME)).spec;
  const isMapped = JSON.stringify((await getJson("node", nodeName)).status).includes('"userNamespaces":true');
  expect(await sh("cat /proc/self/uid_map")).toMatch(isMapped ? / 65536$/m : / 4294967295$/m);
  await sh("touch /data/f; chown 999:998 /data/f");
  const { volumeName } = (await getJson("pvc", "-n", NAME)).items[0].spec;
  expect(statSync(`${(await getJson("pv", volumeName)).spec.local.path}/f`)).toMatchObject({ uid: 999, gid: 998 });
  await within(60_000, "usage", async () =>
    expect(await asTenant("user", "budget", "-p", NAME)).toMatch(/\dMi \/ 256Mi/),
  );
}, 120_000);

it("runs the programs of a backup in the project's work cgroup", async () => {
  mkdirSync(join(work, "repository"));
  await triOk("backup", "enable", join(work, "repository"), "--schedule", "none");
  const backup = tri(["backup", "now", "-p", NAME], { timeoutMs: 120_000 });
  const programs = (): string => cgroupFiles(`work-${NAME}/programs/cgroup.procs`).join("");
  await expect.poll(programs, { interval: 50, timeout: 60_000 }).not.toBe("");
  expect(await backup).toMatchObject({ code: 0 });
}, 180_000);

it("kills the service that exceeds the memory, spares the other, and says why", async () => {
  const reached = `project ${NAME} has reached its memory budget of 256Mi`;
  expect(await apply(COMPOSE + HOG)).toContain(reached);
  expect(await asTenant("why", "hog", "-p", NAME)).toContain(reached);
  expect((await getJson("pod", "app-0", "-n", NAME)).status.containerStatuses[0].restartCount).toBe(0);
  await apply(COMPOSE);
}, 240_000);

it("stops the project while its volumes exceed the disk budget, and keeps their data", async () => {
  await sh("dd if=/dev/urandom of=/data/large bs=1M count=80");
  const exceeded = `project ${NAME} exceeds its disk budget of 64Mi`;
  await within(180_000, "the stop", async () =>
    expect(JSON.stringify(await getJson("pod", "app-0", "-n", NAME))).toContain("CreateContainerConfigError"),
  );
  expect(await asTenant("why", "app", "-p", NAME)).toContain(exceeded);
  for (const args of [["ps", "-p", NAME], ["status"]])
    expect(await asTenant(...args)).toContain(`the volumes of ${NAME} use`);
  await triOk("user", "budget", "-p", NAME, "--disk=1Gi");
  await within(90_000, "the restart", () => sh("test -s /data/large"));
}, 300_000);
