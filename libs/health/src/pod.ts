import { type PersistentVolume, type Pod, controllerOf, findCondition, isNodeReady } from "@trireme/api";
import { type PodReason, type PodState, classifyPod } from "@trireme/diagnosis";
import { activeReplacementOf, generationOf, homeOf, isCopying, membershipOf } from "@trireme/contracts";
import { claimNamesOf } from "@trireme/scheduling";
import type { Context } from "./facts.ts";

/** How long a pod may wait for a drained node, or for a volume that is restored, moved or copied from a primary. */
export const MAINTENANCE_MS = 900_000;

/**
 * Adds what the nodes show to the classification of a pod. A `lost` pod, or its volume, is on a node that is down. An
 * `unknown` pod was ready when its node stopped reporting, and that machine is still running.
 */
export function podState(context: Context, pod: Pod): PodState | "lost" | "unknown" {
  const { isDraining, timers } = context;
  const isPlanned = (reason: PodReason): boolean =>
    (reason === "Unschedulable" && isDraining) ||
    isCopying(pod) ||
    volumesOf(context, pod).some((one) => activeReplacementOf(one));
  const { state } = classifyPod(pod, {
    hasPassed: (since, ms) => timers.hasPassed(timers.timeOf(since) + ms),
    patienceMs: (reason) => (isPlanned(reason) ? MAINTENANCE_MS : undefined),
  });
  const lostNode = state === "completed" || pod.status?.phase === "Failed" ? undefined : lostNodeOf(context, pod);
  if (lostNode === undefined) return state;
  if (mayStillServe(context, pod)) return "unknown";
  return awaitsDrainedNode(context, pod, lostNode) ? "starting" : "lost";
}

/** Returns the pod's node if it is down. For an unscheduled pod, checks the nodes of its volumes. */
export function lostNodeOf(context: Context, pod: Pod): string | undefined {
  const { nodeName } = pod.spec;
  const names = nodeName ? [nodeName] : volumesOf(context, pod).flatMap((volume) => nodeFor(pod, volume) ?? []);
  return names.find((name) => isLost(context, name));
}

/** Returns the node to which a volume ties a pod. Each member of a database has its own. */
function nodeFor(pod: Pod, volume: PersistentVolume): string | undefined {
  const generation = generationOf(volume);
  const member = membershipOf(pod);
  return generation && member ? generation.members[member.ordinal]?.node : pinnedNodeOf(volume);
}

function mayStillServe({ evidence, nodes }: Context, { spec: { nodeName = "" }, status }: Pod): boolean {
  const isSilent = findCondition(nodes.get(nodeName)?.status, "Ready")?.status === "Unknown";
  return (
    isSilent && !!evidence.get(nodeName)?.arePodsReachable && !!status?.containerStatuses?.every((one) => one.ready)
  );
}

/** A drained node is expected to restart. It keeps only the pods of DaemonSets. */
function awaitsDrainedNode({ isDraining, nodes, timers }: Context, pod: Pod, name: string): boolean {
  const { spec, status } = nodes.get(name) ?? {};
  if (!isDraining || !spec?.unschedulable || (pod.spec.nodeName && controllerOf(pod)?.kind !== "DaemonSet"))
    return false;
  return !timers.hasPassed(timers.timeOf(findCondition(status, "Ready")?.lastTransitionTime) + MAINTENANCE_MS);
}

/** Whether a pod has a volume on its node's disk, and that disk completes no write. The pod may stay ready. */
export function cannotWrite(context: Context, pod: Pod): boolean {
  const { disk } = context.evidence.get(pod.spec.nodeName ?? "")?.status ?? {};
  // A database can still commit on a full disk, in the files that it has.
  if (disk === undefined || disk.fault === "Full" || !["run", "local-path"].includes(disk.folder)) return false;
  return volumesOf(context, pod).some((volume) => pinnedNodeOf(volume) !== undefined);
}

export function isLost({ nodes }: Context, name: string): boolean {
  const node = nodes.get(name);
  return node === undefined || !isNodeReady(node);
}

/** Returns the node that has the data of a volume. All nodes of a local cluster see the folders of the machine. */
export function pinnedNodeOf(volume: PersistentVolume): string | undefined {
  return (volume.spec.nodeAffinity && homeOf(volume)) || undefined;
}

export function volumesOf({ volumes }: Context, pod: Pod): PersistentVolume[] {
  const claims = claimNamesOf(pod);
  return claims.length === 0 ? [] : volumes.filter(({ spec }) => claims.includes(spec.claimRef?.name ?? ""));
}
