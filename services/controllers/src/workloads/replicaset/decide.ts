import {
  LEAVING,
  type Pod,
  type ReplicaSet,
  type ReplicaSetCondition,
  type ReplicaSetStatus,
  findCondition,
} from "@trireme/api";
import { formatTime, isPodTerminal, labelSelectorMatches } from "@trireme/api";
import { exclusiveVolumes, isListening, isLostSingleton, isSingleton, msWhileLeaving } from "@trireme/contracts";
import { canonical } from "../../shared/canonical.ts";
import { claim, isActive, isReady, msUntilAvailable } from "../../shared/ownership.ts";
import { rankForDeletion } from "./rank.ts";

// Kubernetes' limit on pods created or deleted per reconciliation.
const MAX_CHANGES_PER_RECONCILE = 500;
/** The end of a generated pod name. */
const RANDOM_SUFFIX = /[bcdfghjklmnpqrstvwxz2456789]{5}\b/g;

/** Observed state of a ReplicaSet, reflecting all of the controller's own writes. */
export interface ReplicaSetObserved {
  readonly replicaSet: ReplicaSet;
  /** Pods in the namespace that the set controls or may adopt. */
  readonly pods: readonly Pod[];
  /** Pods of all the Deployment's ReplicaSets. Scale-down prefers the nodes that run the most of these pods. */
  readonly related: readonly Pod[];
  /** Whether a node's agent no longer reports, so that its pods do not count as ready. */
  readonly isLost: (node: string) => boolean;
}

export type ReplicaSetAction =
  | { readonly type: "adopt"; readonly pod: Pod }
  | { readonly type: "release"; readonly pod: Pod }
  | { readonly type: "create"; readonly count: number }
  | { readonly type: "delete"; readonly pod: Pod };

export interface ReplicaSetDecision {
  readonly actions: readonly ReplicaSetAction[];
  readonly status: ReplicaSetStatus;
  /** Time until the next ready pod becomes available, or the next mark of a leaving pod expires. */
  readonly requeueAfterMs?: number;
}

/** Returns the changes to a ReplicaSet's pods for this reconciliation, and its new status. */
export function decideReplicaSet(observed: ReplicaSetObserved, now: number): ReplicaSetDecision {
  const { replicaSet } = observed;
  const { owned, adopt, release } = claim(replicaSet, replicaSet.spec.selector, observed.pods);
  const active = [...owned, ...adopt].filter(isActive);
  const terminating = owned.filter((pod) => !isActive(pod) && !isPodTerminal(pod));
  const actions: ReplicaSetAction[] = [
    ...adopt.filter(isActive).map((pod) => ({ type: "adopt" as const, pod })),
    ...release.map((pod) => ({ type: "release" as const, pod })),
  ];
  // With a mark in the template, each replacement would be replaced in turn.
  const isMarkInherited = replicaSet.spec.template.metadata?.annotations?.[LEAVING] !== undefined;
  const leaving = isMarkInherited ? [] : active.filter((pod) => msWhileLeaving(pod, now) > 0);
  if (replicaSet.metadata.deletionTimestamp === undefined) {
    const surplus = active.length - leaving.length - (replicaSet.spec.replicas ?? 1);
    // A pod writes its volumes until it has terminated.
    const isExclusive = (pod: Pod): boolean =>
      exclusiveVolumes(replicaSet).length > 0 || (isSingleton(pod) && !isLostSingleton(pod, observed.isLost));
    const mustWait = replicaSet.spec.replicas === 1 && terminating.some(isExclusive);
    if (surplus < 0 && !mustWait)
      actions.push({ type: "create", count: Math.min(-surplus, MAX_CHANGES_PER_RECONCILE) });
    if (surplus > 0 || leaving.length > 0) {
      const toDelete = unneededPods(observed, active, leaving, now).slice(0, MAX_CHANGES_PER_RECONCILE);
      actions.push(...toDelete.map((pod) => ({ type: "delete" as const, pod })));
    }
  }
  const { status, requeueAfterMs: availableInMs } = statusOf(replicaSet, active, observed.isLost, now);
  const requeueAfterMs = Math.min(availableInMs ?? Infinity, ...leaving.map((pod) => msWhileLeaving(pod, now)));
  return {
    actions,
    status: { ...status, terminatingReplicas: terminating.length },
    ...(requeueAfterMs === Infinity ? {} : { requeueAfterMs }),
  };
}

/** Returns the surplus pods, and the leaving pods that no longer stand in for a replica that does not serve yet. */
function unneededPods(
  { isLost, related, replicaSet }: ReplicaSetObserved,
  active: readonly Pod[],
  leaving: readonly Pod[],
  now: number,
): Pod[] {
  const { minReadySeconds = 0, replicas = 1 } = replicaSet.spec;
  const serves = (pod: Pod): boolean =>
    isListening(pod) && !isLost(pod.spec.nodeName ?? "") && msUntilAvailable(pod, minReadySeconds, now) === 0;
  const ranked = rankForDeletion(active, related);
  // After a mark has expired, Kubernetes' order could keep a replacement that is ready but does not serve.
  if (active.some(({ metadata }) => metadata.annotations?.[LEAVING] !== undefined))
    ranked.sort((a, b) => Number(serves(a)) - Number(serves(b)));
  const staying = ranked.filter((pod) => !leaving.includes(pod));
  const lacking = Math.max(0, replicas - staying.filter(serves).length);
  const allBut = (count: number, pods: readonly Pod[]): Pod[] => pods.slice(0, Math.max(0, pods.length - count));
  const rankedLeaving = ranked.filter((pod) => leaving.includes(pod));
  return [...allBut(replicas, staying), ...allBut(lacking, rankedLeaving)];
}

/** Returns the status with the ReplicaFailure condition, which reports failed creations and deletions. */
export function withReplicaFailure(
  status: ReplicaSetStatus,
  failure: { readonly reason: "FailedCreate" | "FailedDelete"; readonly message: string } | undefined,
  now: number,
): ReplicaSetStatus {
  const others = (status.conditions ?? []).filter((one) => one.type !== "ReplicaFailure");
  if (failure === undefined) return { ...status, conditions: others };
  const before = findCondition(status, "ReplicaFailure");
  // Each attempt has another pod name. Writing it would trigger the next attempt, without backoff.
  const causeOf = (message = ""): string => message.replaceAll(RANDOM_SUFFIX, "");
  if (before?.reason === failure.reason && causeOf(before.message) === causeOf(failure.message)) return status;
  const condition: ReplicaSetCondition = {
    type: "ReplicaFailure",
    status: "True",
    reason: failure.reason,
    message: failure.message,
    lastTransitionTime: formatTime(now),
  };
  return { ...status, conditions: [...others, condition] };
}

/**
 * Whether a status differs only by a few more ready pods, while three times as many are still starting. It may be
 * written later, since a rollout has enough pods in progress.
 */
export function isMinorProgress(before: ReplicaSetStatus | undefined, after: ReplicaSetStatus): boolean {
  if (before === undefined) return false;
  const counts = ["readyReplicas", "availableReplicas"] as const;
  const gains = counts.map((count) => (after[count] ?? 0) - (before[count] ?? 0));
  const starting = after.replicas - (after.readyReplicas ?? 0);
  const rest = (status: ReplicaSetStatus): string => canonical({ ...status, readyReplicas: 0, availableReplicas: 0 });
  return (
    gains.some((gain) => gain > 0) &&
    gains.every((gain) => gain >= 0 && 3 * gain <= starting) &&
    rest(before) === rest(after)
  );
}

function statusOf(
  replicaSet: ReplicaSet,
  active: readonly Pod[],
  isLost: (node: string) => boolean,
  now: number,
): { status: ReplicaSetStatus; requeueAfterMs: number | undefined } {
  const minReadySeconds = replicaSet.spec.minReadySeconds ?? 0;
  const template = { matchLabels: replicaSet.spec.template.metadata?.labels ?? {} };
  let available = 0;
  let requeueAfterMs: number | undefined;
  const reporting = active.filter((pod) => !isLost(pod.spec.nodeName ?? ""));
  for (const pod of reporting) {
    const delay = msUntilAvailable(pod, minReadySeconds, now);
    if (delay === 0) available += 1;
    else if (delay !== undefined) requeueAfterMs = Math.min(requeueAfterMs ?? delay, delay);
  }
  const status: ReplicaSetStatus = {
    replicas: active.length,
    fullyLabeledReplicas: active.filter((pod) => labelSelectorMatches(template, pod.metadata.labels)).length,
    readyReplicas: reporting.filter(isReady).length,
    availableReplicas: available,
    observedGeneration: replicaSet.metadata.generation ?? 0,
    conditions: replicaSet.status?.conditions ?? [],
  };
  return { status, requeueAfterMs };
}
