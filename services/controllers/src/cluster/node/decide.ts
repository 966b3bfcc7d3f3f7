import {
  type Node,
  type NodeCondition,
  type Pod,
  type PodCondition,
  type Taint,
  controllerOf,
  findCondition,
  formatTime,
  isConditionTrue,
  isPodTerminal,
} from "@trireme/api";
import {
  DISK_IS_LOW,
  LOST_REASONS,
  fencedPodsOf,
  handOverOf,
  holdsVolumes,
  isNodeDead,
  isOnLostNode,
  isOutOfService,
  isShuttingDown,
  unknownConditions,
} from "@trireme/contracts";
import type { VolumeFence } from "../../shared/failover.ts";
import { NOT_READY, UNREACHABLE, tolerationSeconds } from "./eviction.ts";

const UNSCHEDULABLE = "node.kubernetes.io/unschedulable";
/** Interval at which a node with suspended evictions is checked, since the recovery of others does not requeue it. */
const MASS_LOSS_RECHECK_MS = 5_000;

/** Maps each node pressure condition to its taint. */
const PRESSURE_TAINTS = [
  ["MemoryPressure", "node.kubernetes.io/memory-pressure"],
  ["DiskPressure", "node.kubernetes.io/disk-pressure"],
  ["PIDPressure", "node.kubernetes.io/pid-pressure"],
] as const;
/** Keys of the taints that this controller sets and removes. */
const OURS = new Set<string>([UNREACHABLE, NOT_READY, UNSCHEDULABLE, ...PRESSURE_TAINTS.map(([, key]) => key)]);

/** Observed state of a node. */
export interface NodeObserved {
  readonly node: Node;
  /** Pods bound to the node. */
  readonly pods: readonly Pod[];
  /** Milliseconds until the node is considered unreachable. Zero or negative if it already is. */
  readonly msUntilLost: number;
  /** Milliseconds until the node has killed the pods that it fences. Infinity while it is reachable. */
  readonly msUntilFenced: number;
  readonly volumeFence: (pod: Pod) => VolumeFence | undefined;
  /** Whether most nodes are unreachable or not ready. If so, the unreachable and not-ready taints evict no pods. */
  readonly massLoss: boolean;
  /** Milliseconds until the rate limit allows the unreachable and not-ready taints to evict pods from this node. */
  readonly evictionDelayMs: number;
  /** Returns the wall-clock time at which this leader first observed a NoExecute taint. */
  readonly taintedSince: (taint: Taint) => number;
  /** `tolerationSeconds` for pods that have no toleration for the not-ready or unreachable taint. */
  readonly defaultTolerationSeconds: number;
}

export type NodeAction =
  /** Sets the given node conditions. */
  | { readonly type: "conditions"; readonly conditions: readonly NodeCondition[] }
  | { readonly type: "taints"; readonly taints: readonly Taint[] }
  /** Sets the pod's Ready condition to False until the node's agent reports again. */
  | { readonly type: "unready"; readonly pod: Pod; readonly condition: PodCondition }
  | { readonly type: "evict"; readonly pod: Pod }
  /** Deletes a terminating or terminated pod without confirmation from the agent. */
  | { readonly type: "forceDelete"; readonly pod: Pod; readonly isFenced?: true };

export interface NodeDecision {
  readonly actions: readonly NodeAction[];
  /** Whether the node transitioned to unreachable in this reconciliation. */
  readonly becameLost: boolean;
  readonly requeueAfterMs?: number;
}

/**
 * Returns the conditions and taints to set on a node, and the pods to mark not ready or to evict. `now` is wall-clock
 * time.
 */
export function decideNode(observed: NodeObserved, now: number): NodeDecision {
  const { node, pods, msUntilFenced, msUntilLost, volumeFence } = observed;
  const lost = msUntilLost <= 0 || isNodeDead(node);
  const actions: NodeAction[] = [];
  const ready = findCondition(node.status, "Ready");
  const becameLost = lost && ready?.status !== "Unknown";
  if (becameLost) actions.push({ type: "conditions", conditions: unknownConditions(node, now) });

  const taints = desiredTaints(node, lost ? "Unknown" : ready?.status, now);
  if (taints !== undefined) actions.push({ type: "taints", taints });

  for (const pod of lost ? pods : []) {
    if (isOnLostNode(pod) || isPodTerminal(pod)) continue;
    actions.push({ type: "unready", pod, condition: lostCondition(pod, now) });
  }

  const terminating = pods.filter(({ metadata }) => (metadata.deletionGracePeriodSeconds ?? 0) > 0);
  const announced = lost ? fencedPodsOf(node) : [];
  const fenced = terminating.filter(({ metadata }) => announced.includes(metadata.uid ?? ""));
  if (isOutOfService(node)) {
    actions.push(...terminating.map((pod) => ({ type: "forceDelete" as const, pod })));
  } else if (lost) {
    const killed = msUntilFenced <= 0 ? fenced.filter((pod) => volumeFence(pod) !== "impossible") : [];
    const detached = terminating.filter((pod) => volumeFence(pod) === "complete");
    actions.push(...[...killed, ...detached].map((pod) => ({ type: "forceDelete", pod, isFenced: true }) as const));
  }

  if (!lost && ready?.status === "True") {
    actions.push(...pods.filter(isShutdownLeftover).map((pod) => ({ type: "forceDelete" as const, pod })));
  }

  let requeueAfterMs = lost ? undefined : msUntilLost;
  if (fenced.length > 0 && msUntilFenced > 0) requeueAfterMs = msUntilFenced;
  for (const pod of pods) {
    const delay = msUntilEviction(pod, taints ?? node.spec?.taints ?? [], observed, now);
    if (delay === undefined) continue;
    if (delay <= 0) actions.push({ type: "evict", pod });
    else requeueAfterMs = Math.min(requeueAfterMs ?? delay, delay);
  }
  return { actions, becameLost, ...(requeueAfterMs === undefined ? {} : { requeueAfterMs }) };
}

/** Returns the deletions for the pods of a removed node. Its machine may still run, and write their volumes. */
export function decideStranded(pods: readonly Pod[], volumeFence: NodeObserved["volumeFence"]): NodeAction[] {
  return pods.flatMap((pod): NodeAction[] => {
    if (!holdsVolumes(pod) || (volumeFence(pod) ?? "complete") === "complete") return [{ type: "forceDelete", pod }];
    return pod.metadata.deletionTimestamp === undefined ? [{ type: "evict", pod }] : [];
  });
}

/**
 * Whether a node shutdown has ended or rejected a replica. Its controller has replaced it and never deletes it. Other
 * pods are kept, because their status is the only record of their failure.
 */
export function isShutdownLeftover(pod: Pod): boolean {
  const { phase, reason } = pod.status ?? {};
  if (phase !== "Failed" || (reason !== "Terminated" && reason !== "NodeShutdown")) return false;
  const kind = controllerOf(pod)?.kind;
  return (kind === "ReplicaSet" || kind === "ReplicationController") && pod.metadata.deletionTimestamp === undefined;
}

/** Unlike Kubernetes, this also marks an unready pod: a tenant may not read nodes, and must see why its pod is stuck. */
function lostCondition(pod: Pod, now: number): PodCondition {
  const before = findCondition(pod.status, "Ready");
  const wasReady = before?.status === "True";
  return {
    type: "Ready",
    status: "False",
    reason: wasReady ? LOST_REASONS.ready : LOST_REASONS.unready,
    message: "the pod's node has stopped posting its status",
    lastTransitionTime: (wasReady ? undefined : before?.lastTransitionTime) ?? formatTime(now),
  };
}

/** Returns the taints implied by the node's conditions, a cordon or a hand-over, or undefined if already up to date. */
function desiredTaints(node: Node, ready: string | undefined, now: number): Taint[] | undefined {
  const present = node.spec?.taints ?? [];
  const key = ready === "Unknown" ? UNREACHABLE : ready === "True" ? undefined : NOT_READY;
  const desired: { key: string; effect: string }[] = [];
  if (key !== undefined) desired.push({ key, effect: "NoSchedule" });
  // A node that has never posted status may still be starting, so block scheduling but do not evict.
  if (key !== undefined && ready !== undefined) desired.push({ key, effect: "NoExecute" });
  for (const [type, taint] of PRESSURE_TAINTS) {
    const effect = findCondition(node.status, type)?.reason === DISK_IS_LOW ? "PreferNoSchedule" : "NoSchedule";
    if (isConditionTrue(node.status, type)) desired.push({ key: taint, effect });
  }
  if (node.spec?.unschedulable === true || handOverOf(node)) desired.push({ key: UNSCHEDULABLE, effect: "NoSchedule" });

  const isOurs = (taint: Taint): boolean => OURS.has(taint.key);
  const isDesired = (taint: Taint): boolean =>
    desired.some((one) => one.key === taint.key && one.effect === taint.effect);
  const kept = present.filter((taint) => !isOurs(taint) || isDesired(taint));
  const added = desired.filter((one) => !present.some((taint) => taint.key === one.key && taint.effect === one.effect));
  if (added.length === 0 && kept.length === present.length) return undefined;
  return [...kept, ...added.map((one): Taint => ({ ...one, timeAdded: formatTime(now) }))];
}

/** A StatefulSet replaces a pod once it is gone, but other controllers do so as soon as it is terminating. */
function isEvictedOnceFenced(pod: Pod, node: Node): boolean {
  return controllerOf(pod)?.kind !== "StatefulSet" && fencedPodsOf(node).includes(pod.metadata.uid ?? "");
}

function msUntilEviction(
  pod: Pod,
  taints: readonly Taint[],
  { massLoss, evictionDelayMs, msUntilFenced, node, taintedSince, defaultTolerationSeconds }: NodeObserved,
  now: number,
): number | undefined {
  if (isPodTerminal(pod) || pod.metadata.deletionTimestamp !== undefined) return undefined;
  let first: number | undefined;
  for (const taint of taints) {
    if (taint.effect !== "NoExecute") continue;
    // During graceful node shutdown, the agent terminates the pods itself in priority order.
    if (taint.key === NOT_READY && isShuttingDown(node)) continue;
    const seconds = tolerationSeconds(pod, taint, defaultTolerationSeconds);
    if (seconds === undefined) continue;
    let delay = taintedSince(taint) + seconds * 1000 - now;
    if (taint.key === UNREACHABLE || taint.key === NOT_READY) {
      delay = massLoss ? MASS_LOSS_RECHECK_MS : Math.max(delay, evictionDelayMs);
    }
    if (taint.key === UNREACHABLE && isEvictedOnceFenced(pod, node)) delay = Math.max(delay, msUntilFenced);
    first = Math.min(first ?? delay, delay);
  }
  return first;
}
