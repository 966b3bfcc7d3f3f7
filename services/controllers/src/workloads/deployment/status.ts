import {
  type Deployment,
  type DeploymentCondition,
  type DeploymentStatus,
  type ReplicaSet,
  findCondition,
  formatTime,
} from "@trireme/api";
import { availableTotal, desiredTotal, replicasOf, rollingLimits } from "./limits.ts";

// Kubernetes' value for "no deadline".
const NO_DEADLINE_SECONDS = 2 ** 31 - 1;

/** State of a rollout, from which the status is computed. */
export interface Rollout {
  readonly deployment: Deployment;
  /** All of the Deployment's ReplicaSets, with the planned changes applied. */
  readonly replicaSets: readonly ReplicaSet[];
  readonly newSet: ReplicaSet | undefined;
  /** A condition to set because of this reconciliation: a set was created or found, or the Deployment was paused. */
  readonly condition: Pick<DeploymentCondition, "type" | "status" | "reason" | "message"> | undefined;
  /** False while paused or scaling: the Progressing condition does not advance then. */
  readonly rolling: boolean;
  readonly collisionCount: number | undefined;
}

/** Returns the status after a reconciliation, and when to requeue for the progress deadline. */
export function deploymentStatus(rollout: Rollout, now: number): { status: DeploymentStatus; requeueAfterMs?: number } {
  const { deployment } = rollout;
  let conditions = deployment.status?.conditions ?? [];
  const counts = countReplicas(rollout);
  conditions = setCondition(conditions, availableCondition(deployment, counts), now);
  if (rollout.condition !== undefined && hasDeadline(deployment)) {
    conditions = setCondition(conditions, rollout.condition, now, true);
  }
  if (!hasDeadline(deployment)) conditions = conditions.filter((one) => one.type !== "Progressing");
  else if (rollout.rolling) conditions = progress(conditions, rollout, counts, now);
  const failure = rollout.replicaSets
    .flatMap((set) => set.status?.conditions ?? [])
    .find((one) => one.type === "ReplicaFailure" && one.status === "True");
  conditions =
    failure === undefined
      ? conditions.filter((one) => one.type !== "ReplicaFailure")
      : setCondition(conditions, { ...failure, reason: failure.reason ?? "", message: failure.message ?? "" }, now);
  const requeueAfterMs = rollout.rolling ? untilDeadline(deployment, conditions, counts, now) : undefined;
  return { status: { ...counts, conditions }, ...(requeueAfterMs === undefined ? {} : { requeueAfterMs }) };
}

/** Whether all replicas are updated and available and no old ones remain. */
export function isComplete(deployment: Deployment, status: DeploymentStatus): boolean {
  const desired = replicasOf(deployment);
  return (
    status.updatedReplicas === desired &&
    status.replicas === desired &&
    status.availableReplicas === desired &&
    (status.observedGeneration ?? 0) >= (deployment.metadata.generation ?? 0)
  );
}

export function hasTimedOut(status: DeploymentStatus | undefined): boolean {
  return findCondition(status, "Progressing")?.reason === "ProgressDeadlineExceeded";
}

/** Whether the Progressing condition is missing, or reports the end of a rollout other than that of `newSet`. */
export function isProgressStale(status: DeploymentStatus | undefined, newSet: ReplicaSet): boolean {
  const condition = findCondition(status, "Progressing");
  if (condition === undefined) return true;
  const hasEnded = condition.reason === "NewReplicaSetAvailable" || hasTimedOut(status);
  return hasEnded && condition.message?.includes(`"${newSet.metadata.name}"`) !== true;
}

type Condition = Pick<DeploymentCondition, "type" | "status" | "reason" | "message">;

function countReplicas({ deployment, replicaSets, newSet, collisionCount }: Rollout): DeploymentStatus {
  const sum = (of: (set: ReplicaSet) => number | undefined): number =>
    replicaSets.reduce((total, set) => total + (of(set) ?? 0), 0);
  const available = availableTotal(replicaSets);
  const unavailable = Math.max(0, desiredTotal(replicaSets) - available);
  return {
    observedGeneration: deployment.metadata.generation ?? 0,
    replicas: sum((set) => set.status?.replicas),
    updatedReplicas: newSet?.status?.replicas ?? 0,
    readyReplicas: sum((set) => set.status?.readyReplicas),
    availableReplicas: available,
    terminatingReplicas: sum((set) => set.status?.terminatingReplicas),
    ...(unavailable === 0 ? {} : { unavailableReplicas: unavailable }),
    ...(collisionCount === undefined ? {} : { collisionCount }),
  };
}

function availableCondition(deployment: Deployment, counts: DeploymentStatus): Condition {
  const minAvailable = replicasOf(deployment) - rollingLimits(deployment).maxUnavailable;
  return (counts.availableReplicas ?? 0) >= minAvailable
    ? {
        type: "Available",
        status: "True",
        reason: "MinimumReplicasAvailable",
        message: "Deployment has minimum availability.",
      }
    : {
        type: "Available",
        status: "False",
        reason: "MinimumReplicasUnavailable",
        message: "Deployment does not have minimum availability.",
      };
}

function progress(
  conditions: readonly DeploymentCondition[],
  { deployment, newSet }: Rollout,
  counts: DeploymentStatus,
  now: number,
): DeploymentCondition[] {
  const before = deployment.status ?? {};
  const current = findCondition({ conditions }, "Progressing");
  // A completed rollout stays complete when pods are replaced later.
  if (counts.replicas === counts.updatedReplicas && current?.reason === "NewReplicaSetAvailable")
    return [...conditions];
  const subject =
    newSet === undefined ? `Deployment "${deployment.metadata.name}"` : `ReplicaSet "${newSet.metadata.name}"`;
  if (isComplete(deployment, counts)) {
    const message = `${subject} has successfully progressed.`;
    return setCondition(
      conditions,
      { type: "Progressing", status: "True", reason: "NewReplicaSetAvailable", message },
      now,
    );
  }
  if (hasProgressed(before, counts)) {
    const message = `${subject} is progressing.`;
    const next = { type: "Progressing", status: "True", reason: "ReplicaSetUpdated", message };
    // Any progress restarts the deadline, so update the time even if the condition stays the same.
    return setCondition(conditions, next, now, true);
  }
  if (isTimedOut(deployment, current, now)) {
    const message = `${subject} has timed out progressing.`;
    return setCondition(
      conditions,
      { type: "Progressing", status: "False", reason: "ProgressDeadlineExceeded", message },
      now,
    );
  }
  return [...conditions];
}

function hasProgressed(before: DeploymentStatus, after: DeploymentStatus): boolean {
  const old = (status: DeploymentStatus): number => (status.replicas ?? 0) - (status.updatedReplicas ?? 0);
  return (
    (after.updatedReplicas ?? 0) > (before.updatedReplicas ?? 0) ||
    old(after) < old(before) ||
    (after.readyReplicas ?? 0) > (before.readyReplicas ?? 0) ||
    (after.availableReplicas ?? 0) > (before.availableReplicas ?? 0)
  );
}

function isTimedOut(deployment: Deployment, current: DeploymentCondition | undefined, now: number): boolean {
  if (current === undefined || current.reason === "NewReplicaSetAvailable") return false;
  if (current.reason === "ProgressDeadlineExceeded") return true;
  return now - Date.parse(current.lastUpdateTime ?? "") > deadlineMs(deployment);
}

function untilDeadline(
  deployment: Deployment,
  conditions: readonly DeploymentCondition[],
  counts: DeploymentStatus,
  now: number,
): number | undefined {
  const current = findCondition({ conditions }, "Progressing");
  if (current === undefined || isComplete(deployment, counts) || current.reason === "ProgressDeadlineExceeded") {
    return undefined;
  }
  if (current.reason === "NewReplicaSetAvailable") return undefined;
  // Add one second, since condition timestamps are truncated to seconds.
  return Math.max(0, Date.parse(current.lastUpdateTime ?? formatTime(now)) + deadlineMs(deployment) + 1000 - now);
}

function hasDeadline(deployment: Deployment): boolean {
  const seconds = deployment.spec.progressDeadlineSeconds ?? NO_DEADLINE_SECONDS;
  return seconds !== NO_DEADLINE_SECONDS;
}

function deadlineMs(deployment: Deployment): number {
  return (deployment.spec.progressDeadlineSeconds ?? NO_DEADLINE_SECONDS) * 1000;
}

/** Sets a condition. No-op if status and reason are unchanged, unless `touch` forces a new lastUpdateTime. */
function setCondition(
  conditions: readonly DeploymentCondition[],
  next: Condition,
  now: number,
  touch = false,
): DeploymentCondition[] {
  const before = findCondition({ conditions }, next.type);
  const same = before?.status === next.status && before.reason === next.reason;
  if (before !== undefined && same && !touch) return [...conditions];
  const time = formatTime(now);
  const { type, status, reason, message } = next;
  const condition: DeploymentCondition = {
    type,
    status,
    ...(reason === undefined ? {} : { reason }),
    ...(message === undefined ? {} : { message }),
    lastUpdateTime: time,
    lastTransitionTime: before?.status === status ? (before.lastTransitionTime ?? time) : time,
  };
  return [...conditions.filter((one) => one.type !== type), condition];
}
