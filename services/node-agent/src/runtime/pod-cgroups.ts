import { existsSync, mkdirSync, readFileSync, readdirSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import { ignoringSync } from "@trireme/base";
import { type Budget, type Tenancy, formatBudget, isComposeService, workAccount } from "@trireme/contracts";
import { inCgroups } from "@trireme/machine";
import { type CgroupRoots, findCgroupRoots, readCounters } from "./usage/cgroup-files.ts";
import { findContainer } from "../model/containers.ts";
import {
  type LinuxLimits,
  MAX_SHARES,
  SHARES_PER_CPU,
  limitsIn,
  limitsOf,
  memoryLimitOf,
  overheadOf,
} from "../model/limits.ts";

const PREFIX = "pod";
/** Memory for the sandbox and for the runtime while it starts a container, in addition to the containers' limits. */
const SANDBOX_BYTES = 16 * 1024 * 1024;
/** The file with the memory limit in cgroup v1 and v2. */
const MEMORY_LIMITS = ["memory.limit_in_bytes", "memory.max"];
/** Matches the cgroup of a {@link Tenancy.account}, and captures its project. */
const ACCOUNT = /^(?:project|work)-(.+)/;
/** The cgroup of the programs that the agent runs for a project, beside the pods of its verifications. */
const PROGRAMS = "programs";
/** The copiers and restic of a small backup need up to this much, whatever the budget of their project is. */
const MIN_WORK_BYTES = 512 * 1024 * 1024;

/** Locates the cgroups of pods. That of a container lies beneath, and is named after its ID. */
export type CgroupPaths = Pick<PodCgroups, "pathOf">;

/** Returns the memory limit of a pod's cgroup in bytes, or undefined if it has none. */
export function podMemoryLimit(pod: Pod): number | undefined {
  const containers = memoryLimitOf(pod);
  return containers === undefined ? undefined : containers + SANDBOX_BYTES;
}

/**
 * Manages a cgroup per pod, which enforces its PID and memory limits and CPU shares. The runtime creates container
 * cgroups beneath it. The pods of a tenant lie in the cgroup of their account, which enforces its budget. A pod stays
 * where it was created, so the directories are the only record. I/O is synchronous, since cgroupfs is in memory.
 */
export class PodCgroups {
  private readonly parent: string;
  private readonly pidsLimit: () => number;
  private readonly roots: readonly Root[];
  private readonly counters: CgroupRoots | undefined;
  private readonly budgetOf: (project: string) => Budget | undefined;
  /** The accounts of tenants' pods, by UID. */
  private readonly accounts = new Map<string, string>();
  /** The accounts of the running jobs. */
  private readonly jobs: string[] = [];

  /** `pidsLimit` returns the maximum number of processes per pod, or -1 for no limit. */
  constructor(
    parent: string,
    pidsLimit: () => number,
    mounts = readFileSync("/proc/self/mounts", "utf8"),
    budgetOf: PodCgroups["budgetOf"] = () => undefined,
  ) {
    this.budgetOf = budgetOf;
    this.parent = parent;
    this.pidsLimit = pidsLimit;
    this.roots = rootsOf(mounts);
    this.counters = findCgroupRoots(mounts);
    for (const account of this.childrenOf(parent).filter((name) => ACCOUNT.test(name))) {
      for (const uid of this.uidsIn(`${parent}/${account}`)) this.accounts.set(uid, account);
    }
  }

  pathOf(uid: string): string {
    return join(this.parent, this.accounts.get(uid) ?? "", PREFIX + uid);
  }

  /** Creates or updates the cgroup of a pod. A new one is created in `account`. */
  ensure(pod: Pod, account?: string): void {
    const { uid = "" } = pod.metadata;
    if (account !== undefined && !this.uids().includes(uid)) this.accounts.set(uid, account);
    const group = this.pathOf(uid);
    const memory = podMemoryLimit(pod);
    this.create(group, ["pids", "cpu", ...(memory === undefined && !this.accounts.has(uid) ? [] : ["memory"])]);
    // Files in a tmpfs outlive the container that wrote them, and then count only here.
    if (memory !== undefined) for (const file of MEMORY_LIMITS) this.write(group, file, String(memory));
    this.write(group, "pids.max", this.limitText());
    this.setShares(group, sharesOf(pod));
    this.settle(this.accounts.get(uid));
  }

  /** Sets the CPU shares of a pod that an earlier agent has started, and in a compose service those of its containers. */
  updateShares(pod: Pod, containers: readonly { readonly id: string; readonly name: string }[]): void {
    const { uid = "" } = pod.metadata;
    const group = this.pathOf(uid);
    for (const { id, name } of isComposeService(pod) ? containers : []) {
      const { cpuShares } = limitsIn(pod, findContainer(pod, name) ?? {});
      // The runtime may remove the cgroup of a container at any time.
      ignoringSync(["ENOENT", "ENODEV"], () => this.setShares(join(group, id), Number(cpuShares)));
    }
    this.setShares(group, sharesOf(pod));
    this.settle(this.accounts.get(uid));
  }

  /** Runs a job whose programs count in the work account of a tenant. Those of other projects count for the agent. */
  async runFor<T>(tenancy: Tenancy | undefined, job: () => Promise<T>): Promise<T> {
    if (tenancy === undefined) return job();
    const account = workAccount(tenancy.project);
    const group = join(this.parent, account, PROGRAMS);
    this.jobs.push(account);
    try {
      const directories = this.create(group, ["pids", "cpu", "memory"]);
      this.setShares(group, SHARES_PER_CPU);
      this.settle(account);
      return await inCgroups(directories, job);
    } finally {
      this.jobs.splice(this.jobs.indexOf(account), 1);
      this.settle(account);
    }
  }

  /** Applies the current budgets. Returns the accounts whose limits the kernel has rejected for now. */
  updateBudgets(): string[] {
    return this.childrenOf(this.parent).filter((name) => ACCOUNT.test(name) && !this.settle(name));
  }

  /** Lowers a container's CPU limit to that of its account. Only cgroup v1 rejects a higher one. */
  withinBudget(uid: string, limits: LinuxLimits): LinuxLimits {
    const account = this.accounts.get(uid);
    const quota = BigInt((account && this.read(join(this.parent, account), "cpu.cfs_quota_us")) ?? -1);
    return quota > 0n && limits.cpuQuota > quota ? { ...limits, cpuQuota: quota } : limits;
  }

  /** Returns the message for a container that was killed for memory, if the account of its pod has run out. */
  budgetMessage(uid: string): string | undefined {
    const account = this.accounts.get(uid);
    const { memory } = account === undefined ? {} : this.limitsOf(account);
    if (memory === undefined) return undefined;
    const group = join(this.parent, account!);
    const hits =
      this.read(group, "memory.failcnt") ?? /^oom (\d+)/m.exec(this.read(group, "memory.events.local") ?? "")?.[1];
    if (Number(hits) === 0) return undefined;
    const budget = `its memory budget of ${formatBudget("memory", memory)}`;
    const project = ACCOUNT.exec(account!)![1];
    return `project ${project} has reached ${budget} on this node; see \`tri user budget -p ${project}\``;
  }

  /** Raises the memory limit of a pod to the one that {@link ensure} sets, but never lowers it. */
  raiseMemory(pod: Pod): void {
    const group = this.pathOf(pod.metadata.uid ?? "");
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
    const { counters } = this;
    return (counters && readCounters(counters, join(this.pathOf(uid), containerId ?? ""))?.memoryBytes) ?? 0;
  }

  /** Limits the memory of all pods together. At the limit, the kernel kills a container and no other process. */
  limitMemory(bytes: number): void {
    this.create(this.parent, ["memory"]);
    for (const file of MEMORY_LIMITS) this.write(this.parent, file, String(bytes));
  }

  /** Applies the current process limit to all pods. */
  updateLimits(): void {
    for (const uid of this.uids()) this.write(this.pathOf(uid), "pids.max", this.limitText());
  }

  /** UIDs of all pods that have a cgroup. */
  uids(): string[] {
    return [...this.uidsIn(this.parent), ...this.accounts.keys()];
  }

  /** Returns a pod's directories in the hierarchies that contain all of its processes. */
  directoriesOf(uid: string): string[] {
    const roots = this.roots.filter(({ controllers }) => controllers?.includes("pids") ?? true);
    return roots.map(({ path }) => join(path, this.pathOf(uid)));
  }

  /** Returns the number of processes and threads in a pod. */
  processesOf(uid: string): number {
    return Number(this.read(this.pathOf(uid), "pids.current") ?? 0);
  }

  /** Removes a pod's cgroup. Its containers must already be gone. */
  remove(uid: string): void {
    const account = this.accounts.get(uid);
    this.removeGroup(this.pathOf(uid));
    this.accounts.delete(uid);
    this.settle(account);
  }

  /** Removes an unused account, or sets its limits. Returns false if the kernel rejects one for now. */
  private settle(account: string | undefined): boolean {
    if (account === undefined) return true;
    const group = join(this.parent, account);
    if (!this.jobs.includes(account)) {
      const hasPods = [...this.accounts.values()].includes(account);
      this.removeGroup(hasPods ? join(group, PROGRAMS) : group);
      if (!hasPods) return true;
    }
    // An account competes for the CPU as its members would without it. Any tenant can add containers with Docker's
    // shares, so it weighs no more than one container that reserves the whole budget.
    const { cpu = Infinity } = this.limitsOf(account);
    const most = Math.min(MAX_SHARES, Math.floor(SHARES_PER_CPU * (1 + cpu / 1000)));
    const members = this.childrenOf(group).filter((name) => name.startsWith(PREFIX) || name === PROGRAMS);
    for (const [file, min, max] of [
      ["cpu.shares", 2, most],
      ["cpu.weight", 1, weightOf(most)],
    ] as const) {
      const sum = members.reduce((total, name) => total + Number(this.read(join(group, name), file) ?? 0), 0);
      this.write(group, file, String(Math.min(max, Math.max(min, sum))));
    }
    // Cgroup v1 rejects a memory limit below the usage, and a CPU limit below that of a container.
    const written = Object.entries(budgetFiles(this.limitsOf(account))).map(([file, text]) =>
      ignoringSync(["EBUSY", "EINVAL"], () => {
        this.write(group, file, text);
        return true;
      }),
    );
    return written.every(Boolean);
  }

  private limitsOf(account: string): Budget {
    const project = ACCOUNT.exec(account)![1]!;
    const budget = this.budgetOf(project) ?? {};
    if (account !== workAccount(project) || budget.memory === undefined) return budget;
    return { ...budget, memory: Math.max(budget.memory, MIN_WORK_BYTES) };
  }

  /** Creates a cgroup in the hierarchies of these controllers, and returns its directories. */
  private create(group: string, needed: readonly string[]): string[] {
    const roots = this.roots.filter(({ controllers }) => controllers?.some((name) => needed.includes(name)) ?? true);
    for (const { path } of roots) createGroup(path, group);
    return roots.map(({ path }) => join(path, group));
  }

  private removeGroup(group: string): void {
    for (const { path } of this.roots) removeGroup(join(path, group));
  }

  private childrenOf(group: string): string[] {
    return [...new Set(this.roots.flatMap(({ path }) => entriesOf(join(path, group))))];
  }

  private uidsIn(group: string): string[] {
    return this.childrenOf(group).flatMap((name) => (name.startsWith(PREFIX) ? name.slice(PREFIX.length) : []));
  }

  private setShares(group: string, shares: number): void {
    this.write(group, "cpu.shares", String(shares));
    this.write(group, "cpu.weight", String(weightOf(shares)));
  }

  /** Reads a file in the first hierarchy that has it. */
  private read(group: string, file: string): string | undefined {
    const found = this.roots.map(({ path }) => join(path, group, file)).find((one) => existsSync(one));
    return found && readFileSync(found, "utf8");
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

/** Returns the files that enforce a budget in cgroup v1 and v2. Swap would extend the memory. */
function budgetFiles({ cpu = 0, memory }: Budget): Record<string, string> {
  const { cpuPeriod, cpuQuota } = limitsOf({ resources: { limits: { cpu: `${cpu}m` } } });
  return {
    "memory.limit_in_bytes": String(memory ?? -1),
    "memory.max": String(memory ?? "max"),
    ...(memory !== undefined && { "memory.swappiness": "0" }),
    "memory.swap.max": memory === undefined ? "max" : "0",
    "cpu.cfs_quota_us": String(cpuQuota || -1),
    "cpu.max": cpuQuota === 0n ? "max" : `${cpuQuota} ${cpuPeriod}`,
  };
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
  const shares = (container: Pod["spec"]["containers"][number]): number => Number(limitsIn(pod, container).cpuShares);
  const inits = spec.initContainers ?? [];
  const concurrent = [...spec.containers, ...inits.filter((one) => one.restartPolicy === "Always")].map(shares);
  const largest = Math.max(
    concurrent.reduce((sum, one) => sum + one, 0),
    ...inits.map(shares),
  );
  return largest + Number(overheadOf(pod)?.cpuShares ?? 0);
}

/** Converts cgroup v1 CPU shares to a cgroup v2 weight (1 to 10000). The default of 1024 becomes the default of 100. */
function weightOf(shares: number): number {
  return Math.min(10_000, Math.ceil((100 * shares) / SHARES_PER_CPU));
}
