import { readFileSync } from "node:fs";
import { cpus, loadavg } from "node:os";

/**
 * Both limits are averages of a minute. The load alone also counts tasks that wait for a disk. The share of the time in
 * which a task waits for a core is already high with two tasks per core.
 */
const STARVED = { loadPerCore: 10, waitingPercent: 80 };

/** Whether far more tasks are runnable than there are cores. `pressure` is the text of /proc/pressure/cpu. Pure. */
export function isStarvedAt(load: number, cores: number, pressure: string): boolean {
  const waitingPercent = Number(/^some .*avg60=(\S+)/.exec(pressure)?.[1]);
  return waitingPercent >= STARVED.waitingPercent && load >= STARVED.loadPerCore * cores;
}

/** Returns {@link isStarvedAt} for this machine. Never throws. */
export function isCpuStarved(): boolean {
  try {
    return isStarvedAt(loadavg()[0]!, cpus().length, readFileSync("/proc/pressure/cpu", "utf8"));
  } catch {
    // A kernel may lack, disable or hide the file. The effects of a load are then reported without their cause.
    return false;
  }
}
