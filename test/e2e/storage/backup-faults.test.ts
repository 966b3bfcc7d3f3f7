/**
 * Goal: after a fault at any step of a backup the application runs on, and only consistent snapshots are listed.
 * Method: a service writes a counter to a volume and then to a bind folder. The process of a step is stopped while it
 * reads a large file, so that the fault falls into that step.
 */
import { spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { finishedBackups, isFinishedBackup, snapshotsOf } from "@trireme/contracts";
import { cgroupRoots, processesIn, signalProcess } from "@trireme/machine";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import {
  type Any,
  CLUSTER,
  ROOT,
  dropKeptImages,
  ensureCluster,
  getJson,
  kubectl,
  leaveNamespace,
  settledStatus,
  tri,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { eventually, must, run } from "../process.ts";
import { IS_EXHAUSTIVE } from "../schedule.ts";

const NS = "backup-faults";
const COMPOSE = `
name: ${NS}
services:
  app:
    image: trireme.local/hello:1
    stop_grace_period: 0s
    entrypoint: [sh, -ec, "cd /first; truncate -s 128M large; while usleep 2000; do printf . >>large; printf . >>n; printf . >>/second/n; done"]
    volumes: [first:/first, ./second:/second]
    healthcheck: { test: [CMD, "true"], interval: 1s, timeout: 5s, retries: 1 }
    x-trireme: { backup: { before: "echo dumped >/first/dump", after: [rm, /first/dump] } }
volumes: { first: {} }
`;
const BACKUP = ["volume", "backup", "first", "-n", NS];
const STEPS = ["copy", "pause", "upload"] as const;
const env = { RESTIC_PASSWORD: "faults" };
const home = mkdtempSync(join(tmpdir(), "trireme-backup-faults-"));
const repository = join(home, "repository");
const checked = new Set<string>();
let pod: Any;
let staging = "";

/** Returns undefined if a process or cgroup does not exist. */
function ifPresent<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (["ENOENT", "ESRCH", "EACCES"].includes((error as NodeJS.ErrnoException).code ?? "")) return undefined;
    throw error;
  }
}

const text = (path: string): string => ifPresent(() => readFileSync(path, "utf8")) ?? "";
const nodeGroup = (): string => `/trireme/${CLUSTER}/${pod.spec.nodeName}`;
const agentPid = async (): Promise<number> =>
  (await settledStatus()).nodes.find(({ name }) => name === pod.spec.nodeName)!.pids.agent;
const set = (key: string, value: string | null): Promise<string> =>
  kubectl(
    "patch",
    "configmap/trireme-settings",
    "-n",
    "kube-system",
    "--type=merge",
    "-p",
    JSON.stringify({ data: { [key]: value } }),
  );

function isFrozen(): boolean {
  const groups = cgroupRoots().map((root) => `${root}${nodeGroup()}/pods/pod${pod.metadata.uid}`);
  return groups.some((group) =>
    /FROZEN|frozen 1/.test(text(`${group}/freezer.state`) + text(`${group}/cgroup.events`)),
  );
}

/** Requests a backup, and stops the copier or restic during a step. */
async function hold(step: (typeof STEPS)[number]): Promise<{ client: number; worker: number; code: Promise<unknown> }> {
  const client = spawn(join(ROOT, "tri"), [...BACKUP, "--cluster", CLUSTER], { stdio: "ignore" });
  const code = new Promise((resolve) => client.on("exit", resolve));
  const programs = { copy: /^\/bin\/node/, pause: /^\/bin\/(?:node|restic)/, upload: /^\/bin\/restic/ };
  const isReading = (pid: number): boolean | undefined =>
    programs[step].test(text(`/proc/${pid}/cmdline`)) &&
    ifPresent(() =>
      readdirSync(`/proc/${pid}/fd`).some((fd) => readlinkSync(`/proc/${pid}/fd/${fd}`).endsWith("/large")),
    );
  for (; client.exitCode === null; await sleep(5)) {
    if (isFrozen() !== (step === "pause")) continue;
    const worker = [...processesIn(nodeGroup(), cgroupRoots().slice(0, 1))].find(isReading);
    if (worker === undefined) continue;
    process.kill(worker, "SIGSTOP");
    return { client: client.pid!, worker, code };
  }
  throw new Error(`the backup has exited with ${client.exitCode} before the step ${step}`);
}

async function runsOn(): Promise<void> {
  const { length } = text(join(home, "second/n"));
  await eventually("the service writes", () => expect(text(join(home, "second/n")).length).toBeGreaterThan(length));
}

const backups = async (): Promise<Any[]> => (await getJson("projectbackups", "-n", NS)).items;

async function listed(claim: string): Promise<ReturnType<typeof snapshotsOf>> {
  return snapshotsOf(await getJson("pv", (await getJson("pvc", claim, "-n", NS)).spec.volumeName));
}

async function sizeIn(claim: string, id: string): Promise<(file: string) => number> {
  const args = ["-r", join(repository, "volumes", NS, claim), "--no-cache", "--no-lock", "--json"];
  const [copy] = JSON.parse(await must("restic", [...args, "snapshots", `--tag=copy-of=${id}`], { env })) ?? [];
  const files = (await must("restic", [...args, "ls", copy?.id ?? id], { env }))
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as Any);
  return (file) => files.find(({ name }) => name === file)?.size;
}

/** Leaves a tmpfs without a free block until the returned function is called. */
async function fill(dir: string): Promise<() => Promise<unknown>> {
  const used = Number((await must("df", ["--output=used", "-k", dir])).split("\n")[1]);
  await must("mount", ["-o", `remount,size=${used + 64}k`, dir]);
  await run("dd", ["if=/dev/zero", `of=${dir}/filler`, "bs=4k", "count=32"]);
  return () => must("mount", ["-o", "remount,size=16g", dir]);
}

beforeAll(async () => {
  await ensureCluster();
  await dropKeptImages();
  writeFileSync(join(home, "compose.yaml"), COMPOSE);
  await must("install", ["-d", "-m", "777", join(home, "second")]);
  await triOk("apply", "-f", home);
  [pod] = (await getJson("pods", "-n", NS)).items;
  staging = `/var/lib/trireme/${CLUSTER}/hosts/${pod.spec.nodeName}/staging`;
  for (const dir of [repository, staging]) {
    mkdirSync(dir, { recursive: true });
    await must("mount", ["-t", "tmpfs", "-o", "size=16g,mode=700,nr_inodes=0", "none", dir]);
  }
  const { code, stderr } = await tri(["backup", "enable", repository, "--schedule", "none"], { env });
  expect(code, stderr).toBe(0);
});

afterEach(async () => {
  await runsOn();
  await eventually("no backup is running", async () => expect((await backups()).every(isFinishedBackup)).toBe(true));
  if (finishedBackups(await backups())[0]!.status!.phase === "Failed") await triOk(...BACKUP);
  const firsts = await listed("first");
  const seconds = await listed("app-second");
  expect(seconds.map(({ at }) => at)).toContain(firsts[0]!.at);
  for (const { id, at } of firsts.filter((one) => !checked.has(one.id))) {
    checked.add(id);
    const first = await sizeIn("first", id);
    const partner = seconds.find((one) => one.at === at);
    expect(first("dump")).toBe("dumped\n".length);
    const last = partner === undefined ? first("n") : (await sizeIn("app-second", partner.id))("n");
    expect([first("large") - 128 * 2 ** 20 - last, first("n") - last].join()).toMatch(/^(?:0,0|1,0|1,1)$/);
  }
  expect((await getJson("pod", pod.metadata.name, "-n", NS)).status.containerStatuses[0].restartCount).toBe(0);
});

afterAll(async () => {
  await set("backup.max-pause-seconds", null);
  await triOk("backup", "disable");
  await tryKubectl(["delete", "secret", "trireme-backup", "-n", "kube-system"]);
  await triOk("delete", "-f", home, "--volumes");
  await leaveNamespace(NS);
  await must("umount", ["--lazy", repository, staging]);
  rmSync(home, { recursive: true });
});

it("a pause ends at its limit, fails the backup, and fails no probe", async () => {
  await set("backup.max-pause-seconds", "8");
  expect(await (await hold("pause")).code).toBe(1);
  await set("backup.max-pause-seconds", null);
  expect(finishedBackups(await backups())[0]!.status).toMatchObject({ reason: "PauseTooLong" });
  expect(await kubectl("get", "events", "-n", NS)).not.toContain("Unhealthy");
});

it("a writer on the machine fails the backup", async () => {
  const writer = spawn("sh", ["-c", "while :; do echo >second/foreign; done"], { cwd: home });
  const { code, stderr } = await tri(BACKUP).finally(() => writer.kill());
  expect(stderr.replaceAll(/\s+/g, " ")).toContain('foreign" is written by a process that this node cannot pause');
  expect(code).toBe(1);
});

/** A fault during the pause could leave the service frozen. */
const FAULTY_STEPS = STEPS.filter((step) => IS_EXHAUSTIVE || step === "pause");

it.each(
  FAULTY_STEPS.flatMap((step) => (["client", "agent", "worker"] as const).map((victim) => [victim, step] as const)),
)("the %s is killed during the %s", async (victim, step) => {
  const held = { agent: await agentPid(), ...(await hold(step)) };
  process.kill(held[victim], "SIGKILL");
  signalProcess(held.worker, "SIGCONT");
  expect(await held.code).toBe({ client: null, agent: step === "copy" ? 0 : 1, worker: 1 }[victim]);
});

it.each(FAULTY_STEPS)(
  "the disk fills during the %s",
  async (step) => {
    const { code, worker } = await hold(step);
    const free = await fill(step === "upload" ? repository : staging);
    process.kill(worker, "SIGCONT");
    expect(await code.finally(free)).toBe(step === "upload" ? 1 : 0);
  },
  400_000,
);

it("without room for a copy, an upload that outlasts the pause of a stopped agent is not listed", async () => {
  const free = await fill(staging);
  await triOk(...BACKUP);
  await set("backup.max-pause-seconds", "8");
  const agent = await agentPid();
  const { code, worker } = await hold("pause");
  process.kill(agent, "SIGSTOP");
  try {
    await runsOn();
    // It reaches the repository through the agent, so it cannot end before that continues.
    process.kill(worker, "SIGCONT");
  } finally {
    process.kill(agent, "SIGCONT");
  }
  expect(await code.finally(free)).toBe(1);
  await set("backup.max-pause-seconds", null);
  await triOk(...BACKUP);
});
