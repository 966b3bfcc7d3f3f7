import {
  type ContainerStatus,
  HOSTNAME_LABEL,
  type PersistentVolume,
  type Pod,
  controllerOf,
  findCondition,
  isNodeReady,
  isPodReady,
} from "@trireme/api";
import { isPullFailure } from "@trireme/diagnosis";
import { START_SECONDS, activeReplacementOf, isPodCompleted, stopsAfter } from "@trireme/extensions";
import { claimNamesOf } from "@trireme/scheduling";
import type { Context } from "./facts.ts";

/**
 * An `unstable` pod serves, but has crashed repeatedly. A `lost` one, or its volume, is on a node that is down. An
 * `unknown` one was ready when its node stopped reporting, and that machine is still running.
 */
export type PodState = "serving" | "unstable" | "completed" | "starting" | "failing" | "lost" | "unknown" | "ended";

/** How long a pod may take to become ready, besides the time that its health checks allow. */
const START_MS = 180_000;
/** In a rollout, a pod may wait for the resources or the volume of its predecessor. */
const SCHEDULING_MS = 30_000;
/** How long a pod may wait for a drained node, or for a volume that is restored or moved. */
export const MAINTENANCE_MS = 900_000;
/** A container that crashes after a shorter run than this makes its pod `failing` or `unstable`. */
const RUN_MS = { failing: 60_000, unstable: 600_000 };
const RECOVERY_MS = 10_000;

export function podState(context: Context, pod: Pod): PodState {
  const { metadata, status } = pod;
  if (status?.phase === "Succeeded" || isPodCompleted(pod)) return "completed";
  if (status?.phase === "Failed") return "ended";
  const lostNode = lostNodeOf(context, pod);
  if (lostNode !== undefined && mayStillServe(context, pod)) return "unknown";
  if (lostNode !== undefined) return awaitsDrainedNode(context, pod, lostNode) ? "starting" : "lost";
  if (metadata.deletionTimestamp !== undefined) return "ended";
  const containers = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
  const crashes = containers.map((one) => crashLoopOf(context, one));
  if (crashes.includes("failing")) return "failing";
  if (isPodReady(pod)) return crashes.includes("unstable") ? "unstable" : "serving";
  const unready = findCondition(status, "Ready")?.lastTransitionTime ?? metadata.creationTimestamp;
  const since = context.timers.timeOf(unready);
  if (containers.some((one) => hasFailed(pod, one, since))) return "failing";
  return context.timers.hasPassed(since + patienceMs(context, pod)) ? "failing" : "starting";
}

/** Returns the pod's node if it is down. For an unscheduled pod, checks the nodes of its volumes. */
export function lostNodeOf(context: Context, pod: Pod): string | undefined {
  const { nodeName } = pod.spec;
  const names = nodeName ? [nodeName] : volumesOf(context, pod).flatMap((volume) => homeOf(volume) ?? []);
  return names.find((name) => isLost(context, name));
}

function mayStillServe({ evidence, nodes }: Context, { spec: { nodeName = "" }, status }: Pod): boolean {
  const isSilent = findCondition(nodes.get(nodeName)?.status, "Ready")?.status === "Unknown";
  return (
    isSilent && !!evidence.get(nodeName)?.arePodsReachable && !!status?.containerStatuses?.every((one) => one.ready)
  );
}

/** A drained node is expected to restart. It keeps only the pods of DaemonSets. */
function awaitsDrainedNode({ nodes, timers }: Context, pod: Pod, name: string): boolean {
  const { spec, status } = nodes.get(name) ?? {};
  if (!spec?.unschedulable || (pod.spec.nodeName && controllerOf(pod)?.kind !== "DaemonSet")) return false;
  return !timers.hasPassed(timers.timeOf(findCondition(status, "Ready")?.lastTransitionTime) + MAINTENANCE_MS);
}

export function isLost({ nodes }: Context, name: string): boolean {
  const node = nodes.get(name);
  return node === undefined || !isNodeReady(node);
}

/** Returns the node that has the data of a volume. All nodes of a local cluster see the folders of the machine. */
export function homeOf({ metadata, spec }: PersistentVolume): string | undefined {
  return spec.nodeAffinity && metadata.labels?.[HOSTNAME_LABEL];
}

export function volumesOf({ volumes }: Context, pod: Pod): PersistentVolume[] {
  const claims = claimNamesOf(pod);
  return claims.length === 0 ? [] : volumes.filter(({ spec }) => claims.includes(spec.claimRef?.name ?? ""));
}

/** A container is ready for a moment between two crashes. It has recovered once it has run twice as long as before. */
function crashLoopOf({ timers }: Context, { lastState, restartCount, state }: ContainerStatus) {
  const last = lastState?.terminated;
  // The reason of a container that has ended with its machine is unknown.
  if (last === undefined || restartCount < 2 || last.reason?.endsWith("Unknown") || !state?.running) return undefined;
  const ranMs = Date.parse(last.finishedAt ?? "") - Date.parse(last.startedAt ?? "");
  if (ranMs > RUN_MS.unstable || (ranMs > RUN_MS.failing && restartCount < 3)) return undefined;
  if (timers.hasPassed(timers.timeOf(state.running.startedAt) + 2 * ranMs + RECOVERY_MS)) return undefined;
  return ranMs > RUN_MS.failing ? "unstable" : "failing";
}

function hasFailed(pod: Pod, { name, ready, restartCount, state }: ContainerStatus, unreadyAt: number): boolean {
  const { running, terminated, waiting } = state ?? {};
  // It has been ready since its start, so its readiness probe fails now.
  if (running) return !ready && pod.status?.phase === "Running" && wasReady(pod, unreadyAt);
  if (terminated)
    return stopsAfter(pod, name, terminated.exitCode, restartCount) || (terminated.exitCode !== 0 && restartCount > 0);
  return isPullFailure(waiting?.reason) || /BackOff|Error/.test(waiting?.reason ?? "");
}

function wasReady({ status }: Pod, unreadyAt: number): boolean {
  // Times have whole seconds, and a status is written shortly after a start.
  return (status?.containerStatuses ?? []).every(
    ({ state }) => Date.parse(state?.running?.startedAt ?? "") + 2_000 < unreadyAt,
  );
}

function patienceMs(context: Context, pod: Pod): number {
  if (volumesOf(context, pod).some((volume) => activeReplacementOf(volume))) return MAINTENANCE_MS;
  if (findCondition(pod.status, "PodScheduled")?.reason === "Unschedulable")
    return context.isDraining ? MAINTENANCE_MS : SCHEDULING_MS;
  const probes = pod.spec.containers.map(
    ({ startupProbe: probe }) => (probe?.failureThreshold ?? 0) * (probe?.periodSeconds ?? 0),
  );
  return START_MS + 1000 * Math.max(Number(pod.metadata.annotations?.[START_SECONDS]) || 0, ...probes);
}
