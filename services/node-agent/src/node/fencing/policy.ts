import { HOSTNAME_LABEL, type PersistentVolume, type Pod, controllerOf, isPodTerminal } from "@trireme/api";
import { isKeptForUndo } from "@trireme/extensions";
import { claimNamesOf } from "@trireme/scheduling";
import { tolerates } from "@trireme/scheduling";

/** Pod annotation: "false" disables fencing, and "true" enables it for any pod, with any number of servers. */
const FENCING = "trireme.dev/fencing";
/** With fewer servers, the failure of one is an outage of the control plane, which a node cannot distinguish from a cut. */
const MIN_SERVERS = 3;
/** A pod with a longer toleration is meant to keep running on an unreachable node. */
const MAX_TOLERATION_SECONDS = 40;
const UNREACHABLE = { key: "node.kubernetes.io/unreachable", effect: "NoExecute" } as const;

/** Whether a pod must run at most once and, judging by its manifest alone, would be replaced on another node. */
export function isCandidate(pod: Pod, servers: number): boolean {
  const { metadata, spec } = pod;
  const choice = metadata.annotations?.[FENCING];
  const isDefault = controllerOf(pod)?.kind === "StatefulSet" && servers >= MIN_SERVERS;
  if (choice === "false" || (choice !== "true" && !isDefault)) return false;
  if (spec.nodeSelector?.[HOSTNAME_LABEL] !== undefined || spec.volumes?.some(({ hostPath }) => hostPath)) return false;
  return !spec.tolerations?.some(
    (one) => tolerates(one, UNREACHABLE) && (one.tolerationSeconds ?? Infinity) > MAX_TOLERATION_SECONDS,
  );
}

/** The parts of the cluster that decide whether a pod can move. */
export interface Surroundings {
  readonly servers: number;
  readonly nodes: number;
  readonly volumes: readonly PersistentVolume[];
}

/** Whether to fence a pod. Killing a pod that cannot move gains nothing, so a claim with an unknown volume pins it. */
export function needsFencing(pod: Pod, { servers, nodes, volumes }: Surroundings): boolean {
  if (nodes < 2 || isPodTerminal(pod) || !isCandidate(pod, servers)) return false;
  return claimNamesOf(pod).every((name) => {
    const bound = volumes
      .filter(({ spec: { claimRef } }) => claimRef?.namespace === pod.metadata.namespace && claimRef?.name === name)
      .filter((volume) => !isKeptForUndo(volume));
    return bound.length > 0 && bound.every(({ spec }) => !spec.nodeAffinity && !spec.local && !spec.hostPath);
  });
}
