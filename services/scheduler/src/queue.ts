import { type Pod, keyOf } from "@trireme/api";
import { backoffDelay } from "@trireme/base";
import { FairSet } from "@trireme/overload";
import { type ClusterEvent, type FilterName, mayBecomeSchedulable } from "@trireme/scheduling";

/** Backoff after a failed attempt. Kubernetes has the same maximum but starts at 1 s; attempts are cheap here. */
export const RETRY_BACKOFF = { baseMs: 100, maxMs: 10_000 };
/** Retry interval of unschedulable pods, in case a cluster event was missed. */
export const UNSCHEDULABLE_RETRY_MS = 60_000;

type QueueName = "active" | "backoff" | "unschedulable" | "inFlight";

interface Entry {
  pod: Pod;
  readonly priority: number;
  attempts: number;
  queue: QueueName;
  backoffUntil: number;
}

/**
 * Queue of pending pods. Active pods are ready to be scheduled, pods in backoff wait for a delay, and unschedulable
 * pods wait for a cluster event or at most a minute. The caller supplies the current time. Each pod is in exactly one
 * queue; an in-flight pod must be returned with `requeue` or dropped with `remove`.
 */
export class SchedulingQueue {
  private readonly entries = new Map<string, Entry>();
  /** Active pods by priority and namespace, in order of activation. No set is empty. */
  private readonly active = new Map<number, FairSet<Entry>>();
  /** When each pod in backoff or unschedulable becomes active. */
  private readonly waiting = new Map<Entry, number>();
  /** The pods that wait for a cluster event, including those whose rejection is still being reported. */
  private readonly rejected = new Map<Entry, ReadonlySet<FilterName>>();
  /** A lower bound of the times in `waiting`. */
  private earliest = Infinity;

  /** Returns a pod's number of scheduling attempts, including any in flight, or 0 if it is not queued. */
  attempts(key: string): number {
    return this.entries.get(key)?.attempts ?? 0;
  }

  /** Number of pods per queue. */
  counts(): Record<QueueName, number> {
    const counts = { active: 0, backoff: 0, unschedulable: 0, inFlight: 0 };
    for (const entry of this.entries.values()) counts[entry.queue] += 1;
    return counts;
  }

  /** Adds or updates an unscheduled pod. A rejected pod becomes active if its spec or labels changed. */
  add(pod: Pod): void {
    const key = keyOf(pod);
    const known = this.entryOf(pod);
    if (known !== undefined) {
      if (hasNewSpec(known.pod, pod)) this.activate(key);
      known.pod = pod;
      return;
    }
    this.remove(key);
    const entry: Entry = { pod, priority: pod.spec.priority ?? 0, attempts: 0, queue: "active", backoffUntil: 0 };
    this.entries.set(key, entry);
    this.makeActive(entry);
  }

  /** Removes a pod that was bound, finished or deleted. */
  remove(key: string): void {
    const entry = this.entries.get(key);
    if (entry !== undefined) this.unlink(entry);
    this.entries.delete(key);
  }

  /** Pops the highest-priority active pod. Among equals, namespaces are served round-robin. */
  pop(now: number): Pod | undefined {
    if (now >= this.earliest) this.activateDue(now);
    const entry = this.active.get(Math.max(...this.active.keys()))?.shift();
    if (entry === undefined) return undefined;
    this.unlink(entry);
    entry.queue = "inFlight";
    entry.attempts += 1;
    entry.backoffUntil = now + backoffDelay(RETRY_BACKOFF, entry.attempts - 1);
    return entry.pod;
  }

  /** Records which filters rejected an in-flight pod. Cluster events are tracked from now on, even before `requeue`. */
  reject(pod: Pod, filters: ReadonlySet<FilterName>): void {
    this.rejected.set(this.entryOf(pod)!, filters);
  }

  /** Ends an attempt. A pod that is still rejected becomes unschedulable; any other goes into backoff. */
  requeue(pod: Pod, now: number): void {
    const entry = this.entryOf(pod);
    if (entry?.queue !== "inFlight") return;
    if (this.rejected.has(entry)) this.wait(entry, "unschedulable", now + UNSCHEDULABLE_RETRY_MS);
    else this.wait(entry, "backoff", entry.backoffUntil);
  }

  /** Ends an attempt whose write failed. The pod is retried after its backoff, and not before `notBefore`. */
  retry(pod: Pod, notBefore: number): void {
    const entry = this.entryOf(pod);
    if (entry?.queue !== "inFlight") return;
    this.rejected.delete(entry);
    this.wait(entry, "backoff", Math.max(notBefore, entry.backoffUntil));
  }

  /** Moves the unschedulable pods that the event may help into backoff. */
  notify(event: ClusterEvent): void {
    for (const [entry, filters] of this.rejected) {
      if (!mayBecomeSchedulable(entry.pod, filters, event)) continue;
      this.rejected.delete(entry);
      if (entry.queue !== "inFlight") this.wait(entry, "backoff", entry.backoffUntil);
    }
  }

  /** Makes a pod active without backoff. For an in-flight pod, this takes effect when its attempt ends. */
  activate(key: string): void {
    const entry = this.entries.get(key);
    if (entry === undefined || entry.queue === "active") return;
    this.rejected.delete(entry);
    entry.backoffUntil = 0;
    if (entry.queue !== "inFlight") this.makeActive(entry);
  }

  activateAll(matches: (pod: Pod) => boolean): void {
    for (const [key, { pod }] of this.entries) if (matches(pod)) this.activate(key);
  }

  /** Returns when `pop` may next return a pod: 0 if one is active, Infinity if none is waiting. */
  nextReadyAt(): number {
    if (this.active.size > 0) return 0;
    return this.waiting.size === 0 ? Infinity : this.earliest;
  }

  private entryOf(pod: Pod): Entry | undefined {
    const entry = this.entries.get(keyOf(pod));
    return entry?.pod.metadata.uid === pod.metadata.uid ? entry : undefined;
  }

  private activateDue(now: number): void {
    this.earliest = Infinity;
    this.waiting.forEach((readyAt, entry) => {
      if (readyAt <= now) this.makeActive(entry);
      else this.earliest = Math.min(this.earliest, readyAt);
    });
  }

  private makeActive(entry: Entry): void {
    this.unlink(entry);
    entry.queue = "active";
    const peers = this.active.get(entry.priority) ?? new FairSet<Entry>({ members: Infinity });
    peers.add(entry, entry.pod.metadata.namespace ?? "");
    this.active.set(entry.priority, peers);
  }

  private wait(entry: Entry, queue: QueueName, readyAt: number): void {
    entry.queue = queue;
    this.waiting.set(entry, readyAt);
    this.earliest = Math.min(this.earliest, readyAt);
  }

  private unlink(entry: Entry): void {
    this.waiting.delete(entry);
    this.rejected.delete(entry);
    const peers = this.active.get(entry.priority);
    peers?.delete(entry);
    if (peers?.size === 0) this.active.delete(entry.priority);
  }
}

/** Whether fields that affect scheduling changed. The scheduler's own status updates must not requeue the pod. */
function hasNewSpec(before: Pod, after: Pod): boolean {
  const view = ({ metadata, spec }: Pod): string =>
    JSON.stringify([
      metadata.labels,
      spec.nodeSelector,
      spec.affinity,
      spec.tolerations,
      spec.containers.map((container) => container.resources),
    ]);
  return view(before) !== view(after);
}
