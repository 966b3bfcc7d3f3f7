import { existsSync, mkdirSync, readFileSync, readdirSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import { ignoringSync } from "@trireme/base";
import { type CgroupRoots, findCgroupRoots, readCounters } from "./usage/cgroup-files.ts";
import { limitsOf, memoryLimitOf, overheadOf } from "../model/limits.ts";

const PREFIX = "pod";
/** Memory for the sandbox and for the runtime while it starts a container, in addition to the containers' limits. */
const SANDBOX_BYTES = 16 * 1024 * 1024;
/** The file with the memory limit in cgroup v1 and v2. */
const MEMORY_LIMITS = ["memory.limit_in_bytes", "memory.max"];

/** Returns the path of a pod's cgroup. */
export function podCgroup(parent: string, uid: string): string {
  return `${parent}/${PREFIX}${uid}`;
}

/** Returns the memory limit of a pod's cgroup in bytes, or undefined if it has none. */
export function podMemoryLimit(pod: Pod): number | undefined {
  const containers = memoryLimitOf(pod);
  return containers === undefined ? undefined : containers + SANDBOX_BYTES;
}

export function containerCgroup(parent: string, uid: string, id: string): string {
  return `${podCgroup(parent, uid)}/${id}`;
}

/**
 * Manages a cgroup per pod, which enforces its PID and memory limits and CPU shares. The runtime creates container
 * cgroups beneath it. I/O is synchronous, since cgroupfs is in memory.
 */
export class PodCgroups {
  private readonly parent: string;
  private readonly pidsLimit: () => number;
  private readonly roots: readonly Root[];
  private readonly counters: CgroupRoots | undefined;

  /** `pidsLimit` returns the maximum number of processes per pod, or -1 for no limit. */
  constructor(parent: string, pidsLimit: () => number, mounts = readFileSync("/proc/self/mounts", "utf8")) {
    this.parent = parent;
    this.pidsLimit = pidsLimit;
    this.roots = rootsOf(mounts);
    this.counters = findCgroupRoots(mounts);
  }

  /** Creates or updates the cgroup of a pod. */
  ensure(pod: Pod): void {
    const group = podCgroup(this.parent, pod.metadata.uid ?? "");
    const memory = podMemoryLimit(pod);
    const needed = ["pids", "cpu", ...(memory === undefined ? [] : ["memory"])];
    for (const { path, controllers } of this.roots) {
      if (controllers?.some((name) => needed.includes(name)) ?? true) createGroup(path, group);
    }
    // Files in a tmpfs outlive the container that wrote them, and then count only here.
    if (memory !== undefined) for (const file of MEMORY_LIMITS) this.write(group, file, String(memory));
    const shares = sharesOf(pod);
    this.write(group, "pids.max", this.limitText());
    this.write(group, "cpu.shares", String(shares));
    this.write(group, "cpu.weight", String(weightOf(shares)));
  }

  /** Raises the memory limit of a pod to the one that {@link ensure} sets, but never lowers it. */
  raiseMemory(pod: Pod): void {
    const group = podCgroup(this.parent, pod.metadata.uid ?? "");
    const bytes = podMemoryLimit(pod) ?? Infinity;
    for (const name of MEMORY_LIMITS) {
      const file = this.roots.map(({ path }) => join(path, group, name)).find((one) => existsSync(one));
      const unlimited = name === "memory.max" ? "max" : "-1";
      // "max" is parsed as NaN, and so is never raised.
      const isLower = file !== undefined && Number(readFileSync(file, "utf8")) < bytes;
      if (isLower) writeFileSync(file, bytes === Infinity ? unlimited : String(bytes));
    }
  }

  /** Returns the working set of a pod or of one of its containers in bytes, or 0 if it has no cgroup. */
  workingSetOf(uid: string, containerId?: string): number {
    const { counters, parent } = this;
    const group = containerId === undefined ? podCgroup(parent, uid) : containerCgroup(parent, uid, containerId);
    return (counters && readCounters(counters, group)?.memoryBytes) ?? 0;
  }

  /** Limits the memory of all pods together. At the limit, the kernel kills a container and no other process. */
  limitMemory(bytes: number): void {
    for (const { path, controllers } of this.roots) {
      if (controllers?.includes("memory") ?? true) createGroup(path, this.parent);
    }
    for (const file of MEMORY_LIMITS) this.write(this.parent, file, String(bytes));
  }

  /** Applies the current process limit to all pods. */
  updateLimits(): void {
    for (const uid of this.uids()) this.write(podCgroup(this.parent, uid), "pids.max", this.limitText());
  }

  /** UIDs of all pods that have a cgroup. */
  uids(): string[] {
    const names = this.roots.flatMap(({ path }) => entriesOf(join(path, this.parent)));
    return [...new Set(names.filter((name) => name.startsWith(PREFIX)))].map((name) => name.slice(PREFIX.length));
  }

  /** Returns a pod's directories in the hierarchies that contain all of its processes. */
  directoriesOf(uid: string): string[] {
    const roots = this.roots.filter(({ controllers }) => controllers?.includes("pids") ?? true);
    return roots.map(({ path }) => join(path, podCgroup(this.parent, uid)));
  }

  /** Returns the number of processes and threads in a pod. */
  processesOf(uid: string): number {
    const files = this.roots.map(({ path }) => join(path, podCgroup(this.parent, uid), "pids.current"));
    const file = files.find((one) => existsSync(one));
    return file === undefined ? 0 : Number(readFileSync(file, "utf8"));
  }

  /** Removes a pod's cgroup. Its containers must already be gone. */
  remove(uid: string): void {
    for (const { path } of this.roots) removeGroup(join(path, podCgroup(this.parent, uid)));
  }

  private limitText(): string {
    const limit = this.pidsLimit();
    return limit === -1 ? "max" : String(limit);
  }

  /** Writes a file in the hierarchies that have it. Some files exist only in one cgroup version. */
  private write(group: string, file: string, text: string): void {
    for (const { path } of this.roots) {
      const target = join(path, group, file);
      if (existsSync(target)) writeFileSync(target, text);
    }
  }
}

interface Root {
  readonly path: string;
  /** Undefined for cgroup v2, which has a unified hierarchy. */
  readonly controllers: readonly string[] | undefined;
}

function rootsOf(mounts: string): Root[] {
  return mounts.split("\n").flatMap((line): Root[] => {
    const [, path, type, options = ""] = line.split(" ");
    if (path === undefined) return [];
    if (type === "cgroup2") return [{ path, controllers: undefined }];
    return type === "cgroup" ? [{ path, controllers: options.split(",") }] : [];
  });
}

/** Creates a cgroup and its parents. In cgroup v2, each parent must enable controllers for its children. */
function createGroup(root: string, group: string): void {
  let path = root;
  for (const part of group.split("/").filter((name) => name !== "")) {
    const control = join(path, "cgroup.subtree_control");
    if (existsSync(control)) enableControllers(path, control);
    path = join(path, part);
    mkdirSync(path, { recursive: true });
  }
}

function enableControllers(path: string, control: string): void {
  const enabled = readFileSync(control, "utf8").split(/\s+/);
  const available = readFileSync(join(path, "cgroup.controllers"), "utf8").split(/\s+/);
  for (const name of available.filter((one) => one !== "" && !enabled.includes(one))) {
    // EBUSY: the group has processes. EINVAL: there are real-time processes.
    ignoringSync(["EBUSY", "EINVAL"], () => writeFileSync(control, `+${name}`));
  }
}

function entriesOf(path: string): string[] {
  return existsSync(path) ? readdirSync(path) : [];
}

function removeGroup(path: string): void {
  // The runtime leaves the cgroups of containers whose shim was killed.
  const entries = ignoringSync("ENOENT", () => readdirSync(path, { withFileTypes: true })) ?? [];
  for (const entry of entries) if (entry.isDirectory()) removeGroup(join(path, entry.name));
  // A cgroup that still has processes is removed the next time the agent starts.
  ignoringSync(["ENOENT", "EBUSY", "ENOTEMPTY"], () => rmdirSync(path));
}

/** Returns a pod's CPU shares: max(sum of containers and sidecars, largest init container), plus pod overhead. */
function sharesOf(pod: Pod): number {
  const { spec } = pod;
  const shares = (container: Pod["spec"]["containers"][number]): number => Number(limitsOf(container).cpuShares);
  const inits = spec.initContainers ?? [];
  const concurrent = [...spec.containers, ...inits.filter((one) => one.restartPolicy === "Always")].map(shares);
  const largest = Math.max(
    concurrent.reduce((sum, one) => sum + one, 0),
    ...inits.map(shares),
  );
  return largest + Number(overheadOf(pod)?.cpuShares ?? 0);
}

/** Converts cgroup v1 CPU shares (2 to 262144) to a cgroup v2 weight (1 to 10000), as runc does. */
function weightOf(shares: number): number {
  return Math.min(10_000, Math.floor(1 + ((shares - 2) * 9999) / 262_142));
}
