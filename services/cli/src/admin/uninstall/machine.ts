import { existsSync, readdirSync, rmSync } from "node:fs";
import { basename } from "node:path";
import { TriremeError, pollUntil } from "@trireme/base";
import {
  commandOf,
  isAlive,
  killGroup,
  processIdOf,
  removeCgroup,
  removeEmptyCgroup,
  removeKubeletDir,
  runtimeCgroupOf,
  signalProcess,
  stopProcesses,
  terminateGroups,
  unmountBelow,
  unmountLogs,
} from "@trireme/machine";
import { runProgram, tryProgram } from "@trireme/system";
import { isSandbox, removeCniResults, removeDeadShimSockets } from "../../lab/local/runtime-leftovers.ts";
import { NEEDRESTART_FILE, SYSTEMD_RUNNING, UNITS_DIR } from "../machine/install.ts";
import { CONFIG_DIR } from "../../shared/service-settings.ts";

/** The data directory of a server or node, and the parent cgroup of its pods. */
export interface Installation {
  readonly dir: string;
  readonly cgroup: string;
}

/** Time for containers to exit after SIGTERM, as with `docker stop`. */
const GRACE_MS = 10_000;
/** Time for killed processes to exit, which includes writing their dirty pages. */
const EXIT_MS = 60_000;
const POLL_MS = 50;

const UNITS = ["trireme-backup.timer", "trireme-backup.service", "trireme-agent.service", "trireme-server.service"];
/** The supervisor comes first, so that nothing is restarted, and the store after its clients. */
const PROCESSES = [
  "supervisor",
  "monitor",
  "agent",
  "dns",
  "ingress",
  "relay",
  "udp-relay",
  "control",
  "store",
  "nats",
];

/** Stops and disables the units. Returns their cgroups, in which a node's processes keep running. */
export async function stopUnits(): Promise<string[]> {
  const units = UNITS.filter((unit) => existsSync(`${UNITS_DIR}/${unit}`));
  if (units.length === 0) return [];
  await runProgram(["systemctl", "disable", ...units]);
  if (!existsSync(SYSTEMD_RUNNING)) return [];
  const groups = await runProgram(["systemctl", "show", "--property=ControlGroup", "--value", ...units]);
  await runProgram(["systemctl", "stop", ...units]);
  return groups.split("\n").filter((group) => group.endsWith(".service"));
}

/** Removes the stopped units, the processes that remain in their cgroups, and their settings. */
export async function removeUnits(groups: readonly string[]): Promise<void> {
  for (const group of groups) await destroyCgroup(group);
  const paths = UNITS.flatMap((unit) => [`${UNITS_DIR}/${unit}`, `${UNITS_DIR}/${unit}.d`]).filter(existsSync);
  for (const path of [...paths, CONFIG_DIR, NEEDRESTART_FILE, "/var/lib/systemd/timers/stamp-trireme-backup.timer"]) {
    rmSync(path, { recursive: true, force: true });
  }
  if (paths.length === 0 || !existsSync(SYSTEMD_RUNNING)) return;
  await runProgram(["systemctl", "daemon-reload"]);
  await runProgram(["systemctl", "reset-failed", "trireme-*"]);
}

/** Ends the processes and containers of a machine, and removes its cgroups and mounts. Its data stays. */
export async function stopMachine({ dir, cgroup }: Installation): Promise<void> {
  await stopProcesses(dir, PROCESSES);
  const pods = `${cgroup}/pods`;
  await terminateGroups([pods], GRACE_MS, isSandbox);
  await stopProcesses(dir, ["containerd"]);
  await destroyCgroup(pods);
  const helpers = helpersOf(dir).flatMap((pid) => processIdOf(pid) ?? []);
  for (const { pid } of helpers) signalProcess(pid, "SIGKILL");
  if (!(await pollUntil(() => !helpers.some(isAlive), { intervalMs: POLL_MS, timeoutMs: EXIT_MS })))
    throw notExited(helpers.filter(isAlive).map(({ pid }) => pid));
  await destroyCgroup(runtimeCgroupOf(cgroup));
  removeEmptyCgroup(cgroup);
  await removeDeadShimSockets(dir);
  await removeCniResults(dir);
  await unmountLogs(dir);
  await removeKubeletDir(dir);
  // Other mounts in the data directory are the user's, such as a disk for volumes.
  for (const folder of ["containerd/state", "containerd/root/tmpmounts", "volumes"])
    await unmountBelow(`${dir}/${folder}`);
  // This fails if containerd has not run since the boot. A mount that remains makes `rm` fail.
  await tryProgram(["umount", "--lazy", `${dir}/containerd/state`]);
  for (const folder of ["containerd/state", "run"])
    await runProgram(["rm", "-rf", "--one-file-system", `${dir}/${folder}`]);
}

async function destroyCgroup(group: string): Promise<void> {
  const deadline = performance.now() + EXIT_MS;
  for (let left = await killGroup(group); left.length > 0; left = await killGroup(group)) {
    if (performance.now() > deadline) throw notExited(left);
  }
  removeCgroup(group);
}

/** Returns the shims and haproxy workers of a data directory. They outlive their parents and have no pid files. */
function helpersOf(dir: string): number[] {
  const pids = readdirSync("/proc").map(Number).filter(Number.isInteger);
  return pids.filter((pid) => {
    const [program = "", ...args] = commandOf(pid);
    return /^(?:containerd-shim|haproxy$)/.test(basename(program)) && args.some((arg) => arg.startsWith(`${dir}/`));
  });
}

function notExited(pids: readonly number[]): TriremeError {
  return new TriremeError("Timeout", `processes ${pids.join(", ")} do not exit; reboot, and run this command again`);
}
