import {
  PERSISTENTVOLUMECLAIMS,
  PODS,
  type PersistentVolumeClaim,
  type Pod,
  SELECTED_NODE,
  apiVersionOf,
  findCondition,
  formatTime,
  keyOf,
} from "@trireme/api";
import { type Clock, type TriremeError, errorFrom, hasCode } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { EventRecorder } from "@trireme/controller";
import type { Placement, Unschedulable } from "@trireme/scheduling";
import type { Logger } from "@trireme/telemetry";
import { bindAll } from "./bind.ts";
import { type Binding, type Outcome, SCHEDULER_NAME } from "./core.ts";
import type { SchedulerMetrics } from "./metrics.ts";

export interface WriterOptions {
  readonly client: ApiClient;
  readonly events: EventRecorder;
  readonly clock: Clock;
  readonly log: Logger;
  readonly metrics: SchedulerMetrics;
  /** Called when a write fails with `Fenced`: another server has become the leader. */
  readonly onFenced: () => void;
}

/** Writes the decisions of one term of leadership to the API. Its methods report failures as outcomes. */
export class Writer {
  private readonly options: WriterOptions;
  private readonly term: AbortSignal;

  constructor(options: WriterOptions, term: AbortSignal) {
    this.options = options;
    this.term = term;
  }

  async bind(bindings: readonly Binding[]): Promise<{ pod: Pod; outcome: Outcome }[]> {
    const { clock, events, metrics } = this.options;
    const errors = await bindAll(() => this.client, bindings);
    return bindings.map(({ pod, node, attempts, decidedAt }, i) => {
      const error = errors[i];
      metrics.attempt(error === undefined ? "scheduled" : "error", (clock.monotonic() - decidedAt) / 1000);
      if (error !== undefined) return { pod, outcome: this.failed(pod, "Binding rejected", error) };
      const waited = clock.now() - Date.parse(pod.metadata.creationTimestamp ?? "");
      if (!Number.isNaN(waited)) metrics.scheduled(waited / 1000, attempts);
      events.normal(podObject(pod), "Scheduled", `Successfully assigned ${keyOf(pod)} to ${node}`);
      return { pod, outcome: "succeeded" };
    });
  }

  /** Sets the selected-node annotation on the pod's claims, which triggers volume provisioning. */
  async selectNode(pod: Pod, { node, claims }: Placement): Promise<Outcome> {
    try {
      for (const { metadata } of claims) {
        if (metadata.annotations?.[SELECTED_NODE] === node) continue;
        const { uid, resourceVersion, name, namespace } = metadata;
        const body = { metadata: { uid, resourceVersion, annotations: { [SELECTED_NODE]: node } } };
        await this.client
          .resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace)
          .patch(name, { type: "merge", body });
      }
      return "succeeded";
    } catch (thrown) {
      return this.failed(pod, "binding volumes", errorFrom(thrown));
    }
  }

  /** Reports an unschedulable pod and deletes its victims. The nomination comes first, so that a new leader finds it. */
  async reject(pod: Pod, { message, preemption }: Unschedulable, decidedAt: number): Promise<Outcome> {
    const { clock, events, metrics } = this.options;
    metrics.attempt("unschedulable", (clock.monotonic() - decidedAt) / 1000);
    events.warning(podObject(pod), "FailedScheduling", message);
    try {
      await this.report(pod, message, preemption?.node);
      if (preemption !== undefined && preemption.victims.length > 0) {
        metrics.preemptions.inc();
        for (const victim of preemption.victims) await this.preempt(victim, pod, preemption.node);
      }
      return "succeeded";
    } catch (thrown) {
      return this.failed(pod, preemption === undefined ? "updating status" : "preemption", errorFrom(thrown));
    }
  }

  /** The API client. Throws once the term has ended, because a write would carry no fencing token or a later term's. */
  private get client(): ApiClient {
    this.term.throwIfAborted();
    return this.options.client;
  }

  private async report(pod: Pod, message: string, nominatedNodeName: string | undefined): Promise<void> {
    const before = findCondition(pod.status, "PodScheduled", "False");
    const observedGeneration = pod.metadata.generation;
    const isReported = before?.message === message && before.observedGeneration === observedGeneration;
    if (isReported && pod.status?.nominatedNodeName === nominatedNodeName) return;
    const lastTransitionTime = before?.lastTransitionTime ?? formatTime(this.options.clock.now());
    const condition = {
      type: "PodScheduled",
      status: "False",
      reason: "Unschedulable",
      message,
      lastTransitionTime,
      observedGeneration,
    };
    const { name, namespace, uid, resourceVersion } = pod.metadata;
    // Use a resourceVersion precondition, or the condition could be written to a pod that has since been bound.
    const body = {
      metadata: { uid, resourceVersion },
      status: { conditions: [condition], nominatedNodeName: nominatedNodeName ?? null },
    };
    await this.client.resource<Pod>(PODS, namespace).patch(name, { type: "strategic", subresource: "status", body });
  }

  private async preempt(victim: Pod, { metadata }: Pod, node: string): Promise<void> {
    const { clock, events } = this.options;
    const { name, namespace, uid } = victim.metadata;
    const condition = {
      type: "DisruptionTarget",
      status: "True",
      reason: "PreemptionByScheduler",
      message: `${SCHEDULER_NAME}: preempting to accommodate a higher priority pod`,
      observedGeneration: victim.metadata.generation,
      lastTransitionTime: formatTime(clock.now()),
    };
    try {
      const body = { metadata: { uid }, status: { conditions: [condition] } };
      await this.client.resource<Pod>(PODS, namespace).patch(name, { type: "strategic", subresource: "status", body });
      await this.client
        .resource<Pod>(PODS, namespace)
        .delete(name, uid === undefined ? {} : { preconditions: { uid } });
      events.normal(podObject(victim), "Preempted", `Preempted by pod ${metadata.uid} on node ${node}`);
    } catch (thrown) {
      if (!hasCode(thrown, "NotFound")) throw thrown;
    }
  }

  private failed(pod: Pod, step: string, error: TriremeError): Outcome {
    const { events, log, onFenced } = this.options;
    // After Conflict or NotFound, the informer will deliver the concurrent change.
    if (this.term.aborted || error.code === "Conflict" || error.code === "NotFound") return "failed";
    if (error.code === "Fenced") {
      onFenced();
      return "failed";
    }
    log.warn("failed to write scheduling decision", { pod: keyOf(pod), step, err: error });
    if (error.code === "Unknown" || error.code === "Timeout") return "unknown";
    events.warning(podObject(pod), "FailedScheduling", `${step}: ${error.message}`);
    return "failed";
  }
}

function podObject(pod: Pod): Pod {
  return { ...pod, apiVersion: apiVersionOf(PODS), kind: PODS.kind };
}
