// CPU time of cgroups and processes.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { cgroupRoots } from "@trireme/machine";

/** The unit of times in /proc (USER_HZ). */
const TICKS_PER_SECOND = 100;

/** Returns the CPU time of a cgroup, including processes that have exited. */
export function cgroupCpuSeconds(cgroup: string): number {
  for (const root of cgroupRoots()) {
    const read = (file: string): string =>
      existsSync(join(root, cgroup, file)) ? readFileSync(join(root, cgroup, file), "utf8") : "";
    const seconds = Number(read("cpuacct.usage")) / 1e9 || Number(/usage_usec (\d+)/.exec(read("cpu.stat"))?.[1]) / 1e6;
    if (seconds > 0) return seconds;
  }
  throw new Error(`no CPU accounting for the cgroup ${cgroup}`);
}

/** Returns the CPU time of processes and of their children that have exited. */
export function processCpuSeconds(pids: readonly number[]): number {
  // utime, stime, cutime and cstime: see proc_pid_stat(5).
  const ticks = pids.flatMap((pid) =>
    readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]!.split(" ").slice(11, 15),
  );
  return ticks.reduce((sum, field) => sum + Number(field), 0) / TICKS_PER_SECOND;
}
