import { existsSync, rmSync, writeFileSync } from "node:fs";
import { TriremeError, pollUntil } from "@trireme/base";
import { criSocketOf, hasLostStore, killGroup, signalProcess, unmountBelow, unmountKubeletDir } from "@trireme/machine";
import { mkdirPrivate } from "@trireme/pki";
import { tryProgram } from "@trireme/system";
import { lostStoreSteps } from "../addresses/move.ts";
import { cliError } from "../errors/problem.ts";
import { cancelShutdown } from "../machine/shutdown.ts";
import { runScript } from "../shell.ts";
import { type ClusterPlan, type HostPlan, isIsolated } from "./cluster-plan.ts";
import { killByPidFiles } from "./drivers/loopback.ts";
import { resumeDisk } from "./faults/disk.ts";
import { hostScript } from "./network/fabric-script.ts";
import { hasProcesses, hostPid, keeperPid } from "./keeper.ts";
import { existingNetwork } from "./network/network.ts";
import { holdFileOf } from "./processes.ts";
import { removeCniResults, removeDeadShimSockets } from "./runtime-leftovers.ts";
import { connectHost } from "./network/uplink.ts";

/** Startup timeout for a host's supervisor, which usually starts within 100 ms. */
const START_MS = 30_000;
const POLL_MS = 20;

/** Lets a host's processes and pods start again. */
export function clearMarks(host: HostPlan): void {
  rmSync(holdFileOf(host), { force: true });
  cancelShutdown(host);
}

/** Starts the hosts that are off. */
export async function startKilledHosts(plan: ClusterPlan): Promise<void> {
  await Promise.all(plan.hosts.filter((host) => existsSync(holdFileOf(host))).map((host) => startHost(plan, host)));
}

/** Kills every process and container of a host, and prevents their restart. */
export async function killHost(host: HostPlan): Promise<void> {
  if (host.disk !== undefined) await resumeDisk(host.disk);
  // Empty, since the disk may be full.
  writeFileSync(holdFileOf(host), "");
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
  if (host.disk !== undefined) await resumeDisk(host.disk);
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
