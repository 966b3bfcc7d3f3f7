import { existsSync, rmSync, writeFileSync } from "node:fs";
import { TriremeError, pollUntil } from "@trireme/base";
import {
  criSocketOf,
  hasLostStore,
  killGroup,
  signalGroup,
  signalProcess,
  unmountBelow,
  unmountKubeletDir,
} from "@trireme/machine";
import { mkdirPrivate } from "@trireme/pki";
import { tryProgram } from "@trireme/system";
import { lostStoreSteps } from "../addresses/move.ts";
import { cliError } from "../errors/problem.ts";
import { cancelShutdown } from "../machine/shutdown.ts";
import { runScript } from "../shell.ts";
import { type ClusterPlan, type HostPlan, isIsolated } from "./cluster-plan.ts";
import { killByPidFiles, signalByPidFiles } from "./drivers/loopback.ts";
import { hostScript, linkScript } from "./network/fabric-script.ts";
import { hasProcesses, hostPid, keeperPid } from "./keeper.ts";
import { existingNetwork } from "./network/network.ts";
import { holdFileOf } from "./processes.ts";
import { removeCniResults, removeDeadShimSockets } from "./runtime-leftovers.ts";
import { connectHost } from "./network/uplink.ts";

/** Startup timeout for a host's supervisor, which usually starts within 100 ms. */
const START_MS = 30_000;
const POLL_MS = 20;

/** Marker files in a host's `run` directory. `up` uses them to revert `host cut` and `host freeze`. */
const CUT = "cut";
const FROZEN = "frozen";

function markOf(host: HostPlan, mark: string): string {
  return `${host.dir}/run/${mark}`;
}

function setMark(host: HostPlan, mark: string, isSet: boolean): void {
  if (isSet) writeFileSync(markOf(host, mark), "by tri host\n");
  else rmSync(markOf(host, mark), { force: true });
}

/** Removes all marker files of a host that is about to start. */
export function clearMarks(host: HostPlan): void {
  rmSync(holdFileOf(host), { force: true });
  cancelShutdown(host);
  for (const mark of [CUT, FROZEN]) setMark(host, mark, false);
}

/** Reverts every `host kill`, `cut` and `freeze`. */
export async function restoreHosts(plan: ClusterPlan): Promise<void> {
  await Promise.all(
    plan.hosts.map(async (host) => {
      if (existsSync(holdFileOf(host))) await startHost(plan, host);
      if (existsSync(markOf(host, CUT))) await setLink(plan, host, "up");
      if (existsSync(markOf(host, FROZEN))) freezeHost(host, "running");
    }),
  );
}

/** Simulates a power failure: kills every process and container of a host, and prevents their restart. */
export async function killHost(host: HostPlan): Promise<void> {
  writeFileSync(holdFileOf(host), "killed by tri host kill\n");
  if (!isIsolated(host)) return killByPidFiles(host.dir);
  const left = await killGroup(host.cgroup);
  if (left.length > 0) throw new TriremeError("Timeout", `${host.name}: failed to kill processes ${left.join(", ")}`);
  // The machine's kernel would keep writing to the host's volumes.
  await unmountKubeletDir(host.dir);
}

/** Starts a killed host as after a reboot: only its files remain. */
export async function startHost(plan: ClusterPlan, host: HostPlan): Promise<void> {
  mkdirPrivate(`${host.dir}/run`);
  if (!existsSync(holdFileOf(host)) && hostPid(host, "supervisor") !== undefined) return;
  if (isIsolated(host)) await resetNamespace(plan, host);
  clearMarks(host);
  // Processes on a bare host are started manually, as on a machine without systemd.
  if (host.isBare === true || !hasProcesses(host)) return;
  const keeper = keeperPid(plan);
  if (keeper === undefined)
    throw new TriremeError("ServiceUnavailable", "the cluster is not running", { fix: "./tri up starts it" });
  signalProcess(keeper.pid, "SIGHUP");
  const message = `${host.name} did not start in time`;
  const fix = `see ${host.dir}/log/supervisor.log`;
  await pollUntil(() => hostPid(host, "supervisor"), { intervalMs: POLL_MS, timeoutMs: START_MS, message, fix });
}

/** Throws if one of these hosts is a server that has lost its store. Its supervisor does not start the store. */
export function requireStores(plan: ClusterPlan, hosts: readonly HostPlan[]): void {
  const lost = hosts.find(({ dir, isBare }) => isBare !== true && hasLostStore(dir));
  if (lost === undefined) return;
  const cluster = `--cluster ${plan.name}`;
  const rejoin = [
    `tri host kill ${lost.name} ${cluster}`,
    `(cd ${lost.dir} && rm -rf host.json store pki admin.kubeconfig)`,
    `tri up ${cluster}`,
  ];
  const fix = lostStoreSteps({
    rejoin: plan.servers.length > 1 ? rejoin.join("\n") : undefined,
    recover: `tri server recover ${cluster}`,
    restoreOptions: cluster,
  });
  throw cliError("store-lost", `${lost.dir}/store is missing or empty`, { place: lost.name, fix });
}

async function resetNamespace(plan: ClusterPlan, host: HostPlan): Promise<void> {
  await clearVolatileState(host);
  if (existingNetwork(plan).namespaces.has(host.netns)) await runScript(`ip netns del ${host.netns}\n`);
  // Delete the old link explicitly, because the kernel cleans up a deleted namespace's links asynchronously.
  await tryProgram(["ip", "-n", plan.fabric.netns, "link", "del", host.name]);
  await runScript(hostScript(plan, host));
  await connectHost(plan, host);
}

/** Removes the state that a machine loses when it reboots: mounts, sockets and containerd's runtime state. */
export async function clearVolatileState(host: HostPlan): Promise<void> {
  await removeDeadShimSockets(host.dir);
  await removeCniResults(host.dir);
  await unmountBelow(host.dir);
  rmSync(`${host.dir}/containerd/state`, { recursive: true, force: true });
  for (const suffix of ["", ".ttrpc"]) rmSync(`${criSocketOf(host)}${suffix}`, { force: true });
}

/** Stops (SIGSTOP) or continues every process and container of a host. */
export function freezeHost(host: HostPlan, state: "frozen" | "running"): void {
  // Signal twice, to catch processes that were spawned during the first pass.
  setMark(host, FROZEN, state === "frozen");
  const signal = state === "frozen" ? "SIGSTOP" : "SIGCONT";
  for (let round = 0; round < 2; round++) {
    if (isIsolated(host)) signalGroup(host.cgroup, signal);
    else signalByPidFiles(host.dir, signal);
  }
}

/** Sets a host's network link up or down, at the bridge. */
export async function setLink(plan: ClusterPlan, host: HostPlan, state: "up" | "down"): Promise<void> {
  setMark(host, CUT, state === "down");
  await runScript(linkScript(plan, host, state));
}
