import { closeSync, openSync, rmSync } from "node:fs";
import { pollUntil, sleep } from "@trireme/base";
import {
  ALLOW_LIST_FILES,
  type ProcessId,
  type Programs,
  type SupervisorSpec,
  cgroupRoots,
  createCgroup,
  isNode,
  readHostFile,
  readLivePid,
  readTrustedSources,
  recordRuntime,
  signalProcess,
  stopProcesses,
  supervisorCommand,
  withUsableSandboxes,
  writeIfChanged,
  writeRunFiles,
} from "@trireme/machine";
import { mkdirPrivate } from "@trireme/pki";
import { startProgram } from "@trireme/system";
import { type ClusterPlan, type HostPlan, isIsolated } from "./cluster-plan.ts";
import { hasNats } from "./drivers/loopback.ts";
import { balancerChild, balancerConfigOf, enterCommand, supervisorChild } from "./processes.ts";
import { hasStaleProxies, readUplink, uplinkChild } from "./network/uplink.ts";

/** Startup timeout for the keeper, which usually starts within 100 ms. */
const KEEPER_START_MS = 30_000;
const POLL_MS = 10;

/** Returns the mount points of the cgroup hierarchies that a cluster uses. */
function hierarchies({ shape }: ClusterPlan): string[] {
  return shape.driver === "loopback" ? [] : cgroupRoots();
}

/** Returns the cgroup for cluster processes that do not belong to any host. */
export function localCgroup(plan: ClusterPlan): string {
  return `${plan.cgroup}/local`;
}

/**
 * Returns the keeper's pid, or undefined if it is not running. The keeper supervises the load balancer, the uplink
 * and the per-host supervisors.
 */
export function keeperPid(plan: ClusterPlan): ProcessId | undefined {
  return readLivePid(keeperPidFile(plan));
}

function keeperPidFile(plan: ClusterPlan): string {
  return `${plan.dir}/run/keeper.pid`;
}

export function keeperSpecFile(plan: ClusterPlan): string {
  return `${plan.dir}/keeper.json`;
}

/**
 * Creates the directories and cgroups of hosts, and writes the files that their processes read. A server without
 * `host.json` has no processes; a node without one has only its container runtime.
 */
export function prepareHosts(plan: ClusterPlan, programs: Programs): void {
  const roots = hierarchies(plan);
  const available = { ...programs, withoutNats: plan.shape.driver === "loopback" && !hasNats() };
  createCgroup(localCgroup(plan), roots);
  for (const dir of ["run", "log"]) mkdirPrivate(`${plan.dir}/${dir}`);
  for (const host of plan.managed) {
    createCgroup(`${host.cgroup}/system`, roots);
    createCgroup(`${host.cgroup}/pods`, roots);
    const file = readHostFile(host.dir);
    if (!hasProcesses(host)) continue;
    admitThisMachine(plan, host);
    const supervisor = hostPid(host, "supervisor");
    if (writeRunFiles(host, file, available) && supervisor !== undefined) signalProcess(supervisor, "SIGHUP");
  }
  recordRuntime(plan.dir);
  writeKeeperSpec(plan, programs);
}

/** Lets `tri`, etcdctl and Prometheus on this machine connect to all ports of a host. */
export function admitThisMachine({ fabric }: ClusterPlan, host: HostPlan): void {
  if (!isIsolated(host) || readTrustedSources(host.dir).includes(fabric.rootAddress)) return;
  writeIfChanged(`${host.dir}/${ALLOW_LIST_FILES.trusted}`, `${fabric.rootAddress}\n`);
}

/** Writes to no host's disk, so it returns even if one is stalled. */
export function writeKeeperSpec(plan: ClusterPlan, programs: Programs): void {
  const roots = hierarchies(plan);
  const keeper: SupervisorSpec = {
    name: "keeper",
    children: [
      ...plan.managed.filter(hasProcesses).map((host) => supervisorChild(host, programs, roots)),
      ...withUsableSandboxes([balancerChild(plan, programs)], programs),
      ...(readUplink(plan) === undefined ? [] : [uplinkChild(plan)]),
    ],
  };
  writeIfChanged(keeperSpecFile(plan), `${JSON.stringify(keeper, null, 2)}\n`);
}

/** Whether a host has processes to run. Always true for a node, and true for a server once it has its keys. */
export function hasProcesses(host: HostPlan): boolean {
  return isNode(host) || readHostFile(host.dir) !== undefined;
}

/** Starts missing processes and reloads supervisors whose spec has changed. */
export async function startProcesses(plan: ClusterPlan, programs: Programs): Promise<void> {
  prepareHosts(plan, programs);
  writeIfChanged(`${plan.dir}/balancer.json`, `${JSON.stringify(balancerConfigOf(plan), null, 2)}\n`);
  await startKeeper(plan, programs);
}

/**
 * Restarts the supervisors and containerd if their proxy variables are not the current ones. Containers keep running.
 * Returns whether anything was restarted.
 */
export async function refreshProxies(plan: ClusterPlan, programs: Programs): Promise<boolean> {
  const pids = [keeperPid(plan)?.pid, ...plan.nodes.map((node) => hostPid(node, "containerd"))];
  if (!pids.some((pid) => hasStaleProxies(plan, pid))) return false;
  await stopKeeper(plan);
  await Promise.all(plan.managed.map(({ dir }) => stopProcesses(dir, ["supervisor"])));
  await startProcesses(plan, programs);
  await Promise.all(plan.nodes.map(({ dir }) => stopProcesses(dir, ["containerd"])));
  return true;
}

/** Environment variables that a cluster's processes inherit from the shell that started them. */
const INHERITED = /^(PATH|HOME|TZ|LANG|LC_ALL|NODE_COMPILE_CACHE|NODE_OPTIONS|SSL_CERT_FILE|SSL_CERT_DIR|TRIREME_.*)$/;

export function environmentOf(env: Readonly<Record<string, string | undefined>>): Record<string, string> {
  const kept: Record<string, string> = {};
  for (const [name, value] of Object.entries(env)) {
    if (value !== undefined && INHERITED.test(name)) kept[name] = value;
  }
  return kept;
}

/** Starts the keeper or, if it is already running, signals it to reload its spec. */
async function startKeeper(plan: ClusterPlan, programs: Programs): Promise<void> {
  const running = keeperPid(plan);
  if (running !== undefined) {
    signalProcess(running.pid, "SIGHUP");
    return;
  }
  const cgroups = hierarchies(plan).map((root) => `${root}${localCgroup(plan)}`);
  const command = [
    ...enterCommand(cgroups),
    ...supervisorCommand(programs, keeperSpecFile(plan)),
    `--pid-file=${keeperPidFile(plan)}`,
  ];
  const log = openSync(`${plan.dir}/log/keeper.log`, "a", 0o600);
  try {
    const child = startProgram(command, {
      detached: true,
      stdio: ["ignore", log, log],
      cwd: "/",
      env: { ...environmentOf(process.env), ...readUplink(plan)?.proxyVariables },
    });
    child.unref();
  } finally {
    closeSync(log);
  }
  const message = "the keeper did not start in time";
  const fix = `see ${plan.dir}/log/keeper.log`;
  await pollUntil(() => keeperPid(plan), { intervalMs: POLL_MS, timeoutMs: KEEPER_START_MS, message, fix });
}

/** Kills the keeper, so that it does not restart processes that are about to be stopped. */
export async function stopKeeper(plan: ClusterPlan): Promise<void> {
  for (let id = keeperPid(plan); id !== undefined; id = keeperPid(plan)) {
    signalProcess(id.pid, "SIGKILL");
    await sleep(POLL_MS);
  }
  rmSync(keeperPidFile(plan), { force: true });
}

/** Reads the named pid file on a host. Returns undefined if the process is not running. */
export function hostPid(host: HostPlan, name: string): number | undefined {
  return readLivePid(`${host.dir}/run/${name}.pid`)?.pid;
}
