import { type Pod, type StatefulSet, type StatefulSetStatus, isPodTerminal } from "@trireme/api";
import { isPrimary, replicatedClaimOf } from "@trireme/contracts";
import { resolveCount } from "../int-or-percent.ts";
import { claim, controllerOf, isReady, msUntilAvailable } from "../../shared/ownership.ts";
import { REVISION_LABEL } from "../revisions.ts";

/** Maximum number of pods created or deleted per reconciliation, as in other Kubernetes controllers. */
const MAX_STEPS_PER_RECONCILE = 500;

/** Observed state of a StatefulSet, reflecting all of the controller's own writes. */
export interface StatefulSetObserved {
  readonly set: StatefulSet;
  /** Name of the current template's revision. */
  readonly updateRevision: string;
  /** Pods in the namespace that the set controls or may adopt. */
  readonly pods: readonly Pod[];
  /** Whether a node's agent has stopped reporting. */
  readonly isLost: (node: string) => boolean;
}

export type StatefulSetAction =
  | { readonly type: "adopt" | "release" | "delete"; readonly pod: Pod }
  | { readonly type: "create"; readonly ordinal: number; readonly revision: string };

export interface StatefulSetDecision {
  readonly actions: readonly StatefulSetAction[];
  readonly status: StatefulSetStatus;
  readonly requeueAfterMs?: number;
}

/** A pod of the set. */
interface Member {
  readonly ordinal: number;
  readonly pod: Pod;
  readonly isTerminating: boolean;
  readonly isReady: boolean;
  /** Whether its node's agent has stopped reporting. */
  readonly isLost: boolean;
  /** Milliseconds until it is available; undefined while it is not ready. */
  readonly availableInMs: number | undefined;
  readonly revision: string | undefined;
}

/** Returns the changes to a StatefulSet's pods for this reconciliation, and its new status. */
export function decideStatefulSet(observed: StatefulSetObserved, now: number): StatefulSetDecision {
  const { set, updateRevision, isLost } = observed;
  // Do not adopt pods whose name has no ordinal, regardless of their labels.
  const candidates = observed.pods.filter(
    (pod) => controllerOf(pod) !== undefined || ordinalOf(set, pod) !== undefined,
  );
  const { owned, adopt, release } = claim(set, set.spec.selector, candidates);
  const members = [...owned, ...adopt]
    .flatMap((pod): Member[] => {
      const ordinal = ordinalOf(set, pod);
      if (ordinal === undefined) return [];
      const isReporting = !isPodTerminal(pod) && !isLost(pod.spec.nodeName ?? "");
      return [
        {
          ordinal,
          pod,
          isTerminating: pod.metadata.deletionTimestamp !== undefined,
          isLost: isLost(pod.spec.nodeName ?? ""),
          isReady: isReporting && isReady(pod),
          availableInMs: isReporting ? msUntilAvailable(pod, set.spec.minReadySeconds ?? 0, now) : undefined,
          revision: pod.metadata.labels?.[REVISION_LABEL],
        },
      ];
    })
    .toSorted((a, b) => a.ordinal - b.ordinal);
  const currentRevision = set.status?.currentRevision ?? updateRevision;
  const steps =
    set.metadata.deletionTimestamp === undefined ? nextSteps(set, members, currentRevision, updateRevision) : [];
  const delays = members.map(({ availableInMs }) => availableInMs ?? 0).filter((availableInMs) => availableInMs > 0);
  return {
    actions: [
      ...adopt.map((pod) => ({ type: "adopt" as const, pod })),
      ...release.map((pod) => ({ type: "release" as const, pod })),
      ...steps,
    ],
    status: statusOf(set, members, currentRevision, updateRevision),
    ...(delays.length === 0 ? {} : { requeueAfterMs: Math.min(...delays) }),
  };
}

/**
 * Returns the next actions in Kubernetes' order: create missing pods in ascending ordinal order, then delete surplus
 * and outdated pods in descending order.
 */
function nextSteps(
  set: StatefulSet,
  members: readonly Member[],
  currentRevision: string,
  updateRevision: string,
): StatefulSetAction[] {
  const isOrdered = set.spec.podManagementPolicy !== "Parallel";
  const { start, end, partition } = rangeOf(set);
  const byOrdinal = new Map(members.map((member) => [member.ordinal, member]));
  const updates = rollingUpdate(set, members, currentRevision, updateRevision);
  const steps: StatefulSetAction[] = [];
  for (let ordinal = start; ordinal < end; ordinal++) {
    if (steps.length >= MAX_STEPS_PER_RECONCILE) return steps;
    const member = byOrdinal.get(ordinal);
    if (member === undefined) {
      steps.push({ type: "create", ordinal, revision: ordinal < start + partition ? currentRevision : updateRevision });
    } else if (isPodTerminal(member.pod) && !member.isTerminating) steps.push({ type: "delete", pod: member.pod });
    if (isOrdered && !isHealthy(member)) {
      // Only the first unhealthy pod may be replaced, since a later one could not be created again.
      const next = updates.filter((one, i) => one === member && (i === 0 || isAbandoned(one, currentRevision)));
      return steps.length > 0 ? steps : next.map(remove);
    }
  }
  const surplus = members.filter(({ ordinal }) => ordinal < start || ordinal >= end).toReversed();
  const firstUnhealthy = members.find((member) => !isHealthy(member));
  for (const member of surplus) {
    // An unhealthy pod blocks scale-down unless it is the lowest unhealthy ordinal, so that a set with a single broken
    // pod can still shrink. A pod that has terminated cannot recover, so it never waits.
    if (isOrdered && !isHealthy(member) && member !== firstUnhealthy && !isPodTerminal(member.pod)) return steps;
    if (!member.isTerminating) steps.push(remove(member));
    if (isOrdered || steps.length >= MAX_STEPS_PER_RECONCILE) return steps;
  }
  return steps.length > 0 ? steps : updates.slice(0, MAX_STEPS_PER_RECONCILE).map(remove);
}

/** Returns the outdated pods that may be replaced now, in descending order and within `maxUnavailable`. */
function rollingUpdate(
  set: StatefulSet,
  members: readonly Member[],
  currentRevision: string,
  updateRevision: string,
): Member[] {
  const { type, rollingUpdate: limits } = set.spec.updateStrategy ?? {};
  if (type === "OnDelete") return [];
  const { start, end, partition } = rangeOf(set);
  const maxUnavailable = Math.max(1, resolveCount(limits?.maxUnavailable ?? 1, end - start, Math.ceil));
  const desired = members.filter(({ ordinal }) => ordinal >= start && ordinal < end);
  let unavailable = end - start - desired.filter(isHealthy).length;
  const updatable = desired.filter(({ ordinal }) => ordinal >= start + partition).toReversed();
  if (replicatedClaimOf(set) !== undefined) return databaseUpdate(updatable, updateRevision, unavailable);
  let updating = 0;
  let isInOrder = true;
  const replaced: Member[] = [];
  for (const member of updatable) {
    if (member.revision === updateRevision || member.isTerminating) {
      if (!isHealthy(member)) updating += 1;
      continue;
    }
    // Replacing an unready pod does not reduce availability, so only updates in progress count against the limit.
    isInOrder &&= (member.isReady ? unavailable : updating) < maxUnavailable;
    // With Parallel pod management, a broken pod must not block the rollout that may fix it.
    const isBlocking = set.spec.podManagementPolicy === "Parallel" && !member.isReady && updating === 0;
    if (!isInOrder && !isBlocking && !isAbandoned(member, currentRevision)) continue;
    replaced.push(member);
    updating += 1;
    if (isHealthy(member)) unavailable += 1;
  }
  return replaced;
}

/**
 * Returns the outdated members of a database to replace now. A working member stops only while all others work, and the
 * primary stops last, so an update takes one switchover. Unready members do not wait for each other: a new standby
 * cannot become ready before a broken primary has been replaced.
 */
function databaseUpdate(members: readonly Member[], updateRevision: string, unavailable: number): Member[] {
  // A member on a lost node may still be the primary, and cannot be replaced before its node returns.
  const outdated = members.filter((one) => one.revision !== updateRevision && !one.isTerminating && !one.isLost);
  if (unavailable > 0) return outdated.filter((one) => !one.isReady);
  return outdated.toSorted((a, b) => Number(isPrimary(a.pod)) - Number(isPrimary(b.pod))).slice(0, 1);
}

/** Whether an outdated pod is unready and left over from an unfinished rollout. It must not block the next one. */
function isAbandoned(member: Member, currentRevision: string): boolean {
  return !member.isReady && member.revision !== currentRevision;
}

function remove({ pod }: Member): StatefulSetAction {
  return { type: "delete", pod };
}

function isHealthy(member: Member | undefined): boolean {
  return member !== undefined && !member.isTerminating && member.availableInMs === 0;
}

/** Returns the set's ordinal range [start, end) and its rolling update partition. */
export function rangeOf({ spec }: StatefulSet): { start: number; end: number; partition: number } {
  const start = spec.ordinals?.start ?? 0;
  return {
    start,
    end: start + (spec.replicas ?? 1),
    partition: spec.updateStrategy?.type === "OnDelete" ? 0 : (spec.updateStrategy?.rollingUpdate?.partition ?? 0),
  };
}

/** Returns the ordinal in a pod's name, or undefined if the name does not belong to the set. */
export function ordinalOf({ metadata }: StatefulSet, pod: Pod): number | undefined {
  const prefix = `${metadata.name}-`;
  const rest = pod.metadata.name.slice(prefix.length);
  return pod.metadata.name.startsWith(prefix) && /^(?:0|[1-9]\d*)$/.test(rest) ? Number(rest) : undefined;
}

function statusOf(
  set: StatefulSet,
  members: readonly Member[],
  currentRevision: string,
  updateRevision: string,
): StatefulSetStatus {
  const present = members.filter(({ isTerminating }) => !isTerminating);
  const of = (revision: string): number => present.filter((member) => member.revision === revision).length;
  const ready = present.filter((member) => member.isReady).length;
  const { start, end } = rangeOf(set);
  const desired = end - start;
  const updated = of(updateRevision);
  // Once all pods are updated and ready, the update revision becomes the current revision.
  const isComplete =
    set.spec.updateStrategy?.type !== "OnDelete" &&
    members.length === desired &&
    updated === desired &&
    ready === desired;
  const current = isComplete ? updateRevision : currentRevision;
  return {
    observedGeneration: set.metadata.generation ?? 0,
    replicas: members.length,
    ...positive("readyReplicas", ready),
    ...positive("currentReplicas", of(current)),
    ...positive("updatedReplicas", updated),
    currentRevision: current,
    updateRevision,
    collisionCount: 0,
    ...(set.status?.conditions && { conditions: set.status.conditions }),
    availableReplicas: present.filter(({ availableInMs }) => availableInMs === 0).length,
  };
}

function positive<K extends string>(key: K, value: number): { [P in K]?: number } {
  return (value === 0 ? {} : { [key]: value }) as { [P in K]?: number };
}
