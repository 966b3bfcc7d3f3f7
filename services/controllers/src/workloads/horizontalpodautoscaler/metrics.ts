import {
  type MetricSpec,
  type MetricStatus,
  type MetricTarget,
  type Pod,
  Quantity,
  findCondition,
  parseQuantity,
} from "@trireme/api";
import type { PodUsage } from "@trireme/bus";

/**
 * Kubernetes' CPU initialization period: for this long after a pod starts, its CPU usage counts only if it is ready.
 */
const CPU_INITIALIZATION_MS = 5 * 60_000;
/**
 * Fraction of a sample's window that must fall after the pod became ready. Kubernetes requires the whole window, but
 * here windows begin at container start, so that would delay the first usable sample.
 */
const READY_SHARE = 0.5;
/** Kubernetes' initial readiness delay: a pod that became unready this soon after its start has never been ready. */
const INITIAL_READINESS_MS = 30_000;
/** Kubernetes' default tolerance. Scaling on smaller deviations would oscillate. */
export const DEFAULT_TOLERANCE = 0.1;

/** A pod and its usage, if known. */
export interface MeasuredPod {
  readonly pod: Pod;
  readonly usage: (PodUsage & { readonly atMs: number }) | undefined;
}

/** How far usage may deviate from the target, as a fraction, without triggering scaling. */
export interface Tolerances {
  readonly up: number;
  readonly down: number;
}

/** The replica count recommended by one metric. */
export interface Recommendation {
  readonly replicas: number;
  readonly status: MetricStatus;
  /** Metric name used in messages, e.g. `cpu resource utilization (percentage of request)`. */
  readonly name: string;
}

interface Source {
  readonly name: string;
  readonly container: string | undefined;
  readonly target: MetricTarget;
}

/** Why a metric produced no recommendation. Reported as a status condition. */
export interface MetricFailure {
  readonly failure: string;
  readonly message: string;
}

/** Computes a resource metric's recommended replica count as Kubernetes does, or returns why the metric is unavailable. */
export function recommend(
  metric: MetricSpec,
  replicas: number,
  pods: readonly MeasuredPod[],
  tolerances: Tolerances,
  now: number,
): Recommendation | MetricFailure {
  const source = sourceOf(metric);
  if (source === undefined) {
    return { failure: "InvalidMetricSourceType", message: `unknown metric source type "${metric.type}"` };
  }
  const { name, container, target } = source;
  const of = container === undefined ? "" : ` of container ${container}`;
  const share = target.averageUtilization;
  const perPod = share === undefined ? amountOf(name, target.averageValue ?? "0") : undefined;
  const groups = groupPods(source, pods, perPod, now);
  if (typeof groups === "string") {
    const what = `${name} ${share === undefined ? "usage" : "utilization"}${of}`;
    const failure = container === undefined ? "FailedGetResourceMetric" : "FailedGetContainerResourceMetric";
    return { failure, message: `failed to get ${what}: ${groups}` };
  }
  const { used, desired, next } = replicasFor(groups, replicas, (share ?? 100) / 100, tolerances);
  const averageValue = quantityOf(name, Math.ceil(used / groups.measured.length));
  const current =
    share === undefined ? { averageValue } : { averageUtilization: Math.floor((used * 100) / desired), averageValue };
  const status: MetricStatus =
    container === undefined
      ? { type: "Resource", resource: { name, current } }
      : { type: "ContainerResource", containerResource: { name, container, current } };
  const description = share === undefined ? `${name} resource` : `${name} resource utilization (percentage of request)`;
  return { replicas: next, status, name: `${description}${of}` };
}

function sourceOf(metric: MetricSpec): Source | undefined {
  if (metric.type === "Resource" && metric.resource !== undefined) return { ...metric.resource, container: undefined };
  return metric.type === "ContainerResource" ? metric.containerResource : undefined;
}

/** A pod's usage and its request or target. */
interface Amount {
  readonly used: number;
  readonly desired: number;
}

interface PodGroups {
  readonly measured: readonly Amount[];
  /** Requests or target values of the pods with missing metrics. */
  readonly missing: readonly number[];
  /** Requests or target values of the pods that are not ready yet. */
  readonly unready: readonly number[];
}

/**
 * Groups pods into measured, missing and unready. Returns an error message if a resource request is missing or no pod
 * has usable metrics.
 */
function groupPods(
  { name, container }: Source,
  pods: readonly MeasuredPod[],
  perPod: number | undefined,
  now: number,
): PodGroups | string {
  const measured: Amount[] = [];
  const missing: number[] = [];
  const unready: number[] = [];
  for (const { pod, usage } of pods) {
    if (pod.metadata.deletionTimestamp !== undefined || pod.status?.phase === "Failed") continue;
    const desired = perPod ?? requestOf(pod, name, container);
    if (typeof desired === "string") return desired;
    const from = container === undefined ? usage : usage?.containers[container];
    if (pod.status?.phase === "Pending") unready.push(desired);
    else if (from === undefined || usage === undefined) missing.push(desired);
    else if (name === "cpu" && isStarting(pod, usage, now)) unready.push(desired);
    else measured.push({ used: name === "cpu" ? from.cpuMillis : from.memoryBytes, desired });
  }
  if (measured.length > 0) return { measured, missing, unready };
  const reason = pods.length === 0 ? "no pods found" : "no recent measurements, or pods are not ready yet";
  return `unable to get metrics for resource ${name}: ${reason}`;
}

/** Whether a pod is still starting, so that its CPU usage is not representative. */
function isStarting(pod: Pod, { atMs, windowMs }: { atMs: number; windowMs: number }, now: number): boolean {
  const ready = findCondition(pod.status, "Ready");
  const { startTime } = pod.status ?? {};
  if (ready?.lastTransitionTime === undefined || startTime === undefined) return true;
  const startMs = Date.parse(startTime);
  const changedMs = Date.parse(ready.lastTransitionTime);
  if (startMs + CPU_INITIALIZATION_MS > now) {
    return ready.status !== "True" || atMs < changedMs + windowMs * READY_SHARE;
  }
  return ready.status !== "True" && startMs + INITIAL_READINESS_MS > changedMs;
}

/** Returns a pod's request for a resource, or an error if a container has none. */
export function requestOf(pod: Pod, name: string, only: string | undefined): number | string {
  let sum = 0;
  const sidecars = (pod.spec.initContainers ?? []).filter(({ restartPolicy }) => restartPolicy === "Always");
  for (const { name: container, resources } of [...pod.spec.containers, ...sidecars]) {
    if (only !== undefined && container !== only) continue;
    const request = resources?.requests?.[name];
    if (request === undefined) {
      return `missing request for ${name} in container ${container} of Pod ${pod.metadata.name}`;
    }
    sum += amountOf(name, request);
  }
  return sum > 0 ? sum : `missing request for ${name} in Pod ${pod.metadata.name}`;
}

/** Parses a quantity into millicores for CPU, or bytes for other resources. */
function amountOf(name: string, text: string): number {
  const quantity = parseQuantity(text);
  return name === "cpu" ? quantity.milli : quantity.value;
}

function quantityOf(name: string, amount: number): string {
  return name === "cpu" ? Quantity.ofMilli(amount).toString() : Quantity.of(amount).toString();
}

/** Whether the ratio of a value to its target is too close to 1 to cause scaling. */
export function isWithin({ up, down }: Tolerances, ratio: number): boolean {
  return ratio >= 1 - down && ratio <= 1 + up;
}

/** Returns the sums over the measured pods, and the replica count at which each pod uses `share` of its desired value. */
export function replicasFor(
  { measured, missing, unready }: PodGroups,
  replicas: number,
  share: number,
  tolerances: Tolerances,
): { readonly used: number; readonly desired: number; readonly next: number } {
  const used = measured.reduce((sum, one) => sum + one.used, 0);
  const desired = measured.reduce((sum, one) => sum + one.desired, 0);
  const ratio = used / desired / share;
  const isUp = ratio > 1;
  const withUnready = unready.length > 0 && isUp;
  if (!withUnready && missing.length === 0) {
    return { used, desired, next: isWithin(tolerances, ratio) ? replicas : Math.ceil(ratio * measured.length) };
  }
  // Be conservative about pods with missing metrics: assume no usage on scale-up and full usage on scale-down.
  const assumed = [
    ...measured,
    ...missing.map((one) => ({ used: isUp ? 0 : one * Math.max(1, share), desired: one })),
    ...(withUnready ? unready.map((one) => ({ used: 0, desired: one })) : []),
  ];
  const adjusted =
    assumed.reduce((sum, one) => sum + one.used, 0) / assumed.reduce((sum, one) => sum + one.desired, 0) / share;
  const isReversed = (isUp && adjusted < 1) || (!isUp && adjusted > 1);
  const next = Math.ceil(adjusted * assumed.length);
  const isOpposite = (adjusted < 1 && next > replicas) || (adjusted > 1 && next < replicas);
  return { used, desired, next: isWithin(tolerances, adjusted) || isReversed || isOpposite ? replicas : next };
}
