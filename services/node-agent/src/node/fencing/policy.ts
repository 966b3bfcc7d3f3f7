import { HOSTNAME_LABEL, type PersistentVolume, type Pod, isPodTerminal } from "@trireme/api";
import { FENCING, isKeptForUndo, isNodeLocal, isOnAllNodes, isSingleWriter, maxLossOf } from "@trireme/contracts";
import { claimNamesOf, tolerates } from "@trireme/scheduling";

/** A pod with a longer toleration is meant to keep running on an unreachable node. */
const MAX_TOLERATION_SECONDS = 40;
const UNREACHABLE = { key: "node.kubernetes.io/unreachable", effect: "NoExecute" } as const;

/** Whether a pod must run at most once and, judging by its manifest alone, would be replaced on another node. */
export function isCandidate({ metadata, spec }: Pod): boolean {
  if (metadata.annotations?.[FENCING] !== "true") return false;
  if (spec.nodeSelector?.[HOSTNAME_LABEL] !== undefined || spec.volumes?.some(({ hostPath }) => hostPath)) return false;
  return !spec.tolerations?.some(
    (one) => tolerates(one, UNREACHABLE) && (one.tolerationSeconds ?? Infinity) > MAX_TOLERATION_SECONDS,
  );
}

/** The parts of the cluster that decide whether a pod can move. */
export interface Surroundings {
  readonly nodes: number;
  readonly volumes: readonly PersistentVolume[];
}

/** Whether to fence a pod. Killing a pod that cannot move gains nothing, so a claim with an unknown volume pins it. */
export function needsFencing(pod: Pod, { nodes, volumes }: Surroundings): boolean {
  if (nodes < 2 || isPodTerminal(pod) || !isCandidate(pod)) return false;
  return claimNamesOf(pod).every((name) => {
    const bound = volumes
      .filter(({ spec: { claimRef } }) => claimRef?.namespace === pod.metadata.namespace && claimRef?.name === name)
      .filter((volume) => !isKeptForUndo(volume));
    return bound.length > 0 && bound.every(mayMove);
  });
}

/** An agent lacks the labels of other nodes, so the controllers decide whether a CSI volume moves (`failoverOf`). */
function mayMove(volume: PersistentVolume): boolean {
  if (maxLossOf(volume) !== undefined) return true;
  return volume.spec.csi !== undefined || isOnAllNodes(volume) || !(isNodeLocal(volume) || isSingleWriter(volume));
}
