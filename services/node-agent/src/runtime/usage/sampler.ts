import { readFileSync } from "node:fs";
import { statfs } from "node:fs/promises";
import { type Clock, isSamePeriod, untilNextPeriod } from "@trireme/base";
import {
  type Backlog,
  type Bus,
  type DiskUsage,
  type PodUsage,
  type Sample,
  type Usage,
  encodeSample,
  sampleSubject,
} from "@trireme/bus";
import type { Logger } from "@trireme/telemetry";
import type { CgroupPaths } from "../pod-cgroups.ts";
import { type CgroupRoots, type Counters, findCgroupRoots, machineCounters, readCounters } from "./cgroup-files.ts";
import { type Rate, Rates } from "./rates.ts";

/** Sampling interval. Autoscalers poll every few seconds, and a sample costs tens of microseconds per container. */
const SAMPLE_MS = 2000;
/** For a cluster of one machine without containers. Shorter than `SAMPLE_TTL_MS`. */
const EMPTY_SAMPLE_MS = 10_000;
/** Interval between measurements of the disk. */
const DISK_MS = 10_000;

/** Key under which the machine-wide counters are tracked. */
const MACHINE = "machine";

/** A running container and its pod. */
export interface SampledContainer {
  readonly pod: { readonly uid: string; readonly namespace: string; readonly name: string };
  readonly container: { readonly id: string; readonly name: string };
}

export interface UsageSamplerOptions {
  readonly bus: Bus;
  /** Name of this node. */
  readonly node: string;
  readonly cgroups: CgroupPaths;
  readonly index: { running(): readonly SampledContainer[] };
  /** Returns the backlogs of workers, by the keys of their pods. */
  readonly backlogs?: { sample(running: readonly SampledContainer[]): ReadonlyMap<string, Backlog> };
  /** The node's data directory. */
  readonly dir: string;
  readonly traffic: { sample(): Promise<Pick<Sample, "traffic" | "demand"> & { recentTraffic?: Sample["traffic"] }> };
  /** Whether this machine is the whole cluster. */
  readonly isStandalone?: () => boolean;
  /** Receives every sample, even while the bus is disconnected. */
  readonly recorder?: { add(sample: Sample): void };
  readonly clock: Clock;
  readonly log: Logger;
}

/** Publishes the usage of the node and its pods, and its requests, on the bus. */
export class UsageSampler {
  private readonly options: UsageSamplerOptions;
  private readonly rates = new Rates();
  private disk: DiskUsage | undefined;
  /** Infinite during a measurement, so that a hung disk blocks only one thread. */
  private nextDiskMs = 0;
  private emptySampleAt = -Infinity;
  private cancel = (): void => undefined;

  constructor(options: UsageSamplerOptions) {
    this.options = options;
  }

  start(): void {
    const roots = findCgroupRoots(readFileSync("/proc/self/mounts", "utf8"));
    if (roots === undefined)
      this.options.log.warn("cgroup CPU and memory accounting unavailable, usage metrics disabled");
    else this.sample(roots);
  }

  stop(): void {
    this.cancel();
  }

  private sample(roots: CgroupRoots): void {
    const { backlogs, cgroups, clock, index, isStandalone, node } = this.options;
    this.cancel = clock.after(untilNextPeriod(clock, SAMPLE_MS), () => this.sample(roots));
    const running = index.running();
    const isEmpty = running.length === 0 && isStandalone?.() === true;
    if (isEmpty && isSamePeriod(clock.monotonic(), this.emptySampleAt, EMPTY_SAMPLE_MS)) return;
    const read = (id: string, uid: string): Counters | undefined => readCounters(roots, `${cgroups.pathOf(uid)}/${id}`);
    const at = { wallMs: clock.now(), monotonicMs: clock.monotonic() };
    const usage = takeSample(node, this.rates, running, { read, readMachine }, at, backlogs?.sample(running));
    if (at.monotonicMs >= this.nextDiskMs) void this.measureDisk();
    if (usage === undefined) return;
    if (isEmpty) this.emptySampleAt = at.monotonicMs;
    void this.publish(usage);
  }

  private async publish(usage: Sample): Promise<void> {
    const { bus, node, recorder, traffic } = this.options;
    const { disk } = this;
    const { recentTraffic, ...load } = await traffic.sample();
    const sample = { ...usage, ...load, ...(disk && { disk }) };
    recorder?.add({ ...sample, ...(recentTraffic && { traffic: recentTraffic }) });
    if (bus.status() === "connected") bus.publish(sampleSubject(node), encodeSample(sample));
  }

  /** The blocks that are reserved for root count as used, as they do for evictions. */
  private async measureDisk(): Promise<void> {
    this.nextDiskMs = Infinity;
    const found = await statfs(this.options.dir).catch(() => undefined);
    const bytes = (blocks: number): number => Math.min(Math.max(0, blocks) * found!.bsize, Number.MAX_SAFE_INTEGER);
    this.disk = found && { usedBytes: bytes(found.blocks - found.bavail), capacityBytes: bytes(found.blocks) };
    this.nextDiskMs = this.options.clock.monotonic() + DISK_MS;
  }
}

function readMachine(): Counters {
  return machineCounters(readFileSync("/proc/stat", "utf8"), readFileSync("/proc/meminfo", "utf8"));
}

interface Readers {
  readonly read: (containerId: string, podUid: string) => Counters | undefined;
  readonly readMachine: () => Counters;
}

/** Returns a usage sample, or undefined on the first reading. Omits a pod until all its containers have a rate. */
export function takeSample(
  node: string,
  rates: Rates,
  running: readonly SampledContainer[],
  { read, readMachine }: Readers,
  at: { readonly wallMs: number; readonly monotonicMs: number },
  backlogs?: ReadonlyMap<string, Backlog>,
): Sample | undefined {
  rates.keep(new Set([MACHINE, ...running.map(({ container }) => container.id)]));
  const byPod = new Map<string, Map<string, Rate | undefined>>();
  for (const { pod, container } of running) {
    const counters = read(container.id, pod.uid);
    if (counters === undefined) continue;
    const key = `${pod.namespace}/${pod.name}`;
    const containers = byPod.get(key) ?? new Map<string, Rate | undefined>();
    containers.set(container.name, rates.add(container.id, counters, at.monotonicMs));
    byPod.set(key, containers);
  }
  const machine = rates.add(MACHINE, readMachine(), at.monotonicMs);
  if (machine === undefined) return undefined;
  const pods: Record<string, PodUsage> = {};
  for (const [key, containers] of byPod) {
    const usage = sumOf(containers);
    const backlog = backlogs?.get(key);
    if (usage !== undefined) pods[key] = { ...usage, ...(backlog && { backlog }) };
  }
  return { v: 1, node, atMs: at.wallMs, ...machine, pods };
}

function sumOf(rates: ReadonlyMap<string, Rate | undefined>): PodUsage | undefined {
  let cpuMillis = 0;
  let memoryBytes = 0;
  let windowMs = Infinity;
  const containers: Record<string, Usage> = {};
  for (const [name, rate] of rates) {
    if (rate === undefined) return undefined;
    cpuMillis += rate.cpuMillis;
    memoryBytes += rate.memoryBytes;
    windowMs = Math.min(windowMs, rate.windowMs);
    containers[name] = { cpuMillis: rate.cpuMillis, memoryBytes: rate.memoryBytes };
  }
  return { cpuMillis, memoryBytes, windowMs, containers };
}
