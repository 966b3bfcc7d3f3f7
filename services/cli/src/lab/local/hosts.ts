import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { STORE_DAMAGE_FILE, TriremeError, ignoringSync, pollUntil } from "@trireme/base";
import {
  criSocketOf,
  killGroup,
  PERIMETER_TABLE,
  PORTS,
  removedReason,
  signalProcess,
  storeDamage,
  unmountBelow,
  unmountKubeletDir,
} from "@trireme/machine";
import { mkdirPrivate } from "@trireme/pki";
import { tryProgram } from "@trireme/system";
import {
  type DamageReport,
  type OtherServer,
  damageText,
  describeDamage,
  fixText,
} from "../../shared/addresses/store-damage.ts";
import { isMember } from "../../shared/doctor/quorum.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { cancelShutdown } from "../../shared/host/shutdown.ts";
import { runScript } from "../../shared/shell.ts";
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
/** How long `local start` waits for a store to read its files. */
const STORE_MS = 5_000;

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
  // The perimeter's responses would show a running node. The command fails if there is no table.
  await tryProgram(["nsenter", `--net=/run/netns/${host.netns}`, "nft", `delete table ${PERIMETER_TABLE}`]);
}

/** Starts a killed host as after a reboot: only its files remain. */
export async function startHost(plan: ClusterPlan, host: HostPlan): Promise<void> {
  if (!existsSync(holdFileOf(host)) && hostPid(host, "supervisor") !== undefined) return;
  if (host.disk !== undefined) await resumeDisk(host.disk);
  mkdirPrivate(`${host.dir}/run`);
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

/** Returns the state of the store of a server if it is damaged. */
export function localDamage(plan: ClusterPlan, host: HostPlan): DamageReport | undefined {
  const damage = isMember(host.dir) ? storeDamage(host.dir) : undefined;
  if (damage === undefined) return undefined;
  const stateOf = (other: HostPlan): OtherServer["state"] => {
    if ((storeDamage(other.dir)?.state ?? "CatchingUp") !== "CatchingUp") return "damaged";
    return hostPid(other, "supervisor") === undefined ? "stopped" : "running";
  };
  const others = plan.hosts.filter(({ name, dir }) => name !== host.name && isMember(dir));
  const server = { dir: host.dir, options: `--cluster ${plan.name}`, isLocal: true };
  return describeDamage(damage, { ...server, others: others.map((one) => ({ name: one.name, state: stateOf(one) })) });
}

/** Whether the store's running process has recorded damage. The files may have been repaired since an older record. */
function hasFoundDamage(host: HostPlan): boolean {
  if (hostPid(host, "store") === undefined) return false;
  const { dir } = host;
  const [started, recorded] = [`${dir}/run/store.pid`, `${dir}/store/${STORE_DAMAGE_FILE}`].map(
    (file) => statSync(file, { throwIfNoEntry: false })?.mtimeMs,
  );
  return recorded !== undefined && started !== undefined && recorded >= started;
}

/** Throws if the store of one of these hosts is damaged and cannot replace its member without a command. */
export function requireStores(plan: ClusterPlan, hosts: readonly HostPlan[]): void {
  for (const host of hosts.filter(hasFoundDamage)) {
    const { message = "", fix } = localDamage(plan, host) ?? {};
    if (fix?.command !== undefined) throw cliError("store-lost", message, { place: host.name, fix: fixText(fix) });
  }
}

/** Waits briefly for stores that have just started. Then warns of damage, or throws if it needs a command. */
export async function reportStores(plan: ClusterPlan, hosts: readonly HostPlan[]): Promise<void> {
  const servers = hosts.filter(({ dir, isBare }) => isBare !== true && isMember(dir));
  const listening = new RegExp(`:0${PORTS.storePeer.toString(16)} 0+:0000 0A `, "i");
  const isSettled = (host: HostPlan): boolean => {
    if (removedReason(host) !== undefined) return true;
    if (hasFoundDamage(host)) return storeDamage(host.dir)?.state !== "Replacing";
    const sockets = `/proc/${hostPid(host, "store")}/net/tcp`;
    return listening.test(ignoringSync(["ENOENT", "ESRCH"], () => readFileSync(sockets, "latin1")) ?? "");
  };
  await pollUntil(() => servers.every(isSettled), { intervalMs: POLL_MS, timeoutMs: STORE_MS });
  requireStores(plan, servers);
  for (const host of servers) {
    const damage = localDamage(plan, host);
    if (damage !== undefined) process.stderr.write(`warning: ${host.name}: ${damageText(damage)}\n`);
  }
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
