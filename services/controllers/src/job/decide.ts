import { type Job, type JobCondition, type JobStatus, type Pod, formatTime, isPodTerminal } from "@trireme/api";
import { claim, isActive, isReady, podFinishTime } from "../ownership.ts";
import { rankForDeletion } from "../replicaset/rank.ts";
import { formatIndexes, parseIndexes } from "./indexes.ts";
import { matchFailurePolicy, satisfiedRule } from "./policies.ts";

// Kubernetes' limit on pods created per reconciliation.
const MAX_CREATES_PER_RECONCILE = 500;
// Pod failure backoff, as in Kubernetes. Doubles with each failure since the last success.
const FIRST_BACKOFF_MS = 10_000;
const MAX_BACKOFF_MS = 600_000;

/** Annotation and label key that holds a pod's completion index in an Indexed Job. */
export const INDEX_KEY = "batch.kubernetes.io/job-completion-index";
/** Value of `managedBy` for the built-in controller. */
const BUILT_IN_CONTROLLER = "kubernetes.io/job-controller";

/** Observed state of a Job, reflecting all of the controller's own writes. */
export interface JobObserved {
  readonly job: Job;
  /** Pods in the namespace that the Job controls or may adopt. */
  readonly pods: readonly Pod[];
  /** Whether a node's agent has stopped reporting. */
  readonly isLost: (node: string) => boolean;
}

export type JobAction =
  | { readonly type: "adopt" | "release" | "delete"; readonly pod: Pod }
  /** Creates one pod per entry. Each entry is a completion index, or undefined for a NonIndexed Job. */
  | { readonly type: "create"; readonly indexes: readonly (number | undefined)[] }
  /** Deletes the Job because its ttlSecondsAfterFinished has elapsed. */
  | { readonly type: "expire" };

export interface JobDecision {
  readonly actions: readonly JobAction[];
  readonly status: JobStatus;
  readonly requeueAfterMs?: number;
}

/** Returns the changes to a Job's pods for this reconciliation, and its new status. */
export function decideJob(observed: JobObserved, now: number): JobDecision {
  const { job } = observed;
  const status = job.status ?? {};
  if (job.spec.selector === undefined || (job.spec.managedBy ?? BUILT_IN_CONTROLLER) !== BUILT_IN_CONTROLLER)
    return { actions: [], status };
  if (finishTime(job) !== undefined) return decideFinished(job, status, now);
  const { owned, adopt, release } = claim(job, job.spec.selector, observed.pods);
  const pods = [...owned, ...adopt];
  const counts = countPods(job, pods, observed.isLost);
  const claims: JobAction[] = [
    ...adopt.map((pod) => ({ type: "adopt" as const, pod })),
    ...release.map((pod) => ({ type: "release" as const, pod })),
  ];
  if (job.metadata.deletionTimestamp !== undefined) {
    const started = status.startTime === undefined ? {} : { now };
    return { actions: claims, status: statusOf(job, counts, started) };
  }
  const end = finishReason(job, counts, now);
  if (end !== undefined) {
    const toDelete = counts.active.map((pod) => ({ type: "delete" as const, pod }));
    // Add the terminal condition only once no pods are active or terminating.
    const isFinal = counts.active.length + counts.terminating === 0;
    const conditions = finishConditions(status.conditions ?? [], end, isFinal, now);
    const completionTime = isFinal && end.type === "Complete" ? { completionTime: formatTime(now) } : {};
    return { actions: [...claims, ...toDelete], status: statusOf(job, counts, { conditions, now, ...completionTime }) };
  }
  if (job.spec.suspend === true) {
    const toDelete = counts.active.map((pod) => ({ type: "delete" as const, pod }));
    const conditions = suspendConditions(status.conditions ?? [], true, now);
    return { actions: [...claims, ...toDelete], status: statusOf(job, counts, { conditions }) };
  }
  const { actions, requeueAfterMs } = balance(job, counts, pods, now);
  const conditions = suspendConditions(status.conditions ?? [], false, now);
  const next = statusOf(job, counts, { conditions, now });
  const deadline = msToDeadline(job, next.startTime, now);
  const delay = Math.min(requeueAfterMs ?? Infinity, deadline ?? Infinity);
  return {
    actions: [...claims, ...actions],
    status: next,
    ...(delay === Infinity ? {} : { requeueAfterMs: Math.max(delay, 1) }),
  };
}

interface Counts {
  readonly active: readonly Pod[];
  readonly ready: number;
  readonly terminating: number;
  readonly succeeded: number;
  readonly failed: number;
  readonly completed: ReadonlySet<number>;
  readonly failedIndexes: ReadonlySet<number>;
  /** Failure message from a matching `podFailurePolicy` rule. */
  readonly fatal: string | undefined;
}

/**
 * Counts the Job's pods. The succeeded and failed counts never decrease, because counted pods may be deleted. Such a
 * deletion can hide a later completion and cause an extra pod to run; `completions` is only a lower bound.
 */
function countPods(job: Job, pods: readonly Pod[], isLost: (node: string) => boolean): Counts {
  const { status } = job;
  const active = pods.filter(isActive);
  const succeeded = pods.filter((pod) => pod.status?.phase === "Succeeded");
  const failures = pods
    .filter((pod) => pod.status?.phase === "Failed")
    .map((pod) => ({ pod, ...matchFailurePolicy(job, pod) }))
    .filter(({ action }) => action !== "Ignore");
  const completed = parseIndexes(status?.completedIndexes);
  for (const pod of isIndexed(job) ? succeeded : []) {
    const index = indexOf(pod);
    if (index !== undefined && index < (job.spec.completions ?? 0)) completed.add(index);
  }
  return {
    active,
    ready: active.filter((pod) => isReady(pod) && !isLost(pod.spec.nodeName ?? "")).length,
    terminating: pods.filter((pod) => !isPodTerminal(pod) && pod.metadata.deletionTimestamp !== undefined).length,
    succeeded: isIndexed(job) ? completed.size : Math.max(status?.succeeded ?? 0, succeeded.length),
    failed: Math.max(status?.failed ?? 0, failures.length),
    completed,
    failedIndexes: findFailedIndexes(job, failures),
    fatal: failures.find(({ action }) => action === "FailJob")?.message,
  };
}

/** Returns the indexes that have failed more often than `backoffLimitPerIndex` allows. They stay failed. */
function findFailedIndexes(
  { spec, status }: Job,
  failures: readonly { readonly pod: Pod; readonly action: string }[],
): ReadonlySet<number> {
  const limit = spec.backoffLimitPerIndex;
  if (limit === undefined) return new Set();
  const failed = parseIndexes(status?.failedIndexes);
  const counts = new Map<number, number>();
  for (const { pod, action } of failures) {
    const index = indexOf(pod);
    if (index === undefined) continue;
    const count = (counts.get(index) ?? 0) + 1;
    counts.set(index, count);
    if (count > limit || action === "FailIndex") failed.add(index);
  }
  return failed;
}

interface FinishReason {
  readonly type: "Complete" | "Failed";
  readonly reason: string;
  readonly message: string;
}

/**
 * Returns why the Job should finish, or undefined if it should keep running. A reason already in the status is final.
 */
function finishReason(job: Job, counts: Counts, now: number): FinishReason | undefined {
  const conditionOf = (type: string): JobCondition | undefined =>
    job.status?.conditions?.find((one) => one.type === type && one.status === "True");
  const target = conditionOf("FailureTarget");
  if (target !== undefined) {
    return { type: "Failed", reason: target.reason ?? "", message: target.message ?? "" };
  }
  const success = conditionOf("SuccessCriteriaMet");
  if (success !== undefined) {
    return { type: "Complete", reason: success.reason ?? "", message: success.message ?? "" };
  }
  if (counts.fatal !== undefined) return { type: "Failed", reason: "PodFailurePolicy", message: counts.fatal };
  const rule = satisfiedRule(job, counts.completed);
  if (rule !== undefined) {
    return { type: "Complete", reason: "SuccessPolicy", message: `Matched rules at index ${rule}` };
  }
  if (isComplete(job, counts)) {
    const message = "Reached expected number of succeeded pods";
    return { type: "Complete", reason: "CompletionsReached", message };
  }
  if (counts.failed > (job.spec.backoffLimit ?? 6) || hasRestartedTooOften(job, counts.active)) {
    const message = "Job has reached the specified backoff limit";
    return { type: "Failed", reason: "BackoffLimitExceeded", message };
  }
  const { maxFailedIndexes = Infinity, completions = 0 } = job.spec;
  if (counts.failedIndexes.size > maxFailedIndexes) {
    const message = "Job has exceeded the specified maximal number of failed indexes";
    return { type: "Failed", reason: "MaxFailedIndexesExceeded", message };
  }
  if (counts.failedIndexes.size > 0 && counts.failedIndexes.size + counts.completed.size >= completions) {
    return { type: "Failed", reason: "FailedIndexes", message: "Job has failed indexes" };
  }
  const left = job.spec.suspend === true ? undefined : msToDeadline(job, job.status?.startTime, now);
  if (left !== undefined && left <= 0) {
    const message = "Job was active longer than specified deadline";
    return { type: "Failed", reason: "DeadlineExceeded", message };
  }
  return undefined;
}

function isComplete({ spec }: Job, { succeeded, active }: Counts): boolean {
  // A work-queue Job (no `completions`) is complete once any pod has succeeded and none are active.
  if (spec.completions === undefined) return succeeded > 0 && active.length === 0;
  return succeeded >= spec.completions;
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

/** Returns the actions that create missing pods and delete surplus ones. */
function balance(
  job: Job,
  counts: Counts,
  pods: readonly Pod[],
  now: number,
): { actions: JobAction[]; requeueAfterMs?: number } {
  const desired = desiredActive(job, counts);
  const surplus = counts.active.length - desired;
  if (surplus > 0) {
    const toDelete = rankForDeletion(counts.active, []).slice(0, surplus);
    return { actions: toDelete.map((pod) => ({ type: "delete", pod })) };
  }
  const terminating = job.spec.podReplacementPolicy === "Failed" ? counts.terminating : 0;
  const missing = Math.min(-surplus - terminating, MAX_CREATES_PER_RECONCILE);
  if (missing <= 0) return { actions: [] };
  if (job.spec.backoffLimitPerIndex !== undefined) return createIndexes(job, counts, pods, missing, now);
  const delay = backoffMs(pods, now);
  if (delay > 0) return { actions: [], requeueAfterMs: delay };
  const indexes = isIndexed(job)
    ? missingIndexes(job, counts, missing)
    : Array.from({ length: missing }, () => undefined);
  return { actions: indexes.length === 0 ? [] : [{ type: "create", indexes }] };
}

/** Creates pods for missing indexes. With `backoffLimitPerIndex`, each index has its own backoff. */
function createIndexes(
  job: Job,
  counts: Counts,
  pods: readonly Pod[],
  count: number,
  now: number,
): { actions: JobAction[]; requeueAfterMs?: number } {
  const byIndex = Map.groupBy(pods, indexOf);
  const delays = new Map(
    missingIndexes(job, counts, Infinity).map((index) => [index, backoffMs(byIndex.get(index) ?? [], now)]),
  );
  const indexes = [...delays.keys()].filter((index) => delays.get(index)! <= 0).slice(0, count);
  const waiting = [...delays.values()].filter((delay) => delay > 0);
  return {
    actions: indexes.length === 0 ? [] : [{ type: "create", indexes }],
    ...(waiting.length === 0 ? {} : { requeueAfterMs: waiting.reduce((a, b) => Math.min(a, b)) }),
  };
}

function desiredActive({ spec }: Job, { succeeded, active, failedIndexes }: Counts): number {
  const { parallelism = 1, completions } = spec;
  if (completions !== undefined) {
    return Math.min(parallelism, Math.max(0, completions - succeeded - failedIndexes.size));
  }
  return succeeded > 0 ? Math.min(active.length, parallelism) : parallelism;
}

function missingIndexes({ spec }: Job, { active, completed, failedIndexes }: Counts, count: number): number[] {
  const activeIndexes = new Set(active.map(indexOf));
  const found: number[] = [];
  for (let index = 0; index < (spec.completions ?? 0) && found.length < count; index++) {
    if (!activeIndexes.has(index) && !completed.has(index) && !failedIndexes.has(index)) found.push(index);
  }
  return found;
}

/** Returns the remaining backoff before new pods may be created. */
function backoffMs(pods: readonly Pod[], now: number): number {
  const ended = (phase: string): number[] => pods.filter((pod) => pod.status?.phase === phase).map(podFinishTime);
  const lastSuccess = Math.max(-Infinity, ...ended("Succeeded"));
  const failures = ended("Failed").filter((time) => time > lastSuccess);
  if (failures.length === 0) return 0;
  const delay = Math.min(FIRST_BACKOFF_MS * 2 ** (failures.length - 1), MAX_BACKOFF_MS);
  return Math.max(...failures) + delay - now;
}

function decideFinished(job: Job, status: JobStatus, now: number): JobDecision {
  const ttl = job.spec.ttlSecondsAfterFinished;
  if (ttl === undefined || job.metadata.deletionTimestamp !== undefined) return { actions: [], status };
  const left = finishTime(job)! + ttl * 1000 - now;
  return left > 0 ? { actions: [], status, requeueAfterMs: left } : { actions: [{ type: "expire" }], status };
}

/** Returns when the Job finished, or undefined if it has not. */
export function finishTime({ status }: Job): number | undefined {
  const end = status?.conditions?.find(
    ({ type, status: holds }) => (type === "Complete" || type === "Failed") && holds === "True",
  );
  return end === undefined ? undefined : Date.parse(end.lastTransitionTime ?? "1970-01-01T00:00:00Z");
}

function msToDeadline({ spec }: Job, startTime: string | undefined, now: number): number | undefined {
  if (spec.activeDeadlineSeconds === undefined || startTime === undefined) return undefined;
  return Date.parse(startTime) + spec.activeDeadlineSeconds * 1000 - now;
}

function finishConditions(
  conditions: readonly JobCondition[],
  end: FinishReason,
  isFinal: boolean,
  now: number,
): JobCondition[] {
  const target = end.type === "Complete" ? "SuccessCriteriaMet" : "FailureTarget";
  const types = isFinal ? [target, end.type] : [target];
  const added = types.filter((type) => !conditions.some((one) => one.type === type && one.status === "True"));
  const { reason, message } = end;
  return [...conditions, ...added.map((type) => condition(type, "True", reason, message, now))];
}

function suspendConditions(
  conditions: readonly JobCondition[],
  isSuspended: boolean,
  now: number,
): readonly JobCondition[] {
  const before = conditions.find((one) => one.type === "Suspended");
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

/** Builds the Job status. `set.now` is passed only for a running Job and initializes `startTime`. */
function statusOf(
  job: Job,
  counts: Counts,
  set: { conditions?: readonly JobCondition[]; now?: number; completionTime?: string },
): JobStatus {
  const conditions = set.conditions ?? job.status?.conditions;
  const startTime = set.now === undefined ? undefined : (job.status?.startTime ?? formatTime(set.now));
  const completed = formatIndexes(counts.completed);
  const failedIndexes = formatIndexes(counts.failedIndexes);
  return {
    ...(conditions === undefined ? {} : { conditions: [...conditions] }),
    ...(startTime === undefined ? {} : { startTime }),
    ...(set.completionTime === undefined ? {} : { completionTime: set.completionTime }),
    ...(counts.active.length === 0 ? {} : { active: counts.active.length }),
    ...(counts.succeeded === 0 ? {} : { succeeded: counts.succeeded }),
    ...(counts.failed === 0 ? {} : { failed: counts.failed }),
    ...(completed === "" ? {} : { completedIndexes: completed }),
    ...(failedIndexes === "" ? {} : { failedIndexes }),
    ready: counts.ready,
    terminating: counts.terminating,
    uncountedTerminatedPods: {},
  };
}

function isIndexed({ spec }: Job): boolean {
  return spec.completionMode === "Indexed";
}

function indexOf(pod: Pod): number | undefined {
  const text = pod.metadata.annotations?.[INDEX_KEY];
  return text !== undefined && /^\d+$/.test(text) ? Number(text) : undefined;
}
