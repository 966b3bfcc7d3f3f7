import {
  type HorizontalPodAutoscaler,
  type HorizontalPodAutoscalerCondition,
  type HorizontalPodAutoscalerStatus,
  type MetricSpec,
  type MetricStatus,
  Quantity,
  parseQuantity,
  formatTime,
} from "@trireme/api";
import type { Demand } from "@trireme/bus";
import { type History, applyBehavior, withRecommendation } from "./behavior.ts";
import { recommendFromReading } from "./custom-metrics.ts";
import {
  DEFAULT_TOLERANCE,
  type MeasuredPod,
  type Recommendation,
  type Tolerances,
  type MetricFailure,
  recommend,
} from "./metrics.ts";
import type { Reading } from "./reading.ts";
import { replicasForCpu } from "./service-rules.ts";

/** Observed state of an autoscaler's target. */
export interface ObservedTarget {
  readonly autoscaler: HorizontalPodAutoscaler;
  /** `spec.replicas` and `status.replicas` from the target's scale subresource. */
  readonly specReplicas: number;
  readonly statusReplicas: number;
  readonly pods: readonly MeasuredPod[];
  /** Readings of the Pods, Object and External metrics. */
  readonly readings: ReadonlyMap<MetricSpec, Reading>;
  readonly history: History;
  /** Set for a compose service, which has its own rules. `demand` is absent if no requests are counted for it. */
  readonly service?: { readonly demand: Demand | undefined } | undefined;
}

export interface AutoscalerDecision {
  /** The number of replicas to set, or undefined to change nothing. */
  readonly replicas: number | undefined;
  /** Reason for the rescale, used in the event message. */
  readonly reason: string;
  readonly status: HorizontalPodAutoscalerStatus;
  readonly history: History;
  /** Why a metric could not be read. Reported as an event. */
  readonly failure: { readonly reason: string; readonly message: string } | undefined;
}

type ConditionUpdate = Omit<HorizontalPodAutoscalerCondition, "lastTransitionTime">;

/** Computes the desired replica count by Kubernetes' algorithm, or for a compose service by `service-rules.ts`. */
export function decideAutoscaler(observed: ObservedTarget, now: number): AutoscalerDecision {
  const { autoscaler, specReplicas: current, history } = observed;
  const { minReplicas = 1, maxReplicas } = autoscaler.spec;
  const able: ConditionUpdate = {
    type: "AbleToScale",
    status: "True",
    reason: "SucceededGetScale",
    message: "the HPA controller was able to get the target's current scale",
  };
  if (current === 0 && minReplicas !== 0) {
    const message = "scaling is disabled since the replica count of the target is zero";
    const active: ConditionUpdate = { type: "ScalingActive", status: "False", reason: "ScalingDisabled", message };
    return decisionOf(observed, 0, "", [able, active], [], now);
  }
  if (current > maxReplicas) {
    return decisionOf(
      observed,
      maxReplicas,
      "Current number of replicas above Spec.MaxReplicas",
      [able],
      undefined,
      now,
    );
  }
  if (current < minReplicas) {
    return decisionOf(
      observed,
      minReplicas,
      "Current number of replicas below Spec.MinReplicas",
      [able],
      undefined,
      now,
    );
  }
  const { best, statuses, failures } = recommendAll(observed, now);
  const [failure] = failures;
  // If any metric is unavailable, allow scaling up but not down.
  if (best === undefined || (failure !== undefined && best.replicas < current)) {
    const { failure: reason, message } = failure ?? {
      failure: "InvalidMetricSourceType",
      message: "the autoscaler has no metrics",
    };
    const text = `the HPA was unable to compute the replica count: ${message}`;
    const active: ConditionUpdate = { type: "ScalingActive", status: "False", reason, message: text };
    const decision = decisionOf(observed, current, "", [able, active], statuses, now);
    // The window before a service shrinks then begins when its samples return.
    const kept = observed.service === undefined ? history : withRecommendation(history, current, now);
    return { ...decision, history: kept, failure: { reason, message } };
  }
  const active: ConditionUpdate = {
    type: "ScalingActive",
    status: "True",
    reason: "ValidMetricFound",
    message: `the HPA was able to successfully calculate a replica count from ${best.name}`,
  };
  const allowed = applyBehavior(
    observed.service ? inOneStep(autoscaler) : autoscaler,
    current,
    best.replicas,
    history,
    now,
  );
  const found: ConditionUpdate[] = [
    { type: "AbleToScale", status: "True", ...allowed.able },
    active,
    { type: "ScalingLimited", ...allowed.limited },
  ];
  const reason = best.replicas > current ? `${best.name} above target` : "All metrics below target";
  return decisionOf({ ...observed, history: allowed.history }, allowed.replicas, reason, found, statuses, now);
}

/** Replaces the default limit on growth, which at most doubles the replicas in 15 s. */
function inOneStep(autoscaler: HorizontalPodAutoscaler): HorizontalPodAutoscaler {
  const { spec } = autoscaler;
  const scaleUp = { policies: [{ type: "Pods", value: spec.maxReplicas, periodSeconds: 1 }] };
  return { ...autoscaler, spec: { ...spec, behavior: { scaleUp, ...spec.behavior } } };
}

/** Returns undefined unless the metric is the CPU utilization of a compose service. */
function recommendServiceCpu(
  { resource }: MetricSpec,
  observed: ObservedTarget,
  now: number,
): Recommendation | MetricFailure | undefined {
  const percent = resource?.name === "cpu" ? resource.target.averageUtilization : undefined;
  if (observed.service === undefined || percent === undefined) return undefined;
  const found = replicasForCpu(percent, observed.service.demand, observed, now);
  if (typeof found === "string")
    return { failure: "FailedGetResourceMetric", message: `failed to get cpu utilization: ${found}` };
  const current = { averageUtilization: found.percent, averageValue: Quantity.ofMilli(found.cpuMillis).toString() };
  const status = { type: "Resource", resource: { name: "cpu", current } };
  return { replicas: found.replicas, status, name: "cpu resource utilization (percentage of request)" };
}

function recommendAll(
  observed: ObservedTarget,
  now: number,
): { best: Recommendation | undefined; statuses: MetricStatus[]; failures: MetricFailure[] } {
  const { autoscaler, specReplicas, pods, readings } = observed;
  const tolerances = tolerancesOf(autoscaler);
  let best: Recommendation | undefined;
  const statuses: MetricStatus[] = [];
  const failures: MetricFailure[] = [];
  for (const metric of autoscaler.spec.metrics ?? []) {
    const reading = readings.get(metric);
    const recommendation =
      reading === undefined
        ? (recommendServiceCpu(metric, observed, now) ?? recommend(metric, specReplicas, pods, tolerances, now))
        : recommendFromReading(metric, reading, observed, tolerances, now);
    if ("failure" in recommendation) {
      failures.push(recommendation);
      // Clients match metrics and their statuses by position.
      statuses.push({ type: metric.type });
      continue;
    }
    statuses.push(recommendation.status);
    if (best === undefined || recommendation.replicas > best.replicas) best = recommendation;
  }
  return { best, statuses: best === undefined ? [] : statuses, failures };
}

function tolerancesOf({ spec }: HorizontalPodAutoscaler): Tolerances {
  const of = (text: string | undefined): number =>
    text === undefined ? DEFAULT_TOLERANCE : parseQuantity(text).milli / 1000;
  return { up: of(spec.behavior?.scaleUp?.tolerance), down: of(spec.behavior?.scaleDown?.tolerance) };
}

function decisionOf(
  { autoscaler, specReplicas, statusReplicas, history }: ObservedTarget,
  replicas: number,
  reason: string,
  found: readonly ConditionUpdate[],
  metrics: readonly MetricStatus[] | undefined,
  now: number,
): AutoscalerDecision {
  const isRescale = replicas !== specReplicas;
  const updates = found.map((one) =>
    isRescale && one.type === "AbleToScale"
      ? {
          ...one,
          reason: "SucceededRescale",
          message: `the HPA controller was able to update the target scale to ${replicas}`,
        }
      : one,
  );
  const { status: before, metadata } = autoscaler;
  const currentMetrics = metrics ?? before?.currentMetrics ?? [];
  const lastScaleTime = isRescale ? formatTime(now) : before?.lastScaleTime;
  const status: HorizontalPodAutoscalerStatus = {
    ...(metadata.generation === undefined ? {} : { observedGeneration: metadata.generation }),
    ...(lastScaleTime === undefined ? {} : { lastScaleTime }),
    currentReplicas: statusReplicas,
    desiredReplicas: replicas,
    ...(currentMetrics.length === 0 ? {} : { currentMetrics: [...currentMetrics] }),
    conditions: conditionsOf(before?.conditions ?? [], updates, now),
  };
  return { replicas: isRescale ? replicas : undefined, reason, status, history, failure: undefined };
}

/** Returns the status to report when the target's scale subresource cannot be read. */
export function unscalable(
  autoscaler: HorizontalPodAutoscaler,
  message: string,
  now: number,
): HorizontalPodAutoscalerStatus {
  const found: ConditionUpdate = {
    type: "AbleToScale",
    status: "False",
    reason: "FailedGetScale",
    message: `the HPA controller was unable to get the target's current scale: ${message}`,
  };
  const { status, metadata } = autoscaler;
  return {
    desiredReplicas: 0,
    ...status,
    ...(metadata.generation === undefined ? {} : { observedGeneration: metadata.generation }),
    conditions: conditionsOf(status?.conditions ?? [], [found], now),
  };
}

function conditionsOf(
  before: readonly HorizontalPodAutoscalerCondition[],
  updates: readonly ConditionUpdate[],
  now: number,
): HorizontalPodAutoscalerCondition[] {
  const result = new Map(before.map((one) => [one.type, one]));
  for (const update of updates) {
    const old = result.get(update.type);
    const since = old?.status === update.status ? old.lastTransitionTime : undefined;
    result.set(update.type, { ...update, lastTransitionTime: since ?? formatTime(now) });
  }
  return [...result.values()];
}
