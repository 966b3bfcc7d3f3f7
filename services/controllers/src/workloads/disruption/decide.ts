import {
  type Condition,
  type OwnerReference,
  type Pod,
  type PodDisruptionBudget,
  type PodDisruptionBudgetStatus,
  findCondition,
  formatTime,
} from "@trireme/api";
import type { EventSpec } from "../../shared/context.ts";
import { resolveCount } from "../int-or-percent.ts";
import { controllerOf, isReady } from "../../shared/ownership.ts";

/** As in Kubernetes, an evicted pod that is not terminating after this long is removed from `disruptedPods`. */
const DISRUPTION_TIMEOUT_MS = 2 * 60_000;

/** A workload and its desired number of pods. */
export interface Scale {
  readonly uid: string;
  readonly replicas: number;
}

/** Observed state of a PodDisruptionBudget. */
export interface DisruptionObserved {
  readonly budget: PodDisruptionBudget;
  /** Pods that match the budget's selector. */
  readonly pods: readonly Pod[];
  /** Whether a node's agent has stopped reporting. */
  readonly isLost: (node: string) => boolean;
  /** Returns the scale of the workload that controls a pod, or undefined if it is unknown or not scalable. */
  readonly scaleOf: (controller: OwnerReference) => Scale | undefined;
}

/** An event about the budget, or about one of its pods. */
export interface DisruptionEvent extends EventSpec {
  readonly pod: Pod | undefined;
}

export interface DisruptionDecision {
  readonly status: PodDisruptionBudgetStatus;
  readonly events: readonly DisruptionEvent[];
  readonly requeueAfterMs: number | undefined;
}

/** Computes how many pods of a budget may be evicted, following Kubernetes' rules. */
export function decideDisruptions(observed: DisruptionObserved, now: number): DisruptionDecision {
  const { budget, pods, isLost } = observed;
  const events: DisruptionEvent[] = [];
  const addEvent = (type: "Normal" | "Warning", reason: string, message: string, pod?: Pod): void =>
    void events.push({ pod, type, reason, message });
  if (pods.length === 0) addEvent("Normal", "NoPods", "No matching pods found");
  const { disruptedPods, late, requeueAfterMs } = pendingEvictions(budget, pods, now);
  for (const pod of late) {
    const { namespace, name } = budget.metadata;
    const message = `Pod was expected by PDB ${namespace}/${name} to be deleted but it wasn't`;
    addEvent("Warning", "NotDeleted", message, pod);
  }
  const counted = countExpected(observed);
  if ("failure" in counted) {
    const { failure } = counted;
    addEvent(
      "Warning",
      "CalculateExpectedPodCountFailed",
      `Failed to calculate the number of expected pods: ${failure}`,
    );
    // The expected pod count is unknown, so allow no disruptions.
    const status = { ...budget.status, disruptedPods, disruptionsAllowed: 0, ...observedGeneration(budget) };
    return { status: withCondition(budget, status, "SyncFailed", failure, now), events, requeueAfterMs };
  }
  const { expected, desired, unmanaged } = counted;
  if (unmanaged.length > 0) {
    const message =
      'Pods selected by this PodDisruptionBudget were found to be unmanaged. As a result, the status of the PDB cannot be calculated correctly, which may result in undefined behavior. To account for these pods please set ".spec.minAvailable" field of the PDB to an integer value.';
    addEvent("Warning", "UnmanagedPods", message);
  }
  const healthy = pods.filter(
    (pod) =>
      pod.metadata.deletionTimestamp === undefined &&
      !Object.hasOwn(disruptedPods, pod.metadata.name) &&
      isReady(pod) &&
      !isLost(pod.spec.nodeName ?? ""),
  ).length;
  // Allow no disruptions while the expected pod count is zero.
  const allowed = expected <= 0 ? 0 : Math.max(0, healthy - desired);
  const { disruptedPods: _, ...before } = budget.status ?? {};
  const status = {
    ...before,
    ...(Object.keys(disruptedPods).length === 0 ? {} : { disruptedPods }),
    ...observedGeneration(budget),
    currentHealthy: healthy,
    desiredHealthy: desired,
    expectedPods: expected,
    disruptionsAllowed: allowed,
  };
  const reason = allowed > 0 ? "SufficientPods" : "InsufficientPods";
  return { status: withCondition(budget, status, reason, "", now), events, requeueAfterMs };
}

interface PendingEvictions {
  readonly disruptedPods: Record<string, string>;
  readonly late: readonly Pod[];
  readonly requeueAfterMs: number | undefined;
}

/** Returns the evictions that were granted but whose pods are not terminating yet. */
function pendingEvictions({ status }: PodDisruptionBudget, pods: readonly Pod[], now: number): PendingEvictions {
  const disruptedPods: Record<string, string> = {};
  const late: Pod[] = [];
  let requeueAfterMs: number | undefined;
  const allowed = status?.disruptedPods ?? {};
  for (const pod of pods) {
    const { name, deletionTimestamp } = pod.metadata;
    if (deletionTimestamp !== undefined || !Object.hasOwn(allowed, name)) continue;
    const left = Date.parse(allowed[name]!) + DISRUPTION_TIMEOUT_MS - now;
    if (left < 0) late.push(pod);
    else {
      disruptedPods[name] = allowed[name]!;
      requeueAfterMs = Math.min(requeueAfterMs ?? Infinity, left + 1);
    }
  }
  return { disruptedPods, late, requeueAfterMs };
}

interface Expected {
  readonly expected: number;
  readonly desired: number;
  readonly unmanaged: readonly Pod[];
}

function countExpected({ budget: { spec }, pods, scaleOf }: DisruptionObserved): Expected | { failure: string } {
  const { minAvailable, maxUnavailable } = spec ?? {};
  if (maxUnavailable === undefined && typeof minAvailable !== "string") {
    return { expected: pods.length, desired: minAvailable ?? 0, unmanaged: [] };
  }
  // Percentages refer to the desired replicas of the workloads, each counted once.
  const scales = new Map<string, number>();
  const unmanaged: Pod[] = [];
  for (const pod of pods) {
    const controller = controllerOf(pod);
    if (controller === undefined) {
      unmanaged.push(pod);
      continue;
    }
    const scale = scaleOf(controller);
    if (scale === undefined) return { failure: `found no controllers for pod "${pod.metadata.name}"` };
    scales.set(scale.uid, scale.replicas);
  }
  const expected = [...scales.values()].reduce((sum, replicas) => sum + replicas, 0);
  const desired =
    maxUnavailable === undefined
      ? resolveCount(minAvailable!, expected, Math.ceil)
      : Math.max(0, expected - resolveCount(maxUnavailable, expected, Math.ceil));
  return { expected, desired, unmanaged };
}

function observedGeneration({ metadata: { generation } }: PodDisruptionBudget): { observedGeneration?: number } {
  return generation === undefined ? {} : { observedGeneration: generation };
}

function withCondition(
  { status: before }: PodDisruptionBudget,
  status: PodDisruptionBudgetStatus,
  reason: string,
  message: string,
  now: number,
): PodDisruptionBudgetStatus {
  const type = "DisruptionAllowed";
  const holds = (status.disruptionsAllowed ?? 0) > 0 ? "True" : "False";
  const old = findCondition(before, type);
  const since = old?.status === holds ? old.lastTransitionTime : undefined;
  const condition: Condition = {
    type,
    status: holds,
    reason,
    message,
    lastTransitionTime: since ?? formatTime(now),
    ...(status.observedGeneration === undefined ? {} : { observedGeneration: status.observedGeneration }),
  };
  return { ...status, conditions: [...(before?.conditions ?? []).filter((one) => one.type !== type), condition] };
}
