/**
 * The replicas that a compose service needs. Kubernetes' rules follow a long mean in limited steps, and lose most of a
 * rush. These rules grow on the shortest window that shows more than noise, in one step. Knative's panic mode is the
 * model.
 */
import { type Pod, findCondition } from "@trireme/api";
import { DEMAND_WINDOWS_MS, type Demand, type Means } from "@trireme/bus";
import { isActive, isReady } from "../../shared/ownership.ts";
import { DEFAULT_TOLERANCE, type MeasuredPod, requestOf } from "./metrics.ts";
import type { RequestMetric } from "./requests.ts";

/** Random arrivals exceed their mean by this many standard deviations in about one of 700 windows. */
const DEVIATIONS = 3;
/** Small counts exceed it more often, unless this many requests are added. */
const SKEW = 2;
/** `concurrent_requests` is also a limit, so a service aims at this part of it. It is Knative's default. */
const OPEN_UTILIZATION = 0.7;
/** For this long after it has become ready, a program may still load code and fill its caches. */
const WARM_UP_MS = 30_000;
/** A container that has run this long is warm, even if its healthcheck keeps changing its readiness. */
const MAX_START_MS = 5 * 60_000;

const RECENT_SECONDS = DEMAND_WINDOWS_MS.recent / 1000;
const WINDOWS = ["latest", "recent", "long"] as const;

/** The desired size and the pods of a service. */
export interface ServiceSize {
  readonly specReplicas: number;
  readonly pods: readonly MeasuredPod[];
}

/** Returns the replicas for a target of requests for each replica: per second, or at once. */
export function replicasForRequests(
  figure: RequestMetric["figure"],
  demand: Demand,
  target: number,
  size: ServiceSize,
  now: number,
): number {
  if (figure === "arrivals") {
    const { answers, arrivals } = demand;
    const needed = replicasForMeans(arrivals, target, 1000, size.specReplicas);
    // Arrivals above the target are no noise if the service falls behind them.
    const isBehind = arrivals.recent > answers.recent * (1 + DEFAULT_TOLERANCE) + SKEW / RECENT_SECONDS;
    return isBehind ? Math.max(needed, Math.ceil(arrivals.recent / target)) : needed;
  }
  const needed = replicasForMeans(demand.open, target * OPEN_UTILIZATION, DEMAND_WINDOWS_MS.latest, size.specReplicas);
  // A queue grows with every second of an overload, but the replicas need only keep up with the arrivals.
  const answers = Math.max(demand.answers.latest, demand.answers.recent);
  const arrivals = Math.max(demand.arrivals.latest, demand.arrivals.recent);
  const serving = size.pods.filter(({ pod }) => isActive(pod) && now - readySince(pod) >= DEMAND_WINDOWS_MS.recent);
  if (answers === 0 || serving.length === 0) return needed;
  const keepingUp = Math.ceil((serving.length * arrivals) / answers / OPEN_UTILIZATION);
  return Math.min(needed, Math.max(keepingUp, size.specReplicas));
}

/**
 * Returns the replicas for a figure that is the mean of one Poisson count in each `countMs`. A window adds replicas
 * only if it exceeds their target by more than its noise. A smaller figure keeps them, so that noise alone cannot move
 * the size back and forth.
 */
function replicasForMeans(means: Means, perReplica: number, countMs: number, current: number): number {
  const noiseOf = (mean: number, window: keyof Means): number => {
    const counts = DEMAND_WINDOWS_MS[window] / countMs;
    return (DEVIATIONS * Math.sqrt(mean * counts) + SKEW) / counts;
  };
  const capacity = current * perReplica;
  const exceeding = WINDOWS.filter(
    (window) => means[window] > capacity + Math.max(capacity * DEFAULT_TOLERANCE, noiseOf(capacity, window)),
  );
  // A longer window still shows a load that has ended.
  if (exceeding.length > 0 && means.latest > capacity)
    return Math.ceil(Math.max(...exceeding.map((window) => means[window])) / perReplica);
  const isBurst = means.latest > means.long + 2 * noiseOf(means.long, "latest");
  return shrunk(Math.max(means.long, means.recent, isBurst ? means.latest : 0) / perReplica, current);
}

/** Returns the size for a load of `needed` replicas that is no reason to grow. */
function shrunk(needed: number, current: number): number {
  return needed >= current * (1 - DEFAULT_TOLERANCE) ? current : Math.ceil(needed);
}

/**
 * Returns the replicas at which each uses `percent` of its reserved CPU, and the percentage that they use now. Returns
 * a message if no pod is measured.
 */
export function replicasForCpu(
  percent: number,
  demand: Demand | undefined,
  { specReplicas, pods }: ServiceSize,
  now: number,
): { readonly replicas: number; readonly percent: number; readonly cpuMillis: number } | string {
  const placed = pods.filter(({ pod }) => isActive(pod) && pod.spec.nodeName !== undefined);
  const measured: { cpuMillis: number; share: number; isWarm: boolean }[] = [];
  for (const { pod, usage } of placed) {
    const request = requestOf(pod, "cpu", undefined);
    if (typeof request === "string") return request;
    if (usage === undefined) continue;
    measured.push({ cpuMillis: usage.cpuMillis, share: usage.cpuMillis / request, isWarm: isWarm(pod, now) });
  }
  if (measured.length === 0) return "no recent measurements";
  const reading = {
    percent: Math.floor(100 * meanOf(measured.map(({ share }) => share))),
    cpuMillis: Math.ceil(meanOf(measured.map(({ cpuMillis }) => cpuMillis))),
  };
  const warm = measured.filter((one) => one.isWarm);
  // Only warm pods count, so neither a busy start nor the extra pods of a release add replicas.
  const load = warm.reduce((sum, { share }) => sum + share, 0) / (percent / 100);
  const needed = load > warm.length ? load * shortfallOf(demand) : load;
  if (needed > specReplicas * (1 + DEFAULT_TOLERANCE)) return { ...reading, replicas: Math.ceil(needed) };
  return { ...reading, replicas: warm.length < placed.length ? specReplicas : shrunk(needed, specReplicas) };
}

/** Returns the arrivals for each answer. A full pod cannot use more CPU, so its use shows only what it answers. */
function shortfallOf(demand: Demand | undefined): number {
  if (demand === undefined) return 1;
  // The long window still has the answers from before the visitors began to leave.
  const answers = Math.max(demand.answers.recent, demand.answers.long);
  return answers === 0 ? 1 : Math.max(1, demand.arrivals.recent / answers);
}

/** Returns Infinity for a pod that is not ready. */
function readySince({ status }: Pod): number {
  return Date.parse(findCondition(status, "Ready", "True")?.lastTransitionTime ?? "") || Infinity;
}

function isWarm(pod: Pod, now: number): boolean {
  const containers = pod.status?.containerStatuses ?? [];
  if (containers.length === 0 || containers.some(({ started }) => started !== true)) return false;
  const startedMs = Math.max(...containers.map(({ state }) => Date.parse(state?.running?.startedAt ?? "")));
  // A pod that has passed its start, and then fails its healthcheck, may do so because it is full.
  const sinceMs = isReady(pod) ? Math.max(startedMs, readySince(pod)) : startedMs;
  return now - sinceMs >= WARM_UP_MS || now - startedMs >= MAX_START_MS;
}

const meanOf = (values: readonly number[]): number => values.reduce((sum, one) => sum + one, 0) / values.length;
