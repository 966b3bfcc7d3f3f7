import { existsSync, mkdirSync, readFileSync, readdirSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ignoringSync, pollUntil, sleep } from "@trireme/base";

/**
 * Returns the mount points of all cgroup hierarchies: one per v1 controller, plus the unified v2 hierarchy. A hybrid
 * machine has both, and each process belongs to a group in each hierarchy.
 */
export function cgroupRoots(mounts = readFileSync("/proc/self/mounts", "utf8")): string[] {
  const roots: string[] = [];
  for (const line of mounts.split("\n")) {
    const [, path, type] = line.split(" ");
    if (path !== undefined && (type === "cgroup" || type === "cgroup2")) roots.push(path);
  }
  return roots;
}

/** Returns the mount point of the hierarchy with the memory controller, if there is one. */
export function memoryRoot(roots = cgroupRoots()): string | undefined {
  return roots.find((root) => existsSync(join(root, "memory.limit_in_bytes"))) ?? unifiedRoot(roots);
}

/** Returns the mount point of cgroup v2, which a hybrid machine has beside the hierarchies of v1. */
export function unifiedRoot(roots = cgroupRoots()): string | undefined {
  return roots.find((root) => existsSync(join(root, "cgroup.controllers")));
}

/**
 * Combined CPU weight of all local clusters, as a multiple of one process's weight. By default a cgroup has the weight of a
 * single process, so a cluster of about thirty processes would miss heartbeats while a compiler runs. A higher weight
 * would let busy pods make the machine unusable.
 */
const WEIGHT_IN_PROCESSES = 8;
const PODS = "pods";
/** CPU weight file and default weight, for cgroup v1 and v2. */
const WEIGHT_FILES: readonly (readonly [file: string, ofOne: number])[] = [
  ["cpu.shares", 1024],
  ["cpu.weight", 100],
];

/**
 * Creates `group` (e.g. `/trireme/local/node1/system`) and its parents in every hierarchy. The top-level group gets the
 * CPU weight of `weight` processes, unless it contains the pods of an installed machine.
 */
export function createCgroup(group: string, roots = cgroupRoots(), weight = WEIGHT_IN_PROCESSES): void {
  createWithParents(group, roots);
  for (const root of roots) {
    const top = join(root, partsOf(group)[0] ?? "");
    if (!existsSync(join(top, PODS))) setWeight(top, weight);
  }
}

/**
 * Creates the cgroup of a machine's pods in `parent`. All pods together get the CPU weight of `system.slice`, which
 * contains the control plane, the agent and sshd.
 */
export function createPodsCgroup(parent: string, roots = cgroupRoots()): void {
  createWithParents(`${parent}/${PODS}`, roots);
  for (const root of partsOf(parent).length > 0 ? roots : []) setWeight(join(root, parent), 1);
}

/** A CPU weight above the default, which is that of `system.slice`. */
export interface ExcessWeight {
  /** The file that contains the weight. */
  readonly path: string;
  readonly value: number;
  readonly normal: number;
}

/** Returns the weight of the parent of the cgroup `pods`, if it is above that of {@link createPodsCgroup}. */
export function excessWeight(pods: string, roots = cgroupRoots()): ExcessWeight | undefined {
  const parent = partsOf(pods).slice(0, -1);
  return (parent.length === 0 ? [] : roots)
    .flatMap((root) => WEIGHT_FILES.map(([file, normal]) => ({ path: join(root, ...parent, file), normal })))
    .filter(({ path }) => existsSync(path))
    .map((one) => ({ ...one, value: Number(readFileSync(one.path, "utf8")) }))
    .find(({ normal, value }) => value > normal);
}

function partsOf(group: string): string[] {
  return group.split("/").filter((name) => name !== "");
}

/** Creates `group` and its parents in these hierarchies. */
export function createWithParents(group: string, roots: readonly string[]): void {
  for (const root of roots) {
    let path = root;
    for (const part of partsOf(group)) {
      const parent = path;
      path = join(path, part);
      if (!existsSync(path)) {
        if (existsSync(join(parent, "cgroup.subtree_control"))) enableControllers(parent);
        mkdirSync(path);
        inheritCpuset(parent, path);
      }
    }
  }
}

/** Moves this process into an existing group. */
export function enterCgroup(group: string, roots = cgroupRoots()): void {
  for (const root of roots) writeFileSync(join(root, group, "cgroup.procs"), String(process.pid));
}

function setWeight(path: string, weight: number): void {
  for (const [file, ofOne] of WEIGHT_FILES) {
    if (existsSync(join(path, file))) writeFileSync(join(path, file), String(ofOne * weight));
  }
}

/** Copies the parent's CPUs and memory nodes. Processes cannot join a cgroup v1 cpuset until both are set. */
function inheritCpuset(parent: string, path: string): void {
  for (const file of ["cpuset.cpus", "cpuset.mems"]) {
    if (!existsSync(join(path, file)) || existsSync(join(path, "cgroup.controllers"))) continue;
    writeFileSync(join(path, file), readFileSync(join(parent, file)));
  }
}

/** Enables a v2 cgroup's controllers for its children. Container limits have no effect otherwise. */
function enableControllers(path: string): void {
  const available = readFileSync(join(path, "cgroup.controllers"), "utf8").trim().split(" ");
  for (const controller of available.filter((name) => name !== "")) {
    try {
      writeFileSync(join(path, "cgroup.subtree_control"), `+${controller}`);
    } catch {
      // Some controllers cannot be enabled, e.g. cpu with real-time processes. The others still work.
    }
  }
}

/** Returns the processes in `group` and its descendants, in all hierarchies. */
export function processesIn(group: string, roots = cgroupRoots()): Set<number> {
  const pids = new Set<number>();
  for (const root of roots) collect(join(root, group), pids);
  pids.delete(0);
  return pids;
}

function collect(path: string, pids: Set<number>): void {
  let entries;
  try {
    entries = readdirSync(path, { withFileTypes: true });
    for (const pid of readFileSync(join(path, "cgroup.procs"), "utf8").split("\n"))
      if (pid !== "") pids.add(Number(pid));
  } catch {
    return; // The cgroup does not exist or has just been removed.
  }
  for (const entry of entries) if (entry.isDirectory()) collect(join(path, entry.name), pids);
}

/** Several rounds may be needed, since processes can fork while the cgroup is being killed. */
const MAX_KILL_ROUNDS = 200;
const KILL_ROUND_MS = 10;

/** Sends a signal once to every process in `group`. Returns the number of processes found. */
export function signalGroup(group: string, signal: NodeJS.Signals, roots = cgroupRoots()): number {
  const pids = processesIn(group, roots);
  for (const pid of pids) signalProcess(pid, signal);
  return pids.size;
}

/** Sends a signal to a process, ignoring the error if it has already exited. */
export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  ignoringSync("ESRCH", () => process.kill(pid, signal));
}

const TERMINATE_POLL_MS = 20;

/**
 * Sends SIGTERM to the processes in `groups`, and waits up to `graceMs` until all but the ignored ones have exited.
 * Returns whether they have. Callers end the remaining ones with {@link killGroup}.
 */
export async function terminateGroups(
  groups: readonly string[],
  graceMs: number,
  isIgnored: (pid: number) => boolean = () => false,
  roots = cgroupRoots(),
): Promise<boolean> {
  for (const group of groups) signalGroup(group, "SIGTERM", roots);
  const hasExited = (group: string): boolean => [...processesIn(group, roots)].every(isIgnored);
  return (
    (await pollUntil(() => groups.every(hasExited), { intervalMs: TERMINATE_POLL_MS, timeoutMs: graceMs })) ?? false
  );
}

/** Kills processes in `group` until it is empty. Returns the pids of any that remain after two seconds. */
export async function killGroup(group: string, roots = cgroupRoots()): Promise<readonly number[]> {
  for (let round = 0; round < MAX_KILL_ROUNDS; round++) {
    if (signalGroup(group, "SIGKILL", roots) === 0) return [];
    // In cgroup v1, a frozen process ends only once it is thawed.
    thawGroup(group, roots);
    await sleep(KILL_ROUND_MS);
  }
  return [...processesIn(group, roots)];
}

/** Thaws `group` and its descendants, down to the cgroups of pods. The runtime manages those of containers. */
export function thawGroup(group: string, roots = cgroupRoots()): void {
  for (const root of roots) {
    thaw(join(root, group), "freezer.state", "THAWED");
    thaw(join(root, group), "cgroup.freeze", "0");
  }
}

function thaw(path: string, file: string, value: string): void {
  try {
    writeFileSync(join(path, file), value, { flag: "r+" });
    if (/\/pods\/(?:[^/]+\/)?pod[^/]+$/.test(path)) return;
    for (const entry of readdirSync(path, { withFileTypes: true }))
      if (entry.isDirectory()) thaw(join(path, entry.name), file, value);
  } catch (thrown) {
    // The hierarchy has no freezer, or the cgroup has been removed.
    if (!["ENOENT", "ENODEV"].includes((thrown as NodeJS.ErrnoException).code ?? "")) throw thrown;
  }
}

/** Removes `group` and its descendants from every hierarchy, except groups that still contain processes. */
export function removeCgroup(group: string, roots = cgroupRoots()): void {
  for (const root of roots) removeTree(join(root, group));
}

/** Removes `group` unless it contains processes or other groups. */
export function removeEmptyCgroup(group: string, roots = cgroupRoots()): void {
  for (const root of roots) removeOne(join(root, group));
}

function removeTree(path: string): void {
  if (!existsSync(path)) return;
  for (const entry of readdirSync(path, { withFileTypes: true }))
    if (entry.isDirectory()) removeTree(join(path, entry.name));
  removeOne(path);
}

function removeOne(path: string): void {
  ignoringSync(["EBUSY", "ENOTEMPTY", "ENOENT"], () => rmdirSync(path));
}
