/** The faults of `tri local`. */
import { existsSync, readdirSync, realpathSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TriremeError } from "@trireme/base";
import { signalGroup, signalProcess, stopProcesses } from "@trireme/machine";
import { runProgram } from "@trireme/system";
import { cliError } from "../../shared/errors/problem.ts";
import { findPrograms } from "../../shared/host/programs.ts";
import { shutDownPods } from "../../shared/host/shutdown.ts";
import { runScript } from "../../shared/shell.ts";
import { type ClusterPlan, type HostPlan, isIsolated } from "./cluster-plan.ts";
import { signalByPidFiles } from "./drivers/loopback.ts";
import { setClock } from "./faults/clock.ts";
import { type Disk, dropUnsynced, fillDisk, flipBit, freeDisk, resumeDisk, stallDisk } from "./faults/disk.ts";
import { STOP_DROPPING, dropScript } from "./faults/packets.ts";
import { killHost } from "./hosts.ts";
import { keeperPid, writeKeeperSpec } from "./keeper.ts";
import { linkScript } from "./network/fabric-script.ts";
import { existingNetwork } from "./network/network.ts";
import { clockFileOf, holdFileOf } from "./processes.ts";

/** While this file exists, a host may have a fault. It is not on the host's disk, which may be the fault. */
function markOf(plan: ClusterPlan, host: HostPlan): string {
  return `${plan.dir}/run/${host.name}.fault`;
}

/** Ends every fault of a cluster's hosts, except that killed hosts stay off. */
export async function endFaults(plan: ClusterPlan): Promise<void> {
  for (const host of plan.hosts.filter((one) => existsSync(markOf(plan, one)))) {
    await healHost(plan, host);
    signalHost(host, "SIGCONT");
    rmSync(markOf(plan, host));
  }
}

/** Ends the faults of a host's network, disk and clock. A host that is off stays silent. */
export async function healHost(plan: ClusterPlan, host: HostPlan): Promise<void> {
  if (host.disk !== undefined) {
    await resumeDisk(host.disk);
    freeDisk(host.disk);
  }
  if (existsSync(clockFileOf(host))) setClock(clockFileOf(host), 0);
  if (!hasLink(plan, host) || existsSync(holdFileOf(host))) return;
  await nft(host, STOP_DROPPING);
  await runScript(linkScript(plan, host, "up"));
}

/** Switches a host off in order. `seconds` is the time for its hand-over and its pods. */
export async function shutDownHost(plan: ClusterPlan, host: HostPlan, seconds: number): Promise<void> {
  await shutDownPods(host, seconds);
  await killHost(host);
  await silence(plan, host);
}

/** Switches a host off at one instant. Its peers receive no reset, and its own disk loses what was not synced. */
export async function cutPower(plan: ClusterPlan, host: HostPlan): Promise<void> {
  signalHost(host, "SIGSTOP");
  await silence(plan, host);
  if (host.disk !== undefined) await dropUnsynced(host.disk);
  await killHost(host);
}

/** Sets the link of a host down until its next start. */
async function silence(plan: ClusterPlan, host: HostPlan): Promise<void> {
  if (hasLink(plan, host)) await runScript(linkScript(plan, host, "down"));
}

function hasLink(plan: ClusterPlan, host: HostPlan): boolean {
  return isIsolated(host) && existingNetwork(plan).namespaces.has(host.netns);
}

/** Stops every process and container of a host until {@link signalHost} continues them. */
export function freezeHost(plan: ClusterPlan, host: HostPlan): void {
  writeFileSync(markOf(plan, host), "");
  signalHost(host, "SIGSTOP");
}

export function signalHost(host: HostPlan, signal: "SIGSTOP" | "SIGCONT"): void {
  // Signal twice, to catch processes that were spawned during the first pass.
  for (let round = 0; round < 2; round++) {
    if (isIsolated(host)) signalGroup(host.cgroup, signal);
    else signalByPidFiles(host.dir, signal);
  }
}

/**
 * Sets a host's link down at the bridge. With `from` or `lossPercent`, the link stays up, and the host drops only the
 * frames that it receives from these hosts and their pods, or that share of them.
 */
export async function cutHost(
  plan: ClusterPlan,
  host: HostPlan,
  from: readonly HostPlan[] = [],
  lossPercent?: number,
): Promise<void> {
  writeFileSync(markOf(plan, host), "");
  if (from.length === 0 && lossPercent === undefined) return runScript(linkScript(plan, host, "down"));
  const senders = from.length === 0 ? "" : `ether saddr { ${from.map(({ mac }) => mac).join(", ")} }`;
  const share = lossPercent === undefined ? "" : `numgen random mod 100 <= ${lossPercent - 1}`;
  await nft(host, dropScript("incoming", `iifname eth0 ${senders} ${share}`));
}

async function nft({ netns }: HostPlan, input: string): Promise<void> {
  await runProgram(["nsenter", `--net=/run/netns/${netns}`, "nft", "-f", "-"], { input });
}

/** Blocks all writes to a host's disk, or takes all its free space. */
export async function breakDisk(plan: ClusterPlan, host: HostPlan, how: "stall" | "fill"): Promise<void> {
  const disk = ownDisk(host);
  writeFileSync(markOf(plan, host), "");
  await (how === "stall" ? stallDisk : fillDisk)(disk);
}

/** Flips a bit in a file of a host, or in the last file of a folder. Returns the file and the offset. */
export function corruptFile(host: HostPlan, path: string): { file: string; offset: number } {
  const { dir } = ownDisk(host);
  const given = join(dir, path);
  const isFolder = statSync(given, { throwIfNoEntry: false })?.isDirectory() === true;
  // Not the files that a store has set aside.
  const names = isFolder ? readdirSync(given).filter((name) => !/\.(damaged|broken)$/.test(name)) : [];
  const named = join(given, names.sort().at(-1) ?? "");
  const file = statSync(named, { throwIfNoEntry: false })?.isFile() === true ? realpathSync(named) : "";
  if (!file.startsWith(`${dir}/`)) throw new TriremeError("NotFound", `the disk of ${host.name} has no file ${named}`);
  return { file, offset: flipBit(file) };
}

function ownDisk({ name, disk }: HostPlan): Disk {
  if (disk !== undefined) return disk;
  throw cliError("usage", `${name} has no disk of its own`, {
    fix: "create a cluster for this test: tri up --cluster test --disk-size 8Gi",
  });
}

/** The Node processes of a host. The supervisor is first, since the others inherit its environment. */
const NODE_PROCESSES = ["supervisor", "monitor", "store", "control", "agent", "dns"];

/**
 * Sets the wall clock of a host's own processes to an offset from the machine's. The first call restarts them.
 * Containers, containerd, NATS and the validation of certificates keep the machine's clock.
 */
export async function skewClock(plan: ClusterPlan, host: HostPlan, offsetMs: number): Promise<void> {
  if (host.isBare === true) throw cliError("usage", `the processes of ${host.name} were not started by tri up`);
  const isFirst = !existsSync(clockFileOf(host));
  writeFileSync(markOf(plan, host), "");
  setClock(clockFileOf(host), offsetMs);
  const keeper = keeperPid(plan);
  if (!isFirst || keeper === undefined) return;
  writeKeeperSpec(plan, findPrograms());
  signalProcess(keeper.pid, "SIGHUP");
  if (existsSync(holdFileOf(host))) return;
  await stopProcesses(host.dir, NODE_PROCESSES);
}
