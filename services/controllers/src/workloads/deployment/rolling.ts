import { type Deployment, type Pod, type ReplicaSet, isConditionTrue, isPodUnschedulable } from "@trireme/api";
import { isComposeService } from "@trireme/contracts";
import { byAge, isActive } from "../../shared/ownership.ts";
import { maxReplicasOf, withReplicas } from "./annotations.ts";
import { availableOf, availableTotal, desiredTotal, replicasOf, rollingLimits } from "./limits.ts";

/** Returns the new ReplicaSet's size during a rolling update, keeping the total within replicas + maxSurge. */
export function newSetReplicas(deployment: Deployment, newSet: ReplicaSet, others: readonly ReplicaSet[]): number {
  const newReplicas = replicasOf(newSet);
  const desired = replicasOf(deployment);
  const surge = desired + rollingLimits(deployment).maxSurge - desiredTotal(others) - newReplicas;
  if (newReplicas > desired) return desired;
  // Wait until the status reflects an earlier scale-down. Growing now would count the deleted pods as available.
  const isShrinking = (newSet.status?.availableReplicas ?? 0) > newReplicas;
  if (surge <= 0 || isShrinking) return newReplicas;
  return newReplicas + Math.min(surge, desired - newReplicas);
}

/**
 * Shrinks an old ReplicaSet of a compose service to the pods that have room. On a full node, the scheduler preempts an
 * old pod for each new one, and the old pod's replacement would compete for that room.
 */
export function withoutUnschedulable(deployment: Deployment, set: ReplicaSet, pods: readonly Pod[]): ReplicaSet {
  const active = pods.filter(isActive);
  const placed = active.filter((pod) => !isPodUnschedulable(pod)).length;
  return placed < active.length && placed < replicasOf(set) ? withReplicas(set, placed, deployment) : set;
}

/**
 * Whether the old pods of a compose service stay until all new ones are available, so that one version serves at a time.
 * `pods` are those of `newSet`. If one of them lacks room or quota, only the end of an old pod lets it start.
 */
export function awaitsAllPods(deployment: Deployment, newSet: ReplicaSet, pods: readonly Pod[]): boolean {
  const desired = replicasOf(deployment);
  if (!isComposeService(deployment) || rollingLimits(deployment).maxSurge < desired) return false;
  const lacksRoom = pods.filter(isActive).some(isPodUnschedulable) || isConditionTrue(newSet.status, "ReplicaFailure");
  return availableOf(newSet) < desired && !lacksRoom;
}

/**
 * Scales down the old ReplicaSets as far as maxUnavailable allows. Removes unavailable replicas first, then available
 * replicas that new pods have replaced. If `keepsOneSet`, new pods replace none, and the largest old set shrinks last.
 */
export function scaleDownOldSets(
  deployment: Deployment,
  newSet: ReplicaSet,
  old: readonly ReplicaSet[],
  keepsOneSet: boolean,
): ReplicaSet[] {
  const minAvailable = replicasOf(deployment) - rollingLimits(deployment).maxUnavailable;
  const newUnavailable = replicasOf(newSet) - availableOf(newSet);
  // Unavailable pods of the new set do not count: the other pods must provide the minimum availability.
  let budget = desiredTotal([...old, newSet]) - minAvailable - newUnavailable;
  if (budget <= 0) return [...old];

  const oldestFirst = old.toSorted(byAge);
  const sizes = new Map(oldestFirst.map((set) => [set, replicasOf(set)]));
  for (const set of oldestFirst) {
    const cut = Math.min(budget, sizes.get(set)! - availableOf(set));
    if (cut > 0) {
      sizes.set(set, sizes.get(set)! - cut);
      budget -= cut;
    }
  }
  let removable = Math.min(budget, availableTotal(keepsOneSet ? old : [...old, newSet]) - minAvailable);
  for (const set of keepsOneSet ? oldestFirst.toSorted((a, b) => availableOf(a) - availableOf(b)) : oldestFirst) {
    const cut = Math.min(removable, sizes.get(set)!);
    if (cut > 0) {
      sizes.set(set, sizes.get(set)! - cut);
      removable -= cut;
    }
  }
  return old.map((set) => withReplicas(set, sizes.get(set)!, deployment));
}

/**
 * Distributes a change of `spec.replicas` over the active sets in proportion to their sizes, during a rolling update.
 */
export function scaleProportionally(deployment: Deployment, active: readonly ReplicaSet[]): ReplicaSet[] {
  const desired = replicasOf(deployment);
  const allowed = desired > 0 ? desired + rollingLimits(deployment).maxSurge : 0;
  const toAdd = allowed - desiredTotal(active);
  // The old pods may be the only ones that serve. The rolling update removes the surplus, unavailable pods first.
  if (toAdd < 0 && desired > 0 && isComposeService(deployment) && !deployment.spec.paused) return [...active];
  const order = active.toSorted((a, b) => replicasOf(b) - replicasOf(a) || (toAdd > 0 ? byAge(b, a) : byAge(a, b)));
  const sizes = new Map<ReplicaSet, number>();
  let added = 0;
  for (const set of order) {
    const share = toAdd === 0 ? 0 : proportion(set, deployment, allowed, toAdd - added, toAdd > 0);
    sizes.set(set, replicasOf(set) + share);
    added += share;
  }
  const first = order[0];
  // Add the rounding leftover to the largest ReplicaSet.
  if (first !== undefined && toAdd !== 0) sizes.set(first, Math.max(0, sizes.get(first)! + toAdd - added));
  return active.map((set) => withReplicas(set, sizes.get(set)!, deployment));
}

function proportion(set: ReplicaSet, deployment: Deployment, allowed: number, left: number, grow: boolean): number {
  const size = replicasOf(set);
  if (size === 0 || left === 0) return 0;
  const desired = replicasOf(deployment);
  const before = maxReplicasOf(set) ?? deployment.status?.replicas ?? 0;
  const fraction = desired === 0 ? -size : before === 0 ? 0 : Math.round((size * allowed) / before) - size;
  return grow ? Math.max(0, Math.min(fraction, left)) : Math.min(0, Math.max(fraction, left));
}
