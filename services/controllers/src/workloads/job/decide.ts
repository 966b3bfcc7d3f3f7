import {
  type Job,
  type JobCondition,
  type JobStatus,
  type Pod,
  findCondition,
  finishedCondition,
  formatTime,
  isConditionTrue,
} from "@trireme/api";
import { type Cutoff, msUntilExpired } from "@trireme/base";
import { claim, isActive, isReady } from "../../shared/ownership.ts";
import { type Balance, type NewPod, balance, hasStopped } from "./balance.ts";
import { formatIndexes } from "./indexes.ts";
import { satisfiedRule } from "./policies.ts";
import { type Results, isTracked, resultsOf, targetCondition } from "./tracking.ts";

/** Value of `managedBy` for the built-in controller. */
const BUILT_IN_CONTROLLER = "kubernetes.io/job-controller";

/** Observed state of a Job, reflecting all of the controller's own writes. */
export interface JobObserved {
  readonly job: Job;
  /** Pods in the namespace that the Job controls or may adopt. */
  readonly pods: readonly Pod[];
  /** Whether a node's agent has stopped reporting. */
  readonly isLost: (node: string) => boolean;
  readonly cutoff: Cutoff;
}

export type JobAction =
  | { readonly type: "adopt" | "release" | "delete"; readonly pod: Pod }
  /** Adds or removes the tracking finalizer. Must succeed before the same pod is deleted. */
  | { readonly type: "track" | "untrack"; readonly pod: Pod }
  | ({ readonly type: "create" } & NewPod)
  /** Deletes the Job because its ttlSecondsAfterFinished has elapsed. */
  | { readonly type: "expire" };

export interface JobDecision {
  readonly actions: readonly JobAction[];
  readonly status: JobStatus;
  readonly requeueAfterMs?: number;
}

/** Returns the changes to a Job's pods for this reconciliation, and its new status. */
export function decideJob(observed: JobObserved, now: number): JobDecision {
  const { cutoff, job } = observed;
  const status = job.status ?? {};
  const { selector, managedBy = BUILT_IN_CONTROLLER } = job.spec;
  if (selector === undefined || managedBy !== BUILT_IN_CONTROLLER) return decideExpiry(job, status, cutoff);
  const { owned, adopt, release } = claim(job, selector, observed.pods);
  if (finishTime(job) !== undefined || job.metadata.deletionTimestamp !== undefined) {
    const expiry = decideExpiry(job, status, cutoff);
    return { ...expiry, actions: [...each("untrack", [...owned, ...release].filter(isTracked)), ...expiry.actions] };
  }
  // Ownership changes first, because the counts depend on it. The writes requeue the key.
  if (adopt.length + release.length > 0)
    return { actions: [...each("adopt", adopt), ...each("release", release)], status };

  const results = resultsOf(job, owned);
  const counts = countsOf(owned, results, observed.isLost);
  const active = owned.filter(isActive);
  const untrack = each("untrack", results.untrack);
  const startTime = status.startTime ?? formatTime(now);
  const end = finishReason(job, results, active, now);
  if (end !== undefined) {
    const isFinal = owned.every((pod) => hasStopped(pod) && !isTracked(pod));
    const conditions = finishConditions(status.conditions ?? [], end, isFinal, now);
    const completion = isFinal && end.type === "Complete" ? { completionTime: formatTime(now) } : {};
    // Pods are deleted only once the outcome is stored, since their termination would otherwise change it.
    const stop = targetCondition(job) === undefined ? [] : each("delete", active);
    return { actions: [...untrack, ...stop], status: { ...counts, conditions, startTime, ...completion } };
  }

  const isSuspended = job.spec.suspend === true;
  const change: Balance = isSuspended ? { surplus: active } : balance(job, owned, results, now);
  const delay = isSuspended ? Infinity : Math.min(change.backoffMs ?? Infinity, msToDeadline(job, startTime, now));
  const conditions = [...suspendConditions(status.conditions ?? [], isSuspended, now)];
  return {
    actions: [...untrack, ...balanceActions(change, active)],
    status: { ...counts, conditions, ...(isSuspended ? {} : { startTime }) },
    ...(delay === Infinity ? {} : { requeueAfterMs: Math.max(delay, 1) }),
  };
}

function balanceActions({ missing = [], surplus = [] }: Balance, active: readonly Pod[]): JobAction[] {
  // Surplus pods lose their finalizer first, so that they do not count as failures.
  if (surplus.length > 0) return [...each("untrack", surplus.filter(isTracked)), ...each("delete", surplus)];
  const untracked = active.filter((pod) => !isTracked(pod));
  return [...each("track", untracked), ...missing.map((pod) => ({ type: "create" as const, ...pod }))];
}

function each(type: Extract<JobAction, { pod: Pod }>["type"], pods: readonly Pod[]): JobAction[] {
  return pods.map((pod) => ({ type, pod }));
}

interface FinishReason {
  readonly type: "Complete" | "Failed";
  readonly reason: string;
  readonly message: string;
}

/**
 * Returns why the Job should finish, or undefined if it should keep running. A reason in the status is final. As in
 * Kubernetes, failure takes precedence over success.
 */
function finishReason(job: Job, results: Results, active: readonly Pod[], now: number): FinishReason | undefined {
  const target = targetCondition(job);
  if (target !== undefined) {
    const { type, reason = "", message = "" } = target;
    return { type: type === "FailureTarget" ? "Failed" : "Complete", reason, message };
  }
  const { backoffLimit = 6, maxFailedIndexes = Infinity, completions, suspend } = job.spec;
  const { succeeded, failed, completedIndexes, failedIndexes, fatal } = results;
  if (fatal !== undefined) return failure("PodFailurePolicy", fatal);
  if (failed.total > backoffLimit || hasRestartedTooOften(job, active)) {
    return failure("BackoffLimitExceeded", "Job has reached the specified backoff limit");
  }
  if (suspend !== true && msToDeadline(job, job.status?.startTime, now) <= 0) {
    return failure("DeadlineExceeded", "Job was active longer than specified deadline");
  }
  if (failedIndexes.size > maxFailedIndexes) {
    return failure("MaxFailedIndexesExceeded", "Job has exceeded the specified maximal number of failed indexes");
  }
  if (failedIndexes.size > 0 && failedIndexes.size + completedIndexes.size >= (completions ?? 0)) {
    return failure("FailedIndexes", "Job has failed indexes");
  }
  const rule = satisfiedRule(job, completedIndexes);
  if (rule !== undefined)
    return { type: "Complete", reason: "SuccessPolicy", message: `Matched rules at index ${rule}` };
  // A work-queue Job (no `completions`) is complete once any pod has succeeded and none are active.
  if (succeeded.total < (completions ?? 1) || active.length > 0) return undefined;
  return { type: "Complete", reason: "CompletionsReached", message: "Reached expected number of succeeded pods" };
}

function failure(reason: string, message: string): FinishReason {
  return { type: "Failed", reason, message };
}

/** Whether container restarts under restartPolicy OnFailure have exhausted the backoff limit. */
function hasRestartedTooOften({ spec }: Job, active: readonly Pod[]): boolean {
  if (spec.template.spec.restartPolicy !== "OnFailure") return false;
  const { backoffLimit = 6 } = spec;
  const restarts = active
    .flatMap((pod) => [...(pod.status?.initContainerStatuses ?? []), ...(pod.status?.containerStatuses ?? [])])
    .reduce((sum, container) => sum + container.restartCount, 0);
  return backoffLimit === 0 ? restarts > 0 : restarts >= backoffLimit;
}

/** Applies `ttlSecondsAfterFinished`, also to Jobs that another controller manages. */
function decideExpiry(job: Job, status: JobStatus, cutoff: Cutoff): JobDecision {
  const ttl = job.spec.ttlSecondsAfterFinished;
  const finished = finishTime(job);
  if (ttl === undefined || finished === undefined || job.metadata.deletionTimestamp !== undefined) {
    return { actions: [], status };
  }
  const left = msUntilExpired(finished, ttl * 1000, cutoff);
  return left > 0 ? { actions: [], status, requeueAfterMs: left } : { actions: [{ type: "expire" }], status };
}

/** Returns when the Job finished, or undefined if it has not. */
export function finishTime({ status }: Job): number | undefined {
  const end = finishedCondition(status);
  return end === undefined ? undefined : Date.parse(end.lastTransitionTime ?? "1970-01-01T00:00:00Z");
}

function msToDeadline({ spec }: Job, startTime: string | undefined, now: number): number {
  if (spec.activeDeadlineSeconds === undefined || startTime === undefined) return Infinity;
  return Date.parse(startTime) + Number(spec.activeDeadlineSeconds) * 1000 - now;
}

function finishConditions(
  conditions: readonly JobCondition[],
  end: FinishReason,
  isFinal: boolean,
  now: number,
): JobCondition[] {
  const target = end.type === "Complete" ? "SuccessCriteriaMet" : "FailureTarget";
  const types = isFinal ? [target, end.type] : [target];
  const added = types.filter((type) => !isConditionTrue({ conditions }, type));
  const { reason, message } = end;
  return [...conditions, ...added.map((type) => condition(type, "True", reason, message, now))];
}

function suspendConditions(
  conditions: readonly JobCondition[],
  isSuspended: boolean,
  now: number,
): readonly JobCondition[] {
  const before = findCondition({ conditions }, "Suspended");
  const status = isSuspended ? "True" : "False";
  if (before?.status === status || (before === undefined && !isSuspended)) return conditions;
  const others = conditions.filter((one) => one !== before);
  const [reason, message] = isSuspended ? ["JobSuspended", "Job suspended"] : ["JobResumed", "Job resumed"];
  return [...others, condition("Suspended", status, reason!, message!, now)];
}

function condition(type: string, status: string, reason: string, message: string, now: number): JobCondition {
  const time = formatTime(now);
  return { type, status, reason, message, lastProbeTime: time, lastTransitionTime: time };
}

/** Returns the fields of the status that count pods and indexes. */
function countsOf(pods: readonly Pod[], results: Results, isLost: JobObserved["isLost"]): JobStatus {
  const { succeeded, failed, completedIndexes, failedIndexes } = results;
  const active = pods.filter(isActive);
  return {
    ...(active.length === 0 ? {} : { active: active.length }),
    ...(succeeded.counted === 0 ? {} : { succeeded: succeeded.counted }),
    ...(failed.counted === 0 ? {} : { failed: failed.counted }),
    ...(completedIndexes.size === 0 ? {} : { completedIndexes: formatIndexes(completedIndexes) }),
    ...(failedIndexes.size === 0 ? {} : { failedIndexes: formatIndexes(failedIndexes) }),
    ready: active.filter((pod) => isReady(pod) && !isLost(pod.spec.nodeName ?? "")).length,
    terminating: pods.filter((pod) => !isActive(pod) && !hasStopped(pod)).length,
    uncountedTerminatedPods: {
      ...(succeeded.uncounted.length === 0 ? {} : { succeeded: [...succeeded.uncounted] }),
      ...(failed.uncounted.length === 0 ? {} : { failed: [...failed.uncounted] }),
    },
  };
}
