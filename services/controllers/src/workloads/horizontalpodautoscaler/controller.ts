import {
  type Deployment,
  HORIZONTALPODAUTOSCALERS,
  type HorizontalPodAutoscaler,
  type KubeObject,
  type MetricSpec,
  type Scale,
  type StatefulSet,
  formatLabelSelector,
  parseLabelSelector,
  requirementsMatch,
  resourceForKind,
  splitKey,
} from "@trireme/api";
import { TriremeError, errorFrom, hasCode } from "@trireme/base";
import type { UsageCache } from "@trireme/bus";
import { isComposeAutoscaler } from "@trireme/contracts";
import { canonical } from "../../shared/canonical.ts";
import type { ControllerContext, Outcome, ReconcilerSpec } from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";
import { isBacklog, readBacklog } from "./backlog.ts";
import { type History, NO_HISTORY, withScaling } from "./behavior.ts";
import type { CustomResources, ServedResource } from "../../shared/custom-resources.ts";
import type { Reading } from "./reading.ts";
import { decideAutoscaler, unscalable } from "./decide.ts";
import { MetricsClient } from "./metrics-client.ts";
import { readRequests, requestMetricOf } from "./requests.ts";

/** Sync interval of an autoscaler. Usage samples arrive every two seconds. */
const SYNC_MS = 3_000;
/** Sync interval of a compose service's autoscaler, which reads only caches. */
const SERVICE_SYNC_MS = 500;
/** Sync interval of an autoscaler that queries an adapter. It is Kubernetes' default, for which adapters are sized. */
const ADAPTER_SYNC_MS = 15_000;

/** Minimum interval between status updates that change only the metric values. */
const METRICS_WRITE_MS = 15_000;

export interface AutoscalerOptions {
  readonly usage: UsageCache;
  /** Resolves custom resources, which may have a scale subresource. */
  readonly custom: Pick<CustomResources, "resourceForKind">;
}

interface AutoscalerState {
  uid: string | undefined;
  history: History;
  /** Monotonic time of the last status write. */
  writtenMs: number;
}

/** Scales workloads to keep their metrics near each HorizontalPodAutoscaler's targets. */
export class AutoscalerController implements ReconcilerSpec {
  readonly name = "horizontalpodautoscaler";
  readonly workers = 8;
  private readonly context: ControllerContext;
  private readonly usage: UsageCache;
  private readonly custom: AutoscalerOptions["custom"];
  private readonly metrics: MetricsClient;
  private readonly states = new Map<string, AutoscalerState>();

  constructor(context: ControllerContext, { usage, custom }: AutoscalerOptions) {
    this.context = context;
    this.usage = usage;
    this.custom = custom;
    this.metrics = new MetricsClient(context.client, custom, context.clock);
  }

  watch(enqueue: (key: string) => void): () => void {
    return this.context.caches.autoscalers.onChange(({ key, object, old, type }) => {
      // Ignore status changes: the next sync is due soon.
      if (type !== "modified" || canonical(old?.spec) !== canonical(object.spec)) enqueue(key);
    });
  }

  async reconcile(key: string): Promise<Outcome | void> {
    const { namespace, name } = splitKey(key);
    const autoscaler = this.context.caches.autoscalers.get(namespace, name);
    if (autoscaler === undefined || autoscaler.metadata.deletionTimestamp !== undefined) {
      this.states.delete(key);
      return;
    }
    const state = this.stateOf(key, autoscaler);
    const target = autoscaler.spec.scaleTargetRef;
    const now = this.context.clock.now();
    const service = this.serviceOf(autoscaler);
    let scale: Scale;
    let resource: ServedResource;
    try {
      resource = this.scalableResource(target.apiVersion ?? "", target.kind);
      const client = this.context.client.resource(resource, namespace);
      scale = service ? scaleOf(service) : ((await client.subresource("GET", target.name, "scale")) as Scale);
    } catch (thrown) {
      if (hasCode(thrown, "Fenced")) throw thrown;
      const { message } = errorFrom(thrown);
      this.reportFailure(autoscaler, "FailedGetScale", message);
      await this.writeStatus(autoscaler, unscalable(autoscaler, message, now), state);
      return { requeueAfterMs: SYNC_MS };
    }
    const specReplicas = scale.spec.replicas ?? 0;
    const selector = scale.status?.selector ?? "";
    const metrics = autoscaler.spec.metrics ?? [];
    const backlogs = metrics.filter((metric) => isBacklog(metric, target));
    const others = metrics.filter((metric) => !backlogs.includes(metric));
    const { readings, usesAdapter } = await this.read(others, namespace, selector);
    const pods = this.selected(namespace, selector);
    for (const metric of backlogs) readings.set(metric, readBacklog(pods));
    const statusReplicas = scale.status?.replicas ?? 0;
    const observed = { autoscaler, specReplicas, statusReplicas, pods, readings, history: state.history };
    const demand = this.usage.demand(namespace, target.name);
    const decision = decideAutoscaler({ ...observed, service: service && { demand } }, now);
    state.history = decision.history;
    const self = withKind(HORIZONTALPODAUTOSCALERS, autoscaler);
    if (decision.failure !== undefined)
      this.reportFailure(autoscaler, decision.failure.reason, decision.failure.message);
    if (decision.replicas !== undefined) {
      const { replicas } = decision;
      // The scale's resourceVersion is a precondition: after a concurrent change the autoscaler is reconciled again.
      const body = { ...scale, spec: { replicas } };
      await this.context.client.resource(resource, namespace).subresource("PUT", target.name, "scale", body);
      state.history = withScaling(state.history, specReplicas, replicas, now);
      this.context.events.normal(self, "SuccessfulRescale", `New size: ${replicas}; reason: ${decision.reason}`);
    }
    await this.writeStatus(autoscaler, decision.status, state);
    return { requeueAfterMs: usesAdapter ? ADAPTER_SYNC_MS : service ? SERVICE_SYNC_MS : SYNC_MS };
  }

  /** Returns the target of an autoscaler that a compose file declares. */
  private serviceOf(autoscaler: HorizontalPodAutoscaler): Deployment | StatefulSet | undefined {
    const { deployments, statefulSets } = this.context.caches;
    const { apiVersion, kind, name } = autoscaler.spec.scaleTargetRef;
    if (apiVersion !== "apps/v1") return undefined;
    const cache = kind === "Deployment" ? deployments : kind === "StatefulSet" ? statefulSets : undefined;
    const workload = cache?.get(autoscaler.metadata.namespace ?? "", name);
    return workload && isComposeAutoscaler(autoscaler, workload) ? workload : undefined;
  }

  /** Reads the Pods, Object and External metrics. An adapter may have the requests of a Service without an Ingress. */
  private async read(metrics: readonly MetricSpec[], namespace: string, selector: string) {
    const readings = new Map<MetricSpec, Reading>();
    for (const metric of metrics) {
      const requests = requestMetricOf(metric);
      const reading = requests && readRequests(this.context.caches, this.usage, namespace, requests);
      if (reading) readings.set(metric, reading);
    }
    const others = metrics.filter((metric) => !readings.has(metric));
    const adapted = await this.metrics.read(others, namespace, selector);
    for (const [metric, reading] of adapted) {
      const service = requestMetricOf(metric)?.service;
      const isUnrouted = service !== undefined && "error" in reading;
      readings.set(metric, isUnrouted ? { error: `no Ingress routes to ${service}, and ${reading.error}` } : reading);
    }
    return { readings, usesAdapter: adapted.size > 0 };
  }

  /** Emits a warning event, unless a status condition already reports this reason. */
  private reportFailure(autoscaler: HorizontalPodAutoscaler, reason: string, message: string): void {
    if (autoscaler.status?.conditions?.some((condition) => condition.reason === reason)) return;
    this.context.events.warning(withKind(HORIZONTALPODAUTOSCALERS, autoscaler), reason, message);
  }

  private stateOf(key: string, { metadata }: KubeObject): AutoscalerState {
    const known = this.states.get(key);
    if (known !== undefined && known.uid === metadata.uid) return known;
    const state = { uid: metadata.uid, history: NO_HISTORY, writtenMs: -Infinity };
    this.states.set(key, state);
    return state;
  }

  private selected(namespace: string, selector: string) {
    // An empty selector would match all pods of the namespace.
    if (selector === "") return [];
    const requirements = parseLabelSelector(selector);
    return this.context.caches.pods
      .list(namespace)
      .filter((pod) => requirementsMatch(requirements, pod.metadata.labels) && pod.status?.phase !== "Succeeded")
      .map((pod) => ({ pod, usage: this.usage.pod(pod.spec.nodeName ?? "", namespace, pod.metadata.name) }));
  }

  private scalableResource(apiVersion: string, kind: string): ServedResource {
    const resource = resourceForKind(apiVersion, kind);
    if (resource?.subresources.some(({ name }) => name === "scale")) return resource;
    const custom = this.custom.resourceForKind(apiVersion, kind);
    if (custom?.hasScale === true) return custom;
    throw new TriremeError(
      "BadRequest",
      `no matches for kind "${kind}" in version "${apiVersion || "no version"}" with a scale subresource`,
    );
  }

  private async writeStatus(
    autoscaler: HorizontalPodAutoscaler,
    status: NonNullable<HorizontalPodAutoscaler["status"]>,
    state: AutoscalerState,
  ): Promise<void> {
    if (canonical(status) === canonical(autoscaler.status)) return;
    const isDue = this.context.clock.monotonic() - state.writtenMs >= METRICS_WRITE_MS;
    if (!isDue && canonical(withoutMeasurements(status)) === canonical(withoutMeasurements(autoscaler.status))) return;
    const { resourceVersion: _, ...metadata } = autoscaler.metadata;
    const written = { ...withKind(HORIZONTALPODAUTOSCALERS, autoscaler), metadata, status };
    await this.context.client
      .resource<HorizontalPodAutoscaler>(HORIZONTALPODAUTOSCALERS, metadata.namespace ?? "")
      .updateStatus(written as HorizontalPodAutoscaler);
    state.writtenMs = this.context.clock.monotonic();
  }
}

/** Returns the subresource `scale` of a cached workload. */
function scaleOf({ metadata, spec, status }: Deployment | StatefulSet): Scale {
  const { name, namespace, uid, resourceVersion } = metadata;
  return {
    apiVersion: "autoscaling/v1",
    kind: "Scale",
    metadata: { name, namespace, uid, resourceVersion } as Scale["metadata"],
    spec: { replicas: spec.replicas ?? 1 },
    status: { replicas: status?.replicas ?? 0, selector: formatLabelSelector(spec.selector) },
  };
}

/** Returns the status without the fields that change with every sample. */
function withoutMeasurements(status: HorizontalPodAutoscaler["status"]): unknown {
  if (status === undefined) return undefined;
  const { currentMetrics, ...rest } = status;
  const conditions = rest.conditions?.map(({ type, status: is, reason }) => ({ type, is, reason }));
  return { ...rest, conditions, measured: currentMetrics?.map((one) => Object.keys(one).length) };
}
