/** Replica counts for Pods, Object and External metrics. All values are in thousandths. */
import { type MetricSpec, type MetricTarget, type MetricValueStatus, Quantity, parseQuantity } from "@trireme/api";
import type { Demand } from "@trireme/bus";
import { isActive, isReady } from "../../shared/ownership.ts";
import {
  type MeasuredPod,
  type MetricFailure,
  type Recommendation,
  type Tolerances,
  isWithin,
  replicasFor,
} from "./metrics.ts";
import type { Reading, Sample } from "./reading.ts";
import { requestMetricOf } from "./requests.ts";
import { replicasForRequests } from "./service-rules.ts";

interface Workload {
  readonly specReplicas: number;
  readonly statusReplicas: number;
  readonly pods: readonly MeasuredPod[];
  /** Set for a compose service. */
  readonly service?: object | undefined;
}

/** A replica count with the measurement behind it, or the reason why there is none. */
type Estimate = { readonly replicas: number; readonly current: MetricValueStatus } | string;

/** Computes the recommended replica count from a reading, as Kubernetes does. */
export function recommendFromReading(
  spec: MetricSpec,
  reading: Reading,
  workload: Workload,
  tolerances: Tolerances,
  now: number,
): Recommendation | MetricFailure {
  const { type, pods, object, external } = spec;
  const { metric, target } = (pods ?? object ?? external)!;
  const name = `${object?.describedObject.kind ?? type.toLowerCase()} metric ${metric.name}`;
  const failed = (why: string): MetricFailure => ({
    failure: `FailedGet${type}Metric`,
    message: `unable to get ${name}: ${why}`,
  });
  if ("error" in reading) return failed(reading.error);
  if (reading.samples.length === 0) return failed("no metrics returned from the metrics API");
  if (targetValue(target) <= 0) return failed("the target value must be positive");
  const estimate =
    fromDemand(spec, reading.demand, workload, now) ??
    (pods === undefined ? fromTotal : fromPods)(reading.samples, target, workload, tolerances);
  if (typeof estimate === "string") return failed(estimate);
  const { replicas, current } = estimate;
  if (reading.incomplete !== undefined && replicas < workload.specReplicas) return failed(reading.incomplete);
  if (object !== undefined) {
    return { replicas, name, status: { type, object: { metric, current, describedObject: object.describedObject } } };
  }
  return { replicas, name, status: { type, [pods === undefined ? "external" : "pods"]: { metric, current } } };
}

/** Estimates from the requests for a compose service. Returns undefined for other metrics and workloads. */
function fromDemand(
  spec: MetricSpec,
  demand: Demand | undefined,
  workload: Workload,
  now: number,
): Estimate | undefined {
  const figure = requestMetricOf(spec)?.figure;
  if (workload.service === undefined || figure === undefined || demand === undefined) return undefined;
  const replicas = replicasForRequests(figure, demand, targetValue(spec.object!.target) / 1000, workload, now);
  const milli = (demand[figure].recent * 1000) / Math.max(1, workload.statusReplicas);
  return { replicas, current: { averageValue: format(milli) } };
}

function fromPods(
  samples: readonly Sample[],
  target: MetricTarget,
  workload: Workload,
  tolerances: Tolerances,
): Estimate {
  const desired = targetValue(target);
  const byPod = new Map(samples.map(({ name, milli }) => [name, milli]));
  const measured: { used: number; desired: number }[] = [];
  const missing: number[] = [];
  const unready: number[] = [];
  for (const { pod } of workload.pods.filter((one) => isActive(one.pod))) {
    const used = byPod.get(pod.metadata.name);
    if (pod.status?.phase === "Pending") unready.push(desired);
    else if (used === undefined) missing.push(desired);
    else measured.push({ used, desired });
  }
  if (measured.length === 0) return "did not receive metrics for targeted pods (pods might be unready)";
  const { used, next } = replicasFor({ measured, missing, unready }, workload.specReplicas, 1, tolerances);
  return { replicas: next, current: { averageValue: format(used / measured.length) } };
}

/** Estimates from one value for the whole workload. The series of an external metric are added up. */
function fromTotal(
  samples: readonly Sample[],
  target: MetricTarget,
  workload: Workload,
  tolerances: Tolerances,
): Estimate {
  const { specReplicas, statusReplicas, pods } = workload;
  const total = samples.reduce((sum, { milli }) => sum + milli, 0);
  const ratio = total / targetValue(target);
  if (isAverage(target)) {
    // The tolerance refers to the desired size, so that a rollout's surge pods cause no scaling.
    const replicas = isWithin(tolerances, ratio / specReplicas) ? specReplicas : Math.ceil(ratio);
    return { replicas, current: { averageValue: format(total / Math.max(1, statusReplicas)) } };
  }
  const current = { value: format(total) };
  if (isWithin(tolerances, ratio)) return { replicas: specReplicas, current };
  if (pods.length === 0) return "no pods returned by selector while calculating replica count";
  const replicas = Math.ceil(ratio * pods.filter(({ pod }) => isActive(pod) && isReady(pod)).length);
  // Unready and surge pods skew the count. Never scale down when above the target, or up when below it.
  return { replicas: (ratio > 1 ? Math.max : Math.min)(replicas, specReplicas), current };
}

function isAverage({ type, value, averageValue }: MetricTarget): boolean {
  return averageValue !== undefined && (type !== "Value" || value === undefined);
}

function targetValue(target: MetricTarget): number {
  return parseQuantity((isAverage(target) ? target.averageValue : target.value) ?? "0").milli;
}

function format(milli: number): string {
  return Quantity.ofMilli(milli).toString();
}
