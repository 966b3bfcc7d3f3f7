/**
 * Counts each finished pod of a Job exactly once, even if the pod is deleted or the controller crashes. As in Kubernetes
 * (KEP-2307), a finalizer keeps the pod until its result is stored. Each step requires that the previous one is visible:
 *
 * 1. The pod's UID is added to `status.uncountedTerminatedPods`.
 * 2. The finalizer is removed.
 * 3. The UID is removed from the list and the counter is incremented, in one write.
 */
import type { Job, JobCondition, Pod } from "@trireme/api";
import { type Attempt, attemptOf, indexOf, isIndexed, parseIndexes } from "./indexes.ts";
import { type FailureVerdict, matchFailurePolicy } from "./policies.ts";

export const TRACKING_FINALIZER = "batch.kubernetes.io/job-tracking";

/** Bounds each list of UIDs in the status to about 20 kB. Further pods keep their finalizer until there is room. */
const MAX_UNCOUNTED = 500;

/** The succeeded or the failed pods of a Job. */
interface Tally {
  /** The counter in the status. */
  readonly counted: number;
  readonly uncounted: readonly string[];
  /** The value of the counter once all finalizers are removed. */
  readonly total: number;
}

export interface Results {
  readonly succeeded: Tally;
  readonly failed: Tally;
  readonly completedIndexes: ReadonlySet<number>;
  readonly failedIndexes: ReadonlySet<number>;
  /** With `backoffLimitPerIndex`, the next attempt of each index that has failed before. */
  readonly retries: ReadonlyMap<number, Attempt>;
  /** Message of a matching `FailJob` rule. */
  readonly fatal: string | undefined;
  /** Pods whose finalizer is no longer needed. */
  readonly untrack: readonly Pod[];
}

interface Failure extends FailureVerdict {
  readonly pod: Pod;
}

export function isTracked({ metadata }: Pod): boolean {
  return metadata.finalizers?.includes(TRACKING_FINALIZER) === true;
}

/** Returns a pod's finalizers with or without the tracking finalizer. */
export function finalizersOf({ metadata }: Pod, tracked: boolean): string[] {
  const others = (metadata.finalizers ?? []).filter((one) => one !== TRACKING_FINALIZER);
  return tracked ? [...others, TRACKING_FINALIZER] : others;
}

/** Returns the condition that determines the outcome of a Job, whose pods may still be terminating. */
export function targetCondition({ status }: Job): JobCondition | undefined {
  return status?.conditions?.find(
    ({ type, status: holds }) => (type === "FailureTarget" || type === "SuccessCriteriaMet") && holds === "True",
  );
}

/** Whether a terminating pod is counted and replaced only once it has terminated. */
export function waitsForTermination({ spec }: Job): boolean {
  return spec.podReplacementPolicy === "Failed" || spec.podFailurePolicy !== undefined;
}

/** Combines the results in a Job's status with those of its pods. */
export function resultsOf(job: Job, pods: readonly Pod[]): Results {
  const { status = {} } = job;
  const listedSucceeded = new Set(status.uncountedTerminatedPods?.succeeded);
  const listedFailed = new Set(status.uncountedTerminatedPods?.failed);
  const listedIndexes = parseIndexes(status.completedIndexes, job.spec.completions ?? 0);
  const byResult = Map.groupBy(pods, (pod) => {
    if (listedFailed.has(uidOf(pod))) return "failed";
    const isListed =
      listedSucceeded.has(uidOf(pod)) || (pod.status?.phase === "Succeeded" && listedIndexes.has(indexOf(pod)));
    return isListed ? "succeeded" : resultOf(job, pod);
  });
  const successes = byResult.get("succeeded") ?? [];
  const failures = (byResult.get("failed") ?? []).map((pod) => ({ pod, ...matchFailurePolicy(job, pod) }));
  const counted = failures.filter(({ action }) => action !== "Ignore").map(({ pod }) => pod);
  const { isOpen, ...indexes } = indexResults(job, successes, failures);
  const isLatest = latestAttempts(pods);
  // The last failed pod of an index holds the index's failure count until its replacement exists.
  const holdsCount = (pod: Pod): boolean =>
    job.spec.backoffLimitPerIndex !== undefined && targetCondition(job) === undefined && isOpen(pod) && isLatest(pod);
  const stored = [
    ...(byResult.get("irrelevant") ?? []),
    ...successes.filter((pod) => (isIndexed(job) ? !isOpen(pod) : listedSucceeded.has(uidOf(pod)))),
    ...failures
      .filter(({ pod, action }) => (action === "Ignore" || listedFailed.has(uidOf(pod))) && !holdsCount(pod))
      .map(({ pod }) => pod),
  ];
  const completed = indexes.completedIndexes.size;
  return {
    ...indexes,
    succeeded: isIndexed(job)
      ? { counted: completed, uncounted: [], total: completed }
      : tally(status.succeeded ?? 0, listedSucceeded, successes),
    failed: tally(status.failed ?? 0, listedFailed, counted),
    fatal: failures.find(({ action }) => action === "FailJob")?.message,
    untrack: stored.filter(isTracked),
  };
}

function resultOf(job: Job, pod: Pod): "succeeded" | "failed" | "pending" | "irrelevant" {
  const { deletionTimestamp, deletionGracePeriodSeconds } = pod.metadata;
  const isDeleted = deletionTimestamp !== undefined;
  const target = targetCondition(job)?.type;
  const phase = pod.status?.phase;
  // The pod has been counted already, or the controller has deleted it as surplus.
  if (isDeleted && !isTracked(pod)) return "irrelevant";
  // A pod that is stopped because the Job is ending does not count as succeeded, regardless of its exit code.
  if (phase === "Succeeded" && !(isDeleted && target !== undefined)) return "succeeded";
  if (target === "SuccessCriteriaMet" && (isDeleted || phase !== "Failed")) return "irrelevant";
  if (phase === "Failed" || (target === "FailureTarget" && isTracked(pod))) return "failed";
  // Count a pod as failed if it was force-deleted or never scheduled: no agent will report its final phase.
  return isDeleted && (!waitsForTermination(job) || deletionGracePeriodSeconds === 0) ? "failed" : "pending";
}

function tally(counter: number, listed: ReadonlySet<string>, pods: readonly Pod[]): Tally {
  const tracked = new Set(pods.filter(isTracked).map(uidOf));
  const stillListed = [...listed].filter((uid) => tracked.has(uid));
  const unlisted = [...tracked].filter((uid) => !listed.has(uid));
  // The lower bound covers pods that finished without ever having the finalizer, such as adopted ones.
  const counted = Math.max(counter + listed.size - stillListed.length, pods.length - tracked.size);
  return { counted, uncounted: [...stillListed, ...unlisted].slice(0, MAX_UNCOUNTED), total: counted + tracked.size };
}

interface IndexResults extends Pick<Results, "completedIndexes" | "failedIndexes" | "retries"> {
  /** Whether a pod's index belongs to the Job and has no result in the observed status. */
  readonly isOpen: (pod: Pod) => boolean;
}

function indexResults(job: Job, successes: readonly Pod[], failures: readonly Failure[]): IndexResults {
  const end = isIndexed(job) ? (job.spec.completions ?? 0) : 0;
  const completedIndexes = parseIndexes(job.status?.completedIndexes, end);
  const failedIndexes = parseIndexes(job.status?.failedIndexes, end);
  const closed = new Set([...completedIndexes, ...failedIndexes]);
  const isOpen = (pod: Pod): boolean => indexOf(pod) < end && !closed.has(indexOf(pod));
  for (const pod of successes.filter(isOpen)) completedIndexes.add(indexOf(pod));

  const retries = new Map<number, Attempt>();
  const limit = job.spec.backoffLimitPerIndex;
  if (limit !== undefined && targetCondition(job) === undefined) {
    for (const [index, ofIndex] of Map.groupBy(failures, ({ pod }) => indexOf(pod))) {
      if (index >= end || completedIndexes.has(index)) continue;
      const next = attemptAfter(ofIndex);
      if (next.failures > limit || ofIndex.some(({ action }) => action === "FailIndex")) failedIndexes.add(index);
      else retries.set(index, next);
    }
  }
  return { completedIndexes, failedIndexes, retries, isOpen };
}

/** Returns the attempt that follows the failed pods of one index, of which all but the last may have been deleted. */
function attemptAfter(ofIndex: readonly Failure[]): Attempt {
  let failures = 0;
  let ignored = 0;
  for (const { pod, action } of ofIndex.toSorted((a, b) => attemptNumber(a.pod) - attemptNumber(b.pod))) {
    const before = attemptOf(pod);
    failures = Math.max(failures, before.failures) + (action === "Ignore" ? 0 : 1);
    ignored = Math.max(ignored, before.ignored) + (action === "Ignore" ? 1 : 0);
  }
  return { failures, ignored };
}

/** Returns a predicate for pods that have no successor with the same index. */
function latestAttempts(pods: readonly Pod[]): (pod: Pod) => boolean {
  const latest = new Map<number, number>();
  for (const pod of pods) latest.set(indexOf(pod), Math.max(latest.get(indexOf(pod)) ?? 0, attemptNumber(pod)));
  return (pod) => latest.get(indexOf(pod)) === attemptNumber(pod);
}

function attemptNumber(pod: Pod): number {
  const { failures, ignored } = attemptOf(pod);
  return failures + ignored;
}

function uidOf({ metadata }: Pod): string {
  return metadata.uid ?? "";
}
