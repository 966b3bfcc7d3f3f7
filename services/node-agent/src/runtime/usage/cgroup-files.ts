import { readFileSync } from "node:fs";

/** A cgroup v1 controller. */
export type Controller = "cpu" | "cpuacct" | "memory" | "blkio";

/** Mount points of the cgroup controllers. In cgroup v2 they share a single mount. */
export interface CgroupRoots {
  readonly version: 1 | 2;
  of(controller: Controller): string | undefined;
}

/** Total CPU time and current working set of a cgroup. */
export interface Counters {
  readonly cpuMicros: number;
  readonly memoryBytes: number;
}

/** Finds the cgroup mounts in /proc/mounts. Returns undefined if the CPU or memory controller is missing. */
export function findCgroupRoots(mounts: string): CgroupRoots | undefined {
  let unified: string | undefined;
  const of = new Map<string, string>();
  for (const line of mounts.split("\n")) {
    const [, path, type, options = ""] = line.split(" ");
    if (path === undefined) continue;
    if (type === "cgroup2") unified ??= path;
    if (type === "cgroup") for (const option of options.split(",")) if (!of.has(option)) of.set(option, path);
  }
  if (of.has("cpuacct") && of.has("memory")) return { version: 1, of: (controller) => of.get(controller) };
  return unified === undefined ? undefined : { version: 2, of: () => unified };
}

/** Returns the value of `name` in a file of `name value` lines, or 0. */
function valueOf(text: string, name: string): number {
  for (const line of text.split("\n")) if (line.startsWith(`${name} `)) return Number(line.slice(name.length + 1));
  return 0;
}

/** Returns the working set as kubelet defines it: usage without inactive page cache. */
export function workingSet(usage: number, stat: string, version: 1 | 2): number {
  const inactive = valueOf(stat, version === 1 ? "total_inactive_file" : "inactive_file");
  return Math.max(0, usage - inactive);
}

/**
 * Reads a cgroup's counters, or returns undefined if it does not exist. Synchronous, because reading cgroupfs is
 * cheaper than dispatching to the thread pool.
 */
export function readCounters(roots: CgroupRoots, group: string): Counters | undefined {
  const { version } = roots;
  const read = (controller: Controller, file: string): string =>
    readFileSync(`${roots.of(controller)}${group}/${file}`, "utf8");
  try {
    const cpuMicros =
      version === 1
        ? Number(read("cpuacct", "cpuacct.usage")) / 1000
        : valueOf(read("cpuacct", "cpu.stat"), "usage_usec");
    const usage = Number(read("memory", version === 1 ? "memory.usage_in_bytes" : "memory.current"));
    return { cpuMicros, memoryBytes: workingSet(usage, read("memory", "memory.stat"), version) };
  } catch {
    // The container exited after it was listed.
    return undefined;
  }
}

/** USER_HZ, the unit of the CPU times in /proc/stat. */
const TICKS_PER_SECOND = 100;

/** Parses the machine's counters from the contents of /proc/stat and /proc/meminfo. */
export function machineCounters(stat: string, meminfo: string): Counters {
  const [user = 0, nice = 0, system = 0, , , irq = 0, softirq = 0] = (/^cpu +(.*)$/m.exec(stat)?.[1] ?? "")
    .split(" ")
    .map(Number);
  const kilobytes = (name: string): number => Number(new RegExp(`^${name}: +(\\d+) kB$`, "m").exec(meminfo)?.[1] ?? 0);
  const ticks = user + nice + system + irq + softirq;
  const used = kilobytes("MemTotal") - kilobytes("MemFree") - kilobytes("Inactive\\(file\\)");
  return { cpuMicros: (ticks * 1e6) / TICKS_PER_SECOND, memoryBytes: Math.max(0, used * 1024) };
}
