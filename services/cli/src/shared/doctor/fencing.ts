import { readFileSync, statSync } from "node:fs";
import { uptime } from "node:os";
import { type CheckResult, fail } from "./result.ts";

/** Returns how many pods the agent's watchdog keeps killed. Its file lists their cgroups, and has the deadline as mtime. */
export function countFencedPods(dir: string): number {
  const file = `${dir}/fence`;
  const stats = statSync(file, { throwIfNoEntry: false });
  if (stats === undefined || stats.mtimeMs > uptime() * 1000) return 0;
  return new Set(readFileSync(file, "utf8").match(/[^/\n]+$/gm)).size;
}

export function checkFencing(pods = 0): CheckResult[] {
  if (pods === 0) return [];
  const message = `the node has lost the control plane, and has killed the pods that request fencing: ${pods}`;
  return [
    fail("fencing", message, "restore the connection to the servers; the pods then restart unless they have moved"),
  ];
}
