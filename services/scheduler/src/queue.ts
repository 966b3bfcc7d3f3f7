import { type Pod, keyOf } from "@trireme/api";

/** Backoff after the first failed attempt. Kubernetes uses 1 s; attempts are cheap here. */
export const INITIAL_BACKOFF_MS = 100;
/** Maximum backoff, as in Kubernetes. */
export const MAX_BACKOFF_MS = 10_000;
/** Retry interval of unschedulable pods, in case a cluster event was missed. */
export const UNSCHEDULABLE_RETRY_MS = 60_000;

interface Entry {
  pod: Pod;
  attempts: number;
  /** Arrival order, for fairness among pods of equal priority. */
  readonly order: number;
  /** When a pod in `backoff` or `unschedulable` becomes active. */
  readyAt: number;
  /** Whether the cluster changed during the current attempt, in which case a failure may already be outdated. */
  clusterEvent: boolean;
  queue: "active" | "backoff" | "unschedulable" | "inFlight";
}

/**
 * Queue of pending pods. Active pods are ready to be scheduled, pods in backoff wait for a delay, and unschedulable
 * pods wait for a cluster event or at most a minute. The caller supplies the current time. Each pod is in exactly one
 * queue; an in-flight pod must be requeued with `failed` or dropped with `remove`.
 */
export class SchedulingQueue {
  private readonly entries = new Map<string, Entry>();
  private nextOrder = 0;

  get size(): number {
    return this.entries.size;
  }

  /** Returns a pod's number of scheduling attempts, including any in flight, or 0 if it is not queued. */
  attempts(key: string): number {
    return this.entries.get(key)?.attempts ?? 0;
  }

  /** Number of pods per queue. */
  counts(): Record<"active" | "backoff" | "unschedulable" | "inFlight", number> {
    const counts = { active: 0, backoff: 0, unschedulable: 0, inFlight: 0 };
    for (const entry of this.entries.values()) counts[entry.queue] += 1;
    return counts;
  }

  /** Adds or updates an unscheduled pod. An unschedulable pod becomes active if its spec changed. */
  add(pod: Pod): void {
    const key = keyOf(pod);
    const entry = this.entries.get(key);
    if (entry === undefined || entry.pod.metadata.uid !== pod.metadata.uid) {
      const queue = entry?.queue === "inFlight" ? "inFlight" : "active";
      this.entries.set(key, { pod, attempts: 0, order: this.nextOrder++, readyAt: 0, clusterEvent: true, queue });
      return;
    }
    const changed = hasNewSpec(entry.pod, pod);
    entry.pod = pod;
    if (!changed) return;
    if (entry.queue === "unschedulable") entry.queue = "active";
    entry.clusterEvent = true;
  }

  /** Removes a pod that was bound, finished or deleted. */
  remove(key: string): void {
    this.entries.delete(key);
  }

  /**
   * Pops the highest-priority active pod, oldest first. The pod stays in flight until `failed` or `remove` is called.
   */
  pop(now: number): Pod | undefined {
    let best: Entry | undefined;
    for (const entry of this.entries.values()) {
      if (entry.queue !== "active" && entry.queue !== "inFlight" && entry.readyAt <= now) entry.queue = "active";
      if (entry.queue === "active" && (best === undefined || precedes(entry, best))) best = entry;
    }
    if (best === undefined) return undefined;
    best.queue = "inFlight";
    best.attempts += 1;
    best.clusterEvent = false;
    return best.pod;
  }

  /** Requeues a pod after a failed attempt. `unschedulable` means that no node fit, rather than a transient error. */
  failed(key: string, unschedulable: boolean, now: number): void {
    const entry = this.entries.get(key);
    if (entry === undefined || entry.queue !== "inFlight") return;
    const backoff = Math.min(MAX_BACKOFF_MS, INITIAL_BACKOFF_MS * 2 ** Math.min(entry.attempts - 1, 20));
    const wait = unschedulable && !entry.clusterEvent;
    entry.queue = wait ? "unschedulable" : "backoff";
    entry.readyAt = now + (wait ? UNSCHEDULABLE_RETRY_MS : backoff);
  }

  /** Moves unschedulable pods to backoff after a cluster event that may make them schedulable. */
  clusterChanged(now: number): void {
    for (const entry of this.entries.values()) {
      if (entry.queue === "inFlight") entry.clusterEvent = true;
      if (entry.queue !== "unschedulable") continue;
      const backoff = Math.min(MAX_BACKOFF_MS, INITIAL_BACKOFF_MS * 2 ** Math.min(entry.attempts - 1, 20));
      const since = entry.readyAt - UNSCHEDULABLE_RETRY_MS;
      entry.queue = "backoff";
      entry.readyAt = Math.max(now, since + backoff);
    }
  }

  /** Makes the matching pods active without backoff. */
  activate(matches: (pod: Pod) => boolean): void {
    for (const entry of this.entries.values()) {
      if (!matches(entry.pod)) continue;
      entry.clusterEvent = true;
      if (entry.queue !== "inFlight") entry.queue = "active";
    }
  }

  /** Returns when the next backed-off or unschedulable pod becomes active, or undefined if there is none. */
  nextReadyAt(): number | undefined {
    let next: number | undefined;
    for (const { queue, readyAt } of this.entries.values()) {
      if (queue === "backoff" || queue === "unschedulable") next = Math.min(next ?? readyAt, readyAt);
    }
    return next;
  }
}

function precedes(a: Entry, b: Entry): boolean {
  const [left, right] = [a.pod.spec.priority ?? 0, b.pod.spec.priority ?? 0];
  return left === right ? a.order < b.order : left > right;
}

/** Whether fields that affect scheduling changed. The scheduler's own status updates must not requeue the pod. */
function hasNewSpec(before: Pod, after: Pod): boolean {
  const view = ({ metadata, spec }: Pod): string =>
    JSON.stringify([
      metadata.labels,
      spec.nodeSelector,
      spec.affinity,
      spec.tolerations,
      spec.schedulingGates,
      spec.priority,
      spec.containers.map((container) => container.resources),
    ]);
  return view(before) !== view(after);
}
