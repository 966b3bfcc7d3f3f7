/** Decides the steps of a hand-over that precede the move of volumes. Pure. DESIGN.md describes the procedure. */
import { type Node, type Pod, findCondition, isPodReady, keyOf } from "@trireme/api";
import { holderConditionOf, isMember, isMovable, isPrimary, msWhileLeaving } from "@trireme/contracts";
import { isActive } from "../../shared/ownership.ts";

/** The times since the start of a hand-over at which it stops waiting for each step. */
export const DEADLINE_MS = {
  /** The address has moved, and the replacements serve. A slow start must leave a shutdown time for the data. */
  replicasFirst: 15_000,
  /** Each primary has stopped. */
  primaries: 35_000,
  /** Below `LEAVING_MS`, after which a late replacement would be deleted. */
  all: 180_000,
} as const;

export interface PodsObserved {
  readonly node: Node;
  /** The other nodes that can take over. */
  readonly staying: readonly Node[];
  /** The pods on the node that have not ended. */
  readonly pods: readonly Pod[];
  /** Returns the pods with the same controller, including the given one. */
  readonly siblingsOf: (pod: Pod) => readonly Pod[];
  /** Returns the replicas of a pod's ReplicaSet, or undefined unless its Deployment starts new pods first. */
  readonly surgingReplicasOf: (pod: Pod) => number | undefined;
  readonly elapsedMs: number;
  /** In milliseconds since the epoch. */
  readonly now: number;
}

export interface PodsDecision {
  /** Stateless pods to mark as leaving. */
  readonly mark: readonly Pod[];
  /** Primaries to evict, which is a switchover. */
  readonly evict: readonly Pod[];
  /** The first step that is not complete. `Starting` replacements do not hold up the volumes. */
  readonly step: "Replicas" | "Primaries" | "Starting" | "Done";
}

export function decidePods(observed: PodsObserved): PodsDecision {
  const { elapsedMs, now, staying, surgingReplicasOf } = observed;
  if (staying.length === 0 || elapsedMs >= DEADLINE_MS.all) return { mark: [], evict: [], step: "Done" };
  const pods = observed.pods.toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1));
  const replicas = pods.filter((pod) => isActive(pod) && isMovable(pod) && surgingReplicasOf(pod) !== undefined);
  const unmarked = replicas.filter((pod) => msWhileLeaving(pod, now) === 0 && isPodReady(pod));
  const placements = replicas.filter((pod) => msWhileLeaving(pod, now) > 0).map((pod) => placementOf(observed, pod));
  const isStarting = unmarked.length > 0 || placements.some((one) => one !== "Unschedulable");
  if (elapsedMs < DEADLINE_MS.replicasFirst && (isStarting || isAddressMoving(observed))) {
    // One at a time, so that placements do not depend on timing, and a simulation can predict them.
    return { mark: placements.includes("Undecided") ? [] : unmarked.slice(0, 1), evict: [], step: "Replicas" };
  }
  const primaries = elapsedMs < DEADLINE_MS.primaries ? pods.filter((pod) => isMember(pod) && isPrimary(pod)) : [];
  const evict = primaries.filter((pod) => isActive(pod) && hasSuccessor(observed, pod));
  const isSwitching = evict.length > 0 || !primaries.every(isActive);
  return { mark: unmarked, evict, step: isSwitching ? "Primaries" : isStarting ? "Starting" : "Done" };
}

/** Connections that wait pass through the holder of the address, and would be reset if it moved meanwhile. */
function isAddressMoving({ node, staying }: PodsObserved): boolean {
  const others = staying.flatMap((one) => holderConditionOf(one)?.status ?? []);
  return others.length > 0 && (holderConditionOf(node)?.status === "True" || !others.includes("True"));
}

/** Returns the scheduler's decision on the replacement of a leaving pod. */
function placementOf(observed: PodsObserved, pod: Pod): "Undecided" | "Unschedulable" | "Scheduled" {
  const { now, siblingsOf, surgingReplicasOf } = observed;
  const counted = siblingsOf(pod).filter((one) => isActive(one) && msWhileLeaving(one, now) === 0);
  const pending = counted.filter(({ spec }) => !spec.nodeName);
  if (pending.some(({ status }) => findCondition(status, "PodScheduled")?.reason === "Unschedulable"))
    return "Unschedulable";
  return pending.length > 0 || counted.length < surgingReplicasOf(pod)! ? "Undecided" : "Scheduled";
}

/** A new primary commits only with a standby, so all members must be ready, as their disruption budget requires. */
function hasSuccessor({ siblingsOf, staying }: PodsObserved, primary: Pod): boolean {
  const members = siblingsOf(primary);
  const isStaying = ({ spec }: Pod): boolean => staying.some(({ metadata }) => metadata.name === spec.nodeName);
  return members.every((pod) => isActive(pod) && isPodReady(pod)) && members.some(isStaying);
}
