import type { Deployment, ReplicaSet } from "@trireme/api";
import { resolveCount } from "../int-or-percent.ts";

/** Resolved limits of a rolling update, in pods. */
export interface RollingLimits {
  readonly maxSurge: number;
  readonly maxUnavailable: number;
}

/**
 * Resolves numbers and percentages as Kubernetes does: maxSurge rounds up, maxUnavailable down. If both are 0, one pod
 * may be unavailable; otherwise the update could not progress.
 */
export function rollingLimits(deployment: Deployment): RollingLimits {
  const replicas = replicasOf(deployment);
  const rolling = deployment.spec.strategy?.rollingUpdate;
  if (!isRollingUpdate(deployment)) return { maxSurge: 0, maxUnavailable: 0 };
  const maxSurge = resolveCount(rolling?.maxSurge ?? "25%", replicas, Math.ceil);
  let maxUnavailable = resolveCount(rolling?.maxUnavailable ?? "25%", replicas, Math.floor);
  if (maxSurge === 0 && maxUnavailable === 0) maxUnavailable = 1;
  return { maxSurge, maxUnavailable: Math.min(maxUnavailable, replicas) };
}

/** Whether the strategy is RollingUpdate, the default. */
export function isRollingUpdate(deployment: Deployment): boolean {
  return deployment.spec.strategy?.type !== "Recreate";
}

/** Returns `spec.replicas`, 1 by default. */
export function replicasOf(object: Deployment | ReplicaSet): number {
  return object.spec.replicas ?? 1;
}

/** Returns the sum of `spec.replicas`. */
export function desiredTotal(replicaSets: readonly ReplicaSet[]): number {
  return replicaSets.reduce((sum, replicaSet) => sum + replicasOf(replicaSet), 0);
}

/**
 * Returns a ReplicaSet's available replicas, capped at `spec.replicas` because the status may not reflect a recent
 * scale-down yet.
 */
export function availableOf(replicaSet: ReplicaSet): number {
  return Math.min(replicaSet.status?.availableReplicas ?? 0, replicasOf(replicaSet));
}

/** Returns the sum of {@link availableOf}. */
export function availableTotal(replicaSets: readonly ReplicaSet[]): number {
  return replicaSets.reduce((sum, replicaSet) => sum + availableOf(replicaSet), 0);
}
