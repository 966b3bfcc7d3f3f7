import { type PersistentVolume, type Pod, REPLACEMENT_PHASE_ORDER, isPodTerminal } from "@trireme/api";
import { type Replacement, activeReplacementOf } from "@trireme/contracts";
import { addTo, amountsOf, boundVolumesOf, podRequests } from "@trireme/scheduling";
import type { ClaimObserved } from "./claim-decision.ts";

/**
 * Returns an error if the pods that follow their volumes to another node would not fit there. A pod takes room on its
 * node, and on the node to which its volumes are on their way. Pure.
 */
export function roomProblem(observed: ClaimObserved, { from, node, volumes }: Replacement): string | undefined {
  if (from === undefined) return undefined;
  const own = observed.volumes.filter(({ metadata }) => volumes.includes(metadata.name));
  const arriving = observed.volumes.filter((one) => activeReplacementOf(one)?.node === node);
  const mounts = (pod: Pod, some: readonly PersistentVolume[]): boolean => boundVolumesOf(pod, some).length > 0;
  const pods = (observed.allPods?.() ?? []).filter((pod) => !isPodTerminal(pod));
  const needed = requestsOf(pods.filter((pod) => mounts(pod, own) && pod.spec.nodeName === from));
  // During a long copy, a pod without a node may be one that never fits. Later it replaces a pod that was stopped.
  const switching = arriving.filter(hasStoppedPods);
  const isOnTarget = (pod: Pod): boolean =>
    pod.spec.nodeName === node || mounts(pod, pod.spec.nodeName ? arriving : switching);
  const taken = requestsOf(pods.filter((pod) => !mounts(pod, own) && isOnTarget(pod)));
  const allocatable = amountsOf(observed.node(node)?.status?.allocatable);
  const free = (name: string): number => Math.max(0, (allocatable[name] ?? 0) - (taken[name] ?? 0));
  const resource = Object.keys(needed).find((name) => needed[name]! > free(name));
  return (
    resource && `node ${node} has insufficient ${resource} for the volume's pods: make room, or choose another node`
  );
}

function hasStoppedPods(volume: PersistentVolume): boolean {
  const { phase } = activeReplacementOf(volume)!;
  return REPLACEMENT_PHASE_ORDER.findIndex((one) => one === phase) >= REPLACEMENT_PHASE_ORDER.indexOf("Stopping");
}

function requestsOf(pods: readonly Pod[]): Record<string, number> {
  const total: Record<string, number> = {};
  for (const pod of pods) addTo(total, podRequests(pod));
  return total;
}
