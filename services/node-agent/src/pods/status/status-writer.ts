import type { Pod, PodStatus } from "@trireme/api";
import { PODS } from "@trireme/api";
import { type Clock, backoffDelay, ignoring, sleepOn } from "@trireme/base";
import { hasCode } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { Shares } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";
import { AGENT_CONDITIONS } from "../../model/lifecycle/pod-status.ts";
import { maxDelayMs } from "./urgency.ts";

/** Maximum concurrent status writes. Enough for a burst of pod starts without overloading the apiserver. */
const MAX_WRITES = 16;
/** Limits the batching delay of a pod whose status keeps changing. */
const MAX_DELAY_MS = 10_000;
/** Backoff after a failed write. Starts short because most failures are conflicts. */
const RETRY_BACKOFF = { baseMs: 20, maxMs: 5000 };

/** Accepts pod status updates and deletes terminated pods. */
export interface StatusSink {
  /** Queues the newest status of a pod. Never throws. */
  report(pod: Pod, status: PodStatus): void;
  /**
   * Deletes the API object of a terminated pod. Succeeds if it does not exist or another pod has its name. Finalizers
   * may keep the object, so its queued status is written first.
   */
  remove(pod: Pod): Promise<void>;
  /** Drops the queued status of a pod. */
  delete(uid: string): void;
}

interface Slot {
  pod: Pod;
  wanted: PodStatus | undefined;
  writing: boolean;
  /** Resolves once the queued status is written. */
  written: Promise<void>;
  failures: number;
  /** The pod returned by the last write. Reusing its resourceVersion avoids a read before the next write. */
  latest: Pod | undefined;
  /** Monotonic time from which the batching delay of `wanted` counts. */
  reportedAt: number;
  /** Makes a delayed write compute its deadline again. */
  wake: (() => void) | undefined;
}

export interface StatusWriterOptions {
  readonly client: ApiClient;
  /** Informer for this node's pods. */
  readonly pods: { get(namespace: string, name: string): Pod | undefined };
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Writes pod statuses to the API. Each pod has at most one write in flight, and only its latest status is written,
 * which coalesces bursts of changes. Every write uses UID and resourceVersion preconditions.
 */
export class StatusWriter implements StatusSink {
  private readonly options: StatusWriterOptions;
  private readonly slots = new Map<string, Slot>();
  private readonly writes = new Shares({ total: MAX_WRITES });
  /** Number of pods with an unwritten status. */
  private queued = 0;

  constructor(options: StatusWriterOptions) {
    this.options = options;
  }

  report(pod: Pod, status: PodStatus): void {
    const { uid = "" } = pod.metadata;
    const slot = this.slots.get(uid) ?? newSlot(pod);
    this.slots.set(uid, slot);
    const { clock, log } = this.options;
    // The delay of a terminating pod does not restart, since it also applies to changes of readiness.
    if (slot.wanted === undefined || pod.metadata.deletionTimestamp === undefined) slot.reportedAt = clock.monotonic();
    slot.pod = pod;
    slot.wanted = status;
    slot.wake?.();
    if (slot.writing) return;
    slot.written = this.drain(uid, slot).catch((error: unknown) => {
      log.error("status writer failed", { err: error });
    });
  }

  /** Ends the batching delay of a pod's queued status. */
  flush({ metadata }: Pod): void {
    const slot = this.slots.get(metadata.uid ?? "");
    if (slot === undefined) return;
    slot.reportedAt = -Infinity;
    slot.wake?.();
  }

  async remove(pod: Pod): Promise<void> {
    const { namespace = "default", name, uid } = pod.metadata;
    const slot = this.slots.get(uid ?? "");
    if (slot !== undefined && (pod.metadata.finalizers ?? []).length > 0) {
      this.flush(pod);
      await slot.written;
    }
    this.delete(uid ?? "");
    const pods = this.options.client.resource<Pod>(PODS, namespace);
    const preconditions = uid === undefined ? {} : { preconditions: { uid } };
    await ignoring(["NotFound", "Conflict"], pods.delete(name, { gracePeriodSeconds: 0, ...preconditions }));
  }

  delete(uid: string): void {
    const slot = this.slots.get(uid);
    this.slots.delete(uid);
    if (slot === undefined) return;
    slot.wanted = undefined;
    slot.wake?.();
  }

  private async drain(uid: string, slot: Slot): Promise<void> {
    slot.writing = true;
    this.queued += 1;
    try {
      while (slot.wanted !== undefined) {
        await this.delay(slot);
        const status = slot.wanted;
        if (status === undefined) break;
        if (await this.writes.run(slot.pod.metadata.namespace ?? "", () => this.write(slot, slot.wanted ?? status))) {
          slot.failures = 0;
          continue;
        }
        slot.failures += 1;
        await sleepOn(this.options.clock, backoffDelay(RETRY_BACKOFF, slot.failures - 1));
      }
    } finally {
      slot.writing = false;
      this.queued -= 1;
      if (slot.latest === undefined) this.slots.delete(uid);
    }
  }

  /** Waits until the newest status has lasted for its batching delay. */
  private async delay(slot: Slot): Promise<void> {
    const { clock } = this.options;
    const latest = clock.monotonic() + MAX_DELAY_MS;
    for (;;) {
      const leftMs = Math.min(latest, slot.reportedAt + this.delayOf(slot)) - clock.monotonic();
      if (leftMs < 1) return;
      const { promise, resolve } = Promise.withResolvers<void>();
      slot.wake = resolve;
      const cancel = clock.after(leftMs, resolve);
      await promise;
      cancel();
    }
  }

  private delayOf({ wanted, failures, pod, latest = pod }: Slot): number {
    // No batching delay after a failed write.
    if (wanted === undefined || failures > 0) return 0;
    return maxDelayMs(latest.status, wanted, pod.metadata.deletionTimestamp !== undefined, this.queued);
  }

  /** Writes the status. Returns true if it was written or is obsolete, and false if the write must be retried. */
  private async write(slot: Slot, status: PodStatus): Promise<boolean> {
    const { client, log, pods: informer } = this.options;
    const { namespace = "default", name, uid } = slot.pod.metadata;
    const pods = client.resource<Pod>(PODS, namespace);
    try {
      const base = newest(slot, informer.get(namespace, name)) ?? (await pods.get(name));
      if (base.metadata.uid === uid) {
        slot.latest = await pods.updateStatus({ ...base, status: withForeign(status, base.status) });
      }
      if (slot.wanted === status) slot.wanted = undefined;
      return true;
    } catch (error) {
      slot.latest = undefined;
      if (hasCode(error, "NotFound")) {
        slot.wanted = undefined;
        return true;
      }
      if (hasCode(error, "Conflict")) slot.latest = await pods.get(name).catch(() => undefined);
      else log.warn("failed to update pod status", { pod: `${namespace}/${name}`, err: error });
      return false;
    }
  }
}

function newSlot(pod: Pod): Slot {
  const written = Promise.resolve();
  return {
    pod,
    wanted: undefined,
    writing: false,
    written,
    failures: 0,
    latest: undefined,
    reportedAt: 0,
    wake: undefined,
  };
}

/** Returns the cached copy of the pod with the highest resourceVersion. */
function newest(slot: Slot, cached: Pod | undefined): Pod | undefined {
  const uid = slot.pod.metadata.uid;
  const candidates = [slot.latest, cached, slot.pod].filter((pod) => pod?.metadata.uid === uid && pod !== undefined);
  const version = (pod: Pod | undefined): number => Number(pod?.metadata.resourceVersion ?? "0");
  return candidates.toSorted((a, b) => version(b) - version(a))[0];
}

/** Merges in conditions owned by other components, such as PodScheduled and readiness gates. */
function withForeign(status: PodStatus, current: PodStatus | undefined): PodStatus {
  const ours = new Set([...AGENT_CONDITIONS, ...(status.conditions ?? []).map((condition) => condition.type)]);
  const foreign = (current?.conditions ?? []).filter((condition) => !ours.has(condition.type));
  return { ...status, conditions: [...(status.conditions ?? []), ...foreign] };
}
