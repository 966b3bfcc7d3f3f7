/**
 * Global setup for suites that run beside a cluster: raises the tests' CPU weight. Otherwise all their processes share
 * a ninth of a saturated machine, and clients time out although the servers respond.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { containerObstacle } from "@trireme/cli";
import { cgroupRoots, createCgroup, enterCgroup, removeEmptyCgroup } from "@trireme/machine";

const GROUP = "/trireme-tests";
/** Half the clusters' weight. With an equal weight, a dozen kubectl processes delay the servers' lease renewals. */
const WEIGHT_IN_PROCESSES = 4;

/** Moves this process, and thus its later children, into the tests' cgroup. Returns a function that moves it back. */
export function setup(): () => void {
  // Without cgroups, no cluster has a higher weight either.
  if (containerObstacle() !== undefined) return () => undefined;
  const legacy = cgroupRoots().filter((root) => existsSync(join(root, "cpu.shares")));
  const roots = legacy.length > 0 ? legacy : cgroupRoots();
  // Each line is `id:controllers:path`. The controller list is empty for cgroup v2. See cgroups(7).
  const line = legacy.length > 0 ? /^\d+:[^:]*\bcpu\b[^:]*:(.*)$/m : /^0::(.*)$/m;
  const path = line.exec(readFileSync("/proc/self/cgroup", "utf8"))![1]!;
  // Each project of a suite calls this.
  if (path.endsWith(GROUP)) return () => undefined;
  // A container without a cgroup namespace has its own group mounted as the root.
  const previous = roots.every((root) => existsSync(join(root, path))) ? path : "/";
  createCgroup(GROUP, roots, WEIGHT_IN_PROCESSES);
  enterCgroup(GROUP, roots);
  return () => {
    enterCgroup(previous, roots);
    removeEmptyCgroup(GROUP, roots);
  };
}
