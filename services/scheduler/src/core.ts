import { type Node, type Pod, isPodTerminal, keyOf } from "@trireme/api";
import { type Prng, errorFrom, unreachable } from "@trireme/base";
import { isComposeService } from "@trireme/contracts";
import {
  eventsBetween,
  ClusterState,
  type ClusterView,
  type Placement,
  type ScheduleResult,
  type Unschedulable,
  awaitsBinding,
  claimNamesOf,
  schedule,
} from "@trireme/scheduling";
import { SchedulingQueue } from "./queue.ts";

/** `spec.schedulerName` of the pods that this scheduler handles. */
export const SCHEDULER_NAME = "default-scheduler";

/** How long a pod stays assumed when its binding's outcome is unknown. Long enough for the informer to catch up. */
export const UNKNOWN_RESULT_MS = 5_000;

/** Maximum number of concurrent writes: enough to hide the latency of a commit without overloading the API. */
const MAX_WRITES = 16;

/** The apiserver binds this many pods in one transaction. */
const MAX_BATCH = 64;

/** A decision that has not been written yet. */
export interface Binding {
  readonly pod: Pod;
  readonly node: string;
  readonly attempts: number;
  readonly decidedAt: number;
}

/** `unknown`: the write may have been applied. */
export type Outcome = "succeeded" | "failed" | "unknown";

/** Times are monotonic. A change without an object is a deletion. */
export type Message =
  | { readonly type: "started"; readonly nodes: readonly Node[]; readonly pods: readonly Pod[] }
  | { readonly type: "node"; readonly key: string; readonly object: Node | undefined }
  | { readonly type: "pod"; readonly key: string; readonly object: Pod | undefined }
  | { readonly type: "claim"; readonly key: string }
  /** A ReplicaSet in the namespace `key` has another revision, or another number of available pods. */
  | { readonly type: "replicas"; readonly key: string }
  | { readonly type: "event"; readonly key: "storageChanged" | "namespaceChanged" }
  /** Schedules the next pod. */
  | { readonly type: "turn"; readonly now: number }
  | { readonly type: "bound"; readonly results: readonly { pod: Pod; outcome: Outcome }[]; readonly now: number }
  | { readonly type: "written"; readonly pod: Pod; readonly outcome: Outcome; readonly now: number };

export type Effect =
  /** Requests a `turn` at this time, replacing any earlier request. */
  | { readonly type: "wake"; readonly at: number }
  /** Binds pods of one namespace. Replies with `bound`. */
  | { readonly type: "bind"; readonly bindings: readonly Binding[] }
  /** `selectNode` and `reject` reply with `written`. */
  | { readonly type: "selectNode"; readonly pod: Pod; readonly placement: Placement }
  | { readonly type: "reject"; readonly pod: Pod; readonly result: Unschedulable; readonly decidedAt: number };

/** The state of the scheduler's actor during one term of leadership. It has no clock and performs no I/O. */
export class SchedulerCore {
  readonly queue = new SchedulingQueue();
  /** Number of scheduling decisions so far. */
  decisions = 0;
  private readonly cluster: ClusterState;
  private readonly prng: Prng;
  private unsent: Binding[] = [];
  /** The value of `decisions` when `unsent` was last empty. */
  private batchStart = 0;
  private writes = 0;
  private wakeAt = Infinity;

  constructor(view: ClusterView, prng: Prng) {
    this.cluster = new ClusterState(view);
    this.prng = prng;
  }

  receive(message: Message): Effect[] {
    const effects = this.handle(message) ?? [];
    this.writes += effects.length;
    // Flush as soon as no further decision is due, so that batching adds no idle time.
    if (this.nextTurnAt() > 0 || this.decisions - this.batchStart >= MAX_BATCH) effects.push(...this.flush());
    const at = this.nextTurnAt();
    if (at < this.wakeAt) {
      this.wakeAt = at;
      effects.push({ type: "wake", at });
    }
    return effects;
  }

  private handle(message: Message): Effect[] | void {
    switch (message.type) {
      case "started":
        for (const node of message.nodes) this.cluster.setNode(node);
        for (const pod of message.pods.toSorted(byCreation)) this.onPod(keyOf(pod), pod);
        return;
      case "node":
        if (message.object === undefined) this.cluster.removeNode(message.key);
        else if (!this.cluster.setNode(message.object)) return;
        return this.queue.notify({ type: "nodeChanged" });
      case "pod":
        return this.onPod(message.key, message.object);
      case "claim":
        return this.queue.activateAll((pod) =>
          claimNamesOf(pod).some((name) => `${pod.metadata.namespace}/${name}` === message.key),
        );
      case "replicas":
        return this.queue.activateAll((pod) => pod.metadata.namespace === message.key && isComposeService(pod));
      case "event":
        return this.queue.notify({ type: message.key });
      case "turn": {
        this.wakeAt = Infinity;
        const pod = this.writes < MAX_WRITES ? this.queue.pop(message.now) : undefined;
        return pod && this.track(keyOf(pod), () => this.decide(pod, message.now));
      }
      case "bound":
        this.writes -= 1;
        // A bound pod stays in flight until the informer delivers its binding.
        for (const { pod, outcome } of message.results)
          if (outcome !== "succeeded") this.retry(pod, outcome, message.now);
        return;
      case "written":
        this.writes -= 1;
        if (message.outcome === "succeeded") return this.queue.requeue(message.pod, message.now);
        return this.retry(message.pod, "failed", message.now);
      default:
        return unreachable(message);
    }
  }

  private onPod(key: string, pod: Pod | undefined): void {
    this.track(key, () => (pod === undefined ? this.cluster.removePod(key) : this.cluster.setPod(pod)));
    if (pod !== undefined && isSchedulable(pod)) this.queue.add(pod);
    else this.queue.remove(key);
  }

  private decide(pod: Pod, now: number): Effect[] {
    const { cluster, queue } = this;
    const key = keyOf(pod);
    // The new volume will tie the pod to its node, so no other pod may take its place there meanwhile.
    if (cluster.placementOf(key)?.status === "assumed" && awaitsBinding(pod, cluster.view)) {
      queue.reject(pod, new Set(["VolumeBinding"]));
      queue.requeue(pod, now);
      return [];
    }
    // Drop any earlier assumption: a pod that waited for its volumes or for a binding result is still assumed.
    cluster.forget(key);
    const result = scheduleOrReject(cluster, pod, this.prng);
    this.decisions += 1;
    if (result.kind === "unschedulable") {
      cluster.nominate(pod, result.preemption?.node);
      for (const other of result.preemption?.displaced ?? []) {
        // The displaced pod's status is updated in its next scheduling attempt.
        this.track(keyOf(other), () => cluster.nominate(other, undefined));
        queue.activate(keyOf(other));
      }
      queue.reject(pod, result.filters);
      return [{ type: "reject", pod, result, decidedAt: now }];
    }
    cluster.assume(pod, result.node);
    if (result.claims.length > 0) {
      queue.reject(pod, new Set(["VolumeBinding"]));
      return [{ type: "selectNode", pod, placement: result }];
    }
    this.unsent.push({ pod, node: result.node, attempts: queue.attempts(key), decidedAt: now });
    return [];
  }

  private retry(pod: Pod, outcome: Outcome, now: number): void {
    const key = keyOf(pod);
    const isSamePod = this.cluster.placementOf(key)?.info.pod.metadata.uid === pod.metadata.uid;
    if (outcome === "failed" && isSamePod) this.track(key, () => this.cluster.forget(key));
    this.queue.retry(pod, outcome === "unknown" ? now + UNKNOWN_RESULT_MS : now);
  }

  /** Runs `change`, which may alter one pod's placement, and requeues the pods that may have become schedulable. */
  private track<T>(key: string, change: () => T): T {
    const before = this.cluster.placementOf(key);
    const result = change();
    for (const event of eventsBetween(before, this.cluster.placementOf(key))) {
      this.queue.notify(event);
      if (event.type === "podRemoved")
        for (const preemptor of before!.node.nominated) this.queue.activate(preemptor.key);
    }
    return result;
  }

  private flush(): Effect[] {
    const effects: Effect[] = [];
    while (this.unsent.length > 0 && this.writes < MAX_WRITES) {
      const { namespace } = this.unsent[0]!.pod.metadata;
      effects.push({ type: "bind", bindings: this.unsent.filter(({ pod }) => pod.metadata.namespace === namespace) });
      this.unsent = this.unsent.filter(({ pod }) => pod.metadata.namespace !== namespace);
      this.writes += 1;
    }
    if (this.unsent.length === 0) this.batchStart = this.decisions;
    return effects;
  }

  private nextTurnAt(): number {
    return this.writes < MAX_WRITES ? this.queue.nextReadyAt() : Infinity;
  }
}

/** A restart would meet the same pod again, so one tenant's pod that a filter cannot handle would stop all others. */
function scheduleOrReject(cluster: ClusterState, pod: Pod, prng: Prng): ScheduleResult {
  try {
    return schedule(cluster, pod, prng);
  } catch (thrown) {
    const summary = `internal error of the scheduler: ${errorFrom(thrown).message}`;
    return { kind: "unschedulable", message: summary, summary, filters: new Set(), preemption: undefined };
  }
}

function isSchedulable(pod: Pod): boolean {
  return (
    (pod.spec.nodeName ?? "") === "" &&
    (pod.spec.schedulerName ?? SCHEDULER_NAME) === SCHEDULER_NAME &&
    (pod.spec.schedulingGates ?? []).length === 0 &&
    pod.metadata.deletionTimestamp === undefined &&
    !isPodTerminal(pod)
  );
}

function byCreation(a: Pod, b: Pod): number {
  const left = a.metadata.creationTimestamp ?? "";
  const right = b.metadata.creationTimestamp ?? "";
  return Number(left > right) - Number(left < right);
}
