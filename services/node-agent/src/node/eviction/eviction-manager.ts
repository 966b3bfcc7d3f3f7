import type { Node, Pod } from "@trireme/api";
import { type Clock, errorFrom, untilNextPeriod } from "@trireme/base";
import { type ClusterSettings, evictionThresholds } from "@trireme/extensions";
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
  pressureChanges,
  shortagesOf,
} from "./pressure.ts";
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
  /** Removes this many bytes of the logs of ended containers, or all of them. */
  readonly freeLogs: (bytes: number) => Promise<void>;
  /** Removes unused images if the disk is almost full. */
  readonly collectImages: () => Promise<void>;
  /** Removes the data of deleted claims until `isEnough` returns true. */
  readonly discardVolumes: (isEnough: () => Promise<boolean>) => Promise<void>;
  readonly events: PodEvents;
  readonly metrics: Pick<AgentMetrics, "podEvicted">;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Evicts pods one at a time while the node is under memory, disk or PID pressure. */
export class EvictionManager {
  private readonly options: EvictionManagerOptions;
  private times: ShortageTimes = {};
  private active: ReadonlySet<Pressure> = new Set();
  private evictedAt = Number.NEGATIVE_INFINITY;
  private measuredAt = Number.NEGATIVE_INFINITY;
  private cancel: (() => void) | undefined;
  private stopped = false;

  constructor(options: EvictionManagerOptions) {
    this.options = options;
  }

  start(): void {
    const { clock, log } = this.options;
    if (this.stopped) return;
    this.cancel = clock.after(untilNextPeriod(clock, CHECK_MS), () => {
      void this.check()
        .catch((error: unknown) => log.warn("failed to check the node's resources", { err: errorFrom(error) }))
        .then(() => this.start());
    });
  }

  stop(): void {
    this.stopped = true;
    this.cancel?.();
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

  private async evictUnderPressure(): Promise<void> {
    const { clock, collectImages, discardVolumes } = this.options;
    const [first] = await this.readShortages();
    if (first === undefined || clock.monotonic() - this.evictedAt < EVICTION_INTERVAL_MS) return;
    if (first.signal.startsWith("nodefs.")) {
      await this.options.freeLogs(first.signal === "nodefs.available" ? first.threshold - first.available : Infinity);
      const isResolved = async (): Promise<boolean> =>
        (await this.readShortages()).every(({ signal }) => signal !== first.signal);
      if (first.signal === "nodefs.available") await collectImages();
      await discardVolumes(isResolved);
      if (await isResolved()) return;
    }
    await this.evict(first);
    this.evictedAt = clock.monotonic();
  }

  private async readShortages(): Promise<readonly Shortage[]> {
    const { clock, events, node, readSignals, settings } = this.options;
    const shortages = shortagesOf(evictionThresholds(settings.current["nodes.eviction-hard"]), await readSignals());
    const now = clock.monotonic();
    const before = this.active;
    const transitionMs = settings.current["nodes.eviction-pressure-transition-seconds"] * 1000;
    this.times = afterShortages(this.times, shortages, transitionMs, now);
    this.active = new Set(Object.keys(this.times) as Pressure[]);
    const object = node();
    for (const change of object === undefined ? [] : pressureChanges(before, this.active)) {
      events.normal(object!, change, `Node ${object!.metadata.name} status is now: ${change}`);
    }
    return shortages;
  }

  private async evict(shortage: Shortage): Promise<void> {
    const { events, log, node, pods, usage } = this.options;
    const [resource] = RESOURCES[shortage.signal];
    const object = node();
    if (object !== undefined) events.warning(object, "EvictionThresholdMet", `Attempting to reclaim ${resource}`);
    const victim = victimOf(shortage, await usage.measure(shortage.signal, pods().filter(isActive)));
    if (victim === undefined) {
      log.warn("node is under resource pressure, but no pod can be evicted", {
        resource,
        available: shortage.available,
      });
      return;
    }
    this.end(victim.pod, shortage.signal, evictionMessage(shortage, victim));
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
