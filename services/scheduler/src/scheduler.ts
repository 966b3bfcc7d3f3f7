import {
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PODS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type PodDisruptionBudget,
  SELECTED_NODE,
  type StorageClass,
  apiVersionOf,
  isPodTerminal,
  keyOf,
} from "@trireme/api";
import { type Clock, type Prng, type TriremeError, errorFrom } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { Change, EventRecorder, Informer } from "@trireme/controller";
import {
  ClusterState,
  type Placement,
  type Preemption,
  type StorageView,
  type Unschedulable,
  claimNamesOf,
  preempt,
  schedule,
} from "@trireme/scheduling";
import type { Logger } from "@trireme/telemetry";
import type { SchedulerMetrics } from "./metrics.ts";
import { SchedulingQueue } from "./queue.ts";

/** `spec.schedulerName` of the pods that this scheduler handles. */
export const SCHEDULER_NAME = "default-scheduler";

// Maximum number of concurrent bindings: enough to hide the latency of a commit without overloading the API.
const MAX_BINDINGS = 16;
// Maximum number of pods to schedule before yielding to the event loop.
const MAX_PODS_PER_TURN = 64;
// How long a pod stays assumed when its binding's outcome is unknown. Long enough for the informer to catch up.
const UNKNOWN_RESULT_MS = 5_000;

export interface SchedulerOptions {
  readonly client: ApiClient;
  readonly pods: Informer<Pod>;
  readonly nodes: Informer<Node>;
  readonly claims: Informer<PersistentVolumeClaim>;
  readonly volumes: Informer<PersistentVolume>;
  readonly classes: Informer<StorageClass>;
  readonly budgets: Informer<PodDisruptionBudget>;
  readonly events: EventRecorder;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly log: Logger;
  readonly metrics: SchedulerMetrics;
  /** Called when a write fails with `Fenced`: another server has become the leader. */
  readonly onFenced: () => void;
}

/** Binds pods to nodes. Its caches are always updated; it schedules only between `startLeading` and `stopLeading`. */
export class Scheduler {
  private readonly options: SchedulerOptions;
  private readonly state = new ClusterState();
  private readonly queue = new SchedulingQueue();
  private readonly stops: (() => void)[] = [];
  private leading = false;
  private bindings = 0;
  private cancelTurn: (() => void) | undefined;
  private cancelTimer: (() => void) | undefined;

  private readonly storage: StorageView;

  constructor(options: SchedulerOptions) {
    this.options = options;
    const { claims, volumes, classes } = options;
    this.storage = {
      claim: (namespace, name) => claims.get(namespace, name),
      volume: (name) => volumes.get("", name),
      volumes: () => volumes.list(),
      storageClass: (name) => classes.get("", name),
    };
  }

  /** Subscribes to the informers. */
  start(): void {
    this.options.metrics.observePending(() => this.queue.counts());
    const { pods, nodes, claims, volumes, classes } = this.options;
    this.stops.push(nodes.onChange((change) => this.onNode(change)));
    this.stops.push(claims.onChange(({ object }) => this.onClaim(object)));
    this.stops.push(volumes.onChange(() => this.clusterChanged()));
    this.stops.push(classes.onChange(() => this.clusterChanged()));
    this.stops.push(pods.onChange((change) => this.onPod(change)));
  }

  /** Starts scheduling. The caches must already reflect all writes by previous leaders. */
  startLeading(): void {
    this.leading = true;
    this.scheduleSoon();
  }

  /** Stops scheduling immediately and drops assumed pods, so that the next term starts from the API state. */
  stopLeading(): void {
    this.leading = false;
    this.cancelTimer?.();
    this.cancelTurn?.();
    this.cancelTimer = undefined;
    this.cancelTurn = undefined;
    for (const { metadata } of this.options.pods.list()) this.state.forget(keyOf({ metadata }));
    for (const pod of this.options.pods.list()) if (isSchedulable(pod)) this.queue.add(pod);
  }

  /** Stops scheduling and unsubscribes from the informers. */
  stop(): void {
    this.stopLeading();
    for (const stop of this.stops.splice(0)) stop();
  }

  private onNode({ type, object, old }: Change<Node>): void {
    if (type === "deleted") this.state.removeNode(object.metadata.name);
    else this.state.setNode(object);
    if (type !== "deleted" && (old === undefined || mayAcceptMore(old, object))) this.clusterChanged();
  }

  private onPod({ type, key, object, old }: Change<Pod>): void {
    const bound = (object.spec.nodeName ?? "") !== "";
    if (type === "deleted" || isPodTerminal(object)) {
      this.state.removePod(key);
      this.queue.remove(key);
      if ((old?.spec.nodeName ?? object.spec.nodeName ?? "") !== "") this.clusterChanged();
      return;
    }
    this.state.setPod(object);
    if (bound) {
      this.queue.remove(key);
    } else if (object.metadata.deletionTimestamp !== undefined || !isSchedulable(object)) {
      this.queue.remove(key);
    } else if (!this.state.isAssumed(key)) {
      this.queue.add(object);
      this.scheduleSoon();
    }
  }

  /** Retries the pods that use a changed claim. */
  private onClaim({ metadata: { namespace, name } }: PersistentVolumeClaim): void {
    this.queue.activate((pod) => pod.metadata.namespace === namespace && claimNamesOf(pod).includes(name));
    this.scheduleSoon();
  }

  private clusterChanged(): void {
    this.queue.clusterChanged(this.options.clock.monotonic());
    this.scheduleSoon();
  }

  /** Defers scheduling to the next event loop iteration, to batch events that arrive together. */
  private scheduleSoon(): void {
    if (!this.leading || this.cancelTurn !== undefined) return;
    this.cancelTurn = this.options.clock.after(0, () => {
      this.cancelTurn = undefined;
      this.schedulePending();
    });
  }

  private schedulePending(): void {
    const { clock } = this.options;
    for (let i = 0; this.leading && this.bindings < MAX_BINDINGS; i++) {
      if (i === MAX_PODS_PER_TURN) {
        this.scheduleSoon();
        return;
      }
      const pod = this.queue.pop(clock.monotonic());
      if (pod === undefined) break;
      this.schedulePod(pod);
    }
    this.setBackoffTimer();
  }

  private setBackoffTimer(): void {
    this.cancelTimer?.();
    this.cancelTimer = undefined;
    const next = this.queue.nextReadyAt();
    if (next === undefined || !this.leading || this.bindings >= MAX_BINDINGS) return;
    const { clock } = this.options;
    this.cancelTimer = clock.after(Math.max(1, next - clock.monotonic()), () => this.scheduleSoon());
  }

  private schedulePod(pod: Pod): void {
    const { clock, prng, metrics } = this.options;
    const key = keyOf(pod);
    const started = clock.monotonic();
    // A pod waiting for volumes or preemption is still assumed. Release that reservation before scheduling it again.
    this.state.forget(key);
    const snapshot = { ...this.state.snapshot(), storage: this.storage };
    const result = schedule(snapshot, pod, clock.now(), prng);
    metrics.algorithmSeconds.observe((clock.monotonic() - started) / 1000);
    if (result.kind === "unschedulable") {
      metrics.attempt("unschedulable", (clock.monotonic() - started) / 1000);
      const preemption = preempt(snapshot, pod, result, this.options.budgets.list(), prng);
      // Assume the pod on the nominated node, to reserve the freed capacity until its next attempt.
      if (preemption !== undefined) this.state.assume(pod, preemption.node);
      this.queue.failed(key, true, clock.monotonic());
      void this.report(pod, result, preemption?.node);
      for (const victim of preemption?.victims ?? []) void this.evict(victim, pod, preemption!);
      return;
    }
    this.state.assume(pod, result.node);
    this.bindings += 1;
    const done = result.claims.length > 0 ? this.selectNode(pod, result) : this.bind(pod, result.node, started);
    void done.finally(() => {
      this.bindings -= 1;
      this.scheduleSoon();
    });
  }

  private async bind(pod: Pod, node: string, started: number): Promise<void> {
    const { client, clock, events, metrics } = this.options;
    const { name, namespace, uid } = pod.metadata;
    const key = keyOf(pod);
    // Read this first: once the pod is bound, an informer event may remove it from the queue.
    const attempts = this.queue.attempts(key);
    const body = {
      apiVersion: "v1",
      kind: "Binding",
      metadata: { name, namespace, uid },
      target: { apiVersion: "v1", kind: "Node", name: node },
    };
    try {
      await client.resource<Pod>(PODS, namespace).subresource("POST", name, "binding", body);
      metrics.attempt("scheduled", (clock.monotonic() - started) / 1000);
      const waited = clock.now() - Date.parse(pod.metadata.creationTimestamp ?? "");
      if (!Number.isNaN(waited)) metrics.scheduled(waited / 1000, attempts);
      events.normal(podObject(pod), "Scheduled", `Successfully assigned ${key} to ${node}`);
    } catch (thrown) {
      this.bindFailed(pod, node, errorFrom(thrown), started);
    }
  }

  /**
   * Sets the selected-node annotation on the pod's claims and requeues the pod, which stays assumed. Once the claims
   * are bound, the pod is scheduled again and volume node affinity selects the same node. All state lives in the
   * claims, so another scheduler can take over.
   */
  private async selectNode(pod: Pod, { node, claims }: Placement): Promise<void> {
    const { client, clock } = this.options;
    try {
      for (const { metadata } of claims) {
        if (metadata.annotations?.[SELECTED_NODE] === node) continue;
        const { uid, resourceVersion, name, namespace } = metadata;
        const body = { metadata: { uid, resourceVersion, annotations: { [SELECTED_NODE]: node } } };
        const api = client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace);
        await api.patch(name, { type: "merge", body });
      }
      this.queue.failed(keyOf(pod), true, clock.monotonic());
    } catch (thrown) {
      this.bindFailed(pod, node, errorFrom(thrown), clock.monotonic());
    }
  }

  private bindFailed(pod: Pod, node: string, error: TriremeError, started: number): void {
    const { clock, events, log, metrics, onFenced } = this.options;
    const key = keyOf(pod);
    metrics.attempt("error", (clock.monotonic() - started) / 1000);
    if (error.code === "Fenced") {
      log.warn("binding rejected: no longer the leader", { pod: key });
      this.state.forget(key);
      this.queue.failed(key, false, clock.monotonic());
      onFenced();
      return;
    }
    if (error.code === "Unknown") {
      // The binding may have succeeded. Keep the pod assumed until the informer catches up, then retry if unbound.
      clock.after(UNKNOWN_RESULT_MS, () => {
        if (!this.state.isAssumed(key)) return;
        this.state.forget(key);
        this.queue.failed(key, false, clock.monotonic());
        this.scheduleSoon();
      });
      return;
    }
    this.state.forget(key);
    this.queue.failed(key, false, clock.monotonic());
    // The pod was bound or deleted concurrently. The informer will deliver that change.
    if (error.code === "Conflict" || error.code === "NotFound") return;
    log.warn("failed to bind pod", { pod: key, node, err: error });
    events.warning(podObject(pod), "FailedScheduling", `binding rejected: ${error.message}`);
  }

  /** Preempts `victim` to make room for a higher-priority pod. */
  private async evict(victim: Pod, { metadata }: Pod, { node }: Preemption): Promise<void> {
    const { client, clock, events, log, onFenced } = this.options;
    const { name, namespace, uid } = victim.metadata;
    const condition = {
      type: "DisruptionTarget",
      status: "True",
      reason: "PreemptionByScheduler",
      message: `${SCHEDULER_NAME}: preempting to accommodate a higher priority pod`,
      lastTransitionTime: `${new Date(clock.now()).toISOString().slice(0, 19)}Z`,
    };
    const pods = client.resource<Pod>(PODS, namespace);
    try {
      const body = { metadata: { uid }, status: { conditions: [condition] } };
      await pods.patch(name, { type: "strategic", subresource: "status", body });
      await pods.delete(name, uid === undefined ? {} : { preconditions: { uid } });
      events.normal(podObject(victim), "Preempted", `Preempted by pod ${metadata.uid} on node ${node}`);
    } catch (thrown) {
      const error = errorFrom(thrown);
      if (error.code === "Fenced") onFenced();
      else if (error.code !== "NotFound") log.warn("failed to preempt pod", { pod: keyOf(victim), node, err: error });
    }
  }

  /**
   * Reports an unschedulable pod through its PodScheduled condition and an event. `nominatedNodeName` is the node on
   * which victims are being preempted.
   */
  private async report(pod: Pod, { message }: Unschedulable, nominatedNodeName?: string): Promise<void> {
    const { client, clock, events, log, onFenced } = this.options;
    events.warning(podObject(pod), "FailedScheduling", message);
    const before = pod.status?.conditions?.find((one) => one.type === "PodScheduled");
    const isReported = before?.status === "False" && before.reason === "Unschedulable" && before.message === message;
    if (isReported && pod.status?.nominatedNodeName === nominatedNodeName) return;
    const time = `${new Date(clock.now()).toISOString().slice(0, 19)}Z`;
    const condition = {
      type: "PodScheduled",
      status: "False",
      reason: "Unschedulable",
      message,
      lastTransitionTime: before?.status === "False" ? (before.lastTransitionTime ?? time) : time,
    };
    const { name, namespace, uid } = pod.metadata;
    const body = {
      metadata: { uid },
      status: { conditions: [condition], nominatedNodeName: nominatedNodeName ?? null },
    };
    try {
      const pods = client.resource<Pod>(PODS, namespace);
      await pods.patch(name, { type: "strategic", subresource: "status", body });
    } catch (thrown) {
      const error = errorFrom(thrown);
      if (error.code === "Fenced") onFenced();
      else if (error.code !== "NotFound") log.debug("failed to write pod condition", { pod: keyOf(pod), err: error });
    }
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

/** Whether a node update may make pending pods schedulable. Heartbeat-only updates are ignored. */
function mayAcceptMore(before: Node, after: Node): boolean {
  const view = ({ metadata, spec, status }: Node): string =>
    JSON.stringify([metadata.labels, spec?.taints, spec?.unschedulable, status?.allocatable, status?.capacity]);
  return view(before) !== view(after);
}

function podObject(pod: Pod): Pod {
  return { ...pod, apiVersion: apiVersionOf(PODS), kind: PODS.kind };
}
