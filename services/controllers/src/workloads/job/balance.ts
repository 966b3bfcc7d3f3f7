import { type Job, type Pod, isPodTerminal } from "@trireme/api";
import { backoffDelay, isFuture } from "@trireme/base";
import { isActive, podFinishTime } from "../../shared/ownership.ts";
import { rankForDeletion } from "../replicaset/rank.ts";
import { type Attempt, indexOf, isIndexed } from "./indexes.ts";
import { type Results, waitsForTermination } from "./tracking.ts";

// Kubernetes' limit on pods created per reconciliation.
const MAX_CREATES_PER_RECONCILE = 500;
// Pod failure backoff, as in Kubernetes. Doubles with each failure since the last success.
const FAILURE_BACKOFF = { baseMs: 10_000, maxMs: 600_000 };

/** A pod to create. `index` is set for Indexed Jobs, and `attempt` for those with `backoffLimitPerIndex`. */
export interface NewPod {
  readonly index?: number;
  readonly attempt?: Attempt;
}

export interface Balance {
  readonly missing?: readonly NewPod[];
  readonly surplus?: readonly Pod[];
  /** Time until the next backoff ends. */
  readonly backoffMs?: number;
}

/** Returns the pods that a running Job must create or delete now. */
export function balance(job: Job, pods: readonly Pod[], results: Results, now: number): Balance {
  const active = pods.filter(isActive);
  const desired = desiredActive(job, results, active.length);
  const surplus = surplusPods(job, active, results, desired);
  if (surplus.length > 0) return { surplus };
  const running = waitsForTermination(job) ? pods.filter((pod) => !hasStopped(pod)) : active;
  const count = Math.min(desired - running.length, MAX_CREATES_PER_RECONCILE);
  if (count <= 0) return {};
  if (job.spec.backoffLimitPerIndex === undefined) {
    const backoffMs = remainingBackoff(pods, now);
    if (backoffMs > 0) return { backoffMs };
    if (!isIndexed(job)) return { missing: Array.from({ length: count }, () => ({})) };
  }
  const taken = new Set(running.map(indexOf));
  const byIndex = Map.groupBy(pods, indexOf);
  const missing: NewPod[] = [];
  let backoffMs = Infinity;
  for (let index = 0; index < (job.spec.completions ?? 0) && missing.length < count; index++) {
    if (taken.has(index) || !needsPod(job, results, index)) continue;
    if (job.spec.backoffLimitPerIndex === undefined) {
      missing.push({ index });
      continue;
    }
    const delay = remainingBackoff(byIndex.get(index) ?? [], now);
    if (delay > 0) backoffMs = Math.min(backoffMs, delay);
    else missing.push({ index, attempt: results.retries.get(index) ?? { failures: 0, ignored: 0 } });
  }
  return { missing, backoffMs };
}

/** Whether a pod has terminated, or only finalizers keep it in the API. */
export function hasStopped(pod: Pod): boolean {
  return isPodTerminal(pod) || pod.metadata.deletionGracePeriodSeconds === 0;
}

function desiredActive({ spec }: Job, { succeeded, failedIndexes }: Results, active: number): number {
  const { parallelism = 1, completions } = spec;
  if (completions === undefined) return succeeded.total > 0 ? Math.min(active, parallelism) : parallelism;
  return Math.min(parallelism, Math.max(0, completions - succeeded.total - failedIndexes.size));
}

/** Returns the active pods beyond the desired number, and those whose index is invalid, finished or duplicated. */
function surplusPods(job: Job, active: readonly Pod[], results: Results, desired: number): Pod[] {
  const kept = new Set<Pod | number>();
  const surplus: Pod[] = [];
  for (const pod of rankForDeletion(active, []).toReversed()) {
    const isUseful = !isIndexed(job) || (needsPod(job, results, indexOf(pod)) && !kept.has(indexOf(pod)));
    if (isUseful && kept.size < desired) kept.add(isIndexed(job) ? indexOf(pod) : pod);
    else surplus.push(pod);
  }
  return surplus;
}

function needsPod({ spec }: Job, { completedIndexes, failedIndexes }: Results, index: number): boolean {
  return index < (spec.completions ?? 0) && !completedIndexes.has(index) && !failedIndexes.has(index);
}

function remainingBackoff(pods: readonly Pod[], now: number): number {
  const ended = (phase: string): number[] =>
    pods
      .filter((pod) => pod.status?.phase === phase)
      .map(podFinishTime)
      .filter((time) => !isFuture(time, now));
  const lastSuccess = latest(ended("Succeeded"));
  const failures = ended("Failed").filter((time) => time > lastSuccess);
  if (failures.length === 0) return 0;
  return latest(failures) + backoffDelay(FAILURE_BACKOFF, failures.length - 1) - now;
}

function latest(times: readonly number[]): number {
  return times.reduce((a, b) => Math.max(a, b), -Infinity);
}
