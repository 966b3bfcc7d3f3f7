import type { Node, Pod } from "@trireme/api";
import { type Clock, errorFrom, repeat, untilNextPeriod } from "@trireme/base";
import { type ClusterSettings, evictionThresholds } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import type { AgentMetrics } from "../../metrics.ts";
import type { EndFact } from "../../model/facts.ts";
import type { PodEvents } from "../../model/lifecycle/messages.ts";
import type { PodUsage } from "./pod-usage.ts";
import {
  type Pressure,
  type Shortage,
  type ShortageTimes,
  type Signals,
  afterShortages,
  fillsDisk,
  isOfDisk,
  pressureChanges,
  shortagesOf,
} from "../../model/pressure.ts";
import { exceededStorage, hasStorageLimit } from "./storage-limit.ts";
import { RESOURCES, evictionMessage, victimOf } from "./victim.ts";

const CHECK_MS = 1000;
/** Minimum interval between evictions, as in kubelet. Allows the previous victim's resources to be reclaimed. */
const EVICTION_INTERVAL_MS = 10_000;
/** Interval between checks of pods' ephemeral storage limits. */
const STORAGE_INTERVAL_MS = 30_000;
/** Kubelet's grace period for evicted pods. */
const GRACE_SECONDS = 1;

export interface EvictionManagerOptions {
  readonly settings: { readonly current: ClusterSettings };
  readonly readSignals: () => Promise<Signals>;
  readonly usage: Pick<PodUsage, "measure">;
  /** The pods that are bound to this node. */
  readonly pods: () => readonly Pod[];
  readonly node: () => Node | undefined;
  readonly end: (pod: Pod, end: EndFact) => void;
  /** Deletes the node's own files until its disk is above the eviction thresholds. */
  readonly freeDisk: () => Promise<unknown>;
  readonly events: PodEvents;
  readonly metrics: Pick<AgentMetrics, "podEvicted">;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Evicts pods one at a time while the node is under memory, disk or PID pressure. */
export class EvictionManager {
  /** Whether the disk has too little room to start a pod, as of the last check. */
  isDiskFull = false;
  private readonly options: EvictionManagerOptions;
  private times: ShortageTimes = {};
  private active: ReadonlySet<Pressure> = new Set();
  private evictedAt = Number.NEGATIVE_INFINITY;
  private measuredAt = Number.NEGATIVE_INFINITY;
  private readonly stopping = new AbortController();

  constructor(options: EvictionManagerOptions) {
    this.options = options;
  }

  start(): void {
    const { clock, log } = this.options;
    const check = () =>
      this.check().catch((error: unknown) =>
        log.warn("failed to check the node's resources", { err: errorFrom(error) }),
      );
    repeat(clock, this.stopping.signal, () => untilNextPeriod(clock, CHECK_MS), check);
  }

  stop(): void {
    this.stopping.abort();
  }

  /** The node's active pressure conditions, as of the last check. */
  get pressures(): ReadonlySet<Pressure> {
    return this.active;
  }

  /**
   * Updates the pressure conditions and evicts one pod if a threshold is met. Also evicts all pods that exceed their
   * ephemeral storage limits.
   */
  async check(): Promise<void> {
    await this.evictUnderPressure();
    await this.enforceStorageLimits();
  }

  private async enforceStorageLimits(): Promise<void> {
    const { clock, pods, usage } = this.options;
    const limited = pods().filter((pod) => isActive(pod) && hasStorageLimit(pod));
    if (limited.length === 0 || clock.monotonic() - this.measuredAt < STORAGE_INTERVAL_MS) return;
    for (const use of await usage.measure("nodefs.available", limited)) {
      const message = exceededStorage(use);
      if (message !== undefined) this.end(use.pod, "ephemeralcontainerfs.limit", message);
    }
    this.measuredAt = clock.monotonic();
  }

  /** A shortage of the disk can last, so it must not hide the others. */
  private async evictUnderPressure(): Promise<void> {
    const { clock } = this.options;
    const shortages = await this.readShortages();
    if (shortages.length === 0 || clock.monotonic() - this.evictedAt < EVICTION_INTERVAL_MS) return;
    for (const shortage of shortages) {
      const left = isOfDisk(shortage) ? await this.reclaimDisk(shortage) : shortage;
      if (left === undefined) continue;
      const isEvicted = await this.evict(left);
      this.evictedAt = clock.monotonic();
      if (isEvicted) return;
    }
  }

  /** Removes the node's own files, and returns the shortage that remains. */
  private async reclaimDisk({ signal }: Shortage): Promise<Shortage | undefined> {
    await this.options.freeDisk();
    return (await this.readShortages()).find((one) => one.signal === signal);
  }

  private async readShortages(): Promise<readonly Shortage[]> {
    const { clock, events, node, readSignals, settings } = this.options;
    const shortages = shortagesOf(evictionThresholds(settings.current["nodes.eviction-hard"]), await readSignals());
    const now = clock.monotonic();
    const before = this.active;
    this.isDiskFull = shortages.some(fillsDisk);
    const transitionMs = settings.current["nodes.eviction-pressure-transition-seconds"] * 1000;
    this.times = afterShortages(this.times, shortages, transitionMs, now);
    this.active = new Set(Object.keys(this.times) as Pressure[]);
    const object = node();
    for (const change of object === undefined ? [] : pressureChanges(before, this.active)) {
      events.normal(object!, change, `Node ${object!.metadata.name} status is now: ${change}`);
    }
    return shortages;
  }

  private async evict(shortage: Shortage): Promise<boolean> {
    const { events, log, node, pods, usage } = this.options;
    const [resource] = RESOURCES[shortage.signal];
    const object = node();
    if (object !== undefined) events.warning(object, "EvictionThresholdMet", `Attempting to reclaim ${resource}`);
    const victim = victimOf(shortage, await usage.measure(shortage.signal, pods().filter(isActive)));
    if (victim === undefined) {
      log.warn("node is under resource pressure, but no eviction would help", {
        resource,
        available: shortage.available,
      });
      return false;
    }
    this.end(victim.pod, shortage.signal, evictionMessage(shortage, victim));
    return true;
  }

  /** Evicts a pod. `signal` is used as a label value in the eviction metric. */
  end(pod: Pod, signal: string, message: string): void {
    const { end, events, log, metrics } = this.options;
    metrics.podEvicted(signal);
    log.warn("evicting pod", { pod: `${pod.metadata.namespace}/${pod.metadata.name}`, reason: message.trim() });
    events.warning(pod, "Evicted", message);
    end(pod, { phase: "Failed", reason: "Evicted", message, graceSeconds: GRACE_SECONDS });
  }
}

function isActive({ metadata, status }: Pod): boolean {
  return !metadata.deletionTimestamp && status?.phase !== "Succeeded" && status?.phase !== "Failed";
}
