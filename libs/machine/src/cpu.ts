import { readFileSync } from "node:fs";
import { cpus, loadavg } from "node:os";
import { ignoringSync } from "@trireme/base";

/**
 * Both limits are averages of a minute. The load alone also counts tasks that wait for a disk. The share of the time in
 * which a task waits for a core is already high with two tasks per core.
 */
const STARVED = { loadPerCore: 10, waitingPercent: 80 };

/** Whether far more tasks are runnable than this machine has cores. False on a kernel without pressure information. */
export function isCpuStarved(): boolean {
  const pressure = ignoringSync(["ENOENT", "ENOTSUP"], () => readFileSync("/proc/pressure/cpu", "utf8")) ?? "";
  const waitingPercent = Number(/^some .*avg60=(\S+)/.exec(pressure)?.[1]);
  return waitingPercent >= STARVED.waitingPercent && loadavg()[0]! >= STARVED.loadPerCore * cpus().length;
}
