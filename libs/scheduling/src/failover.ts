import { type CSIDriver, type Node, type PersistentVolume, type Pod, controllerOf } from "@trireme/api";
import { FENCING, detachFences, fencedPodsOf, isNodeLocal, isSingleWriter } from "@trireme/extensions";
import { matchesNodeSelector } from "./node-affinity.ts";
import { nodeCanAccessVolume, writableVolumesOf } from "./volumes.ts";

/** What happens to a pod that is evicted from an unreachable node. */
export type Failover =
  /** No other node can run it. */
  | "pinned"
  /** Its controller, if it has one, replaces it at once. */
  | "replaced"
  /** It is replaced once its volumes are detached, which revokes the node's access. */
  | "detach"
  /** It is replaced once its node has killed it. */
  | "watchdog"
  /** It is replaced only after an administrator has confirmed that the node is off. */
  | "manual";

export interface FailoverFacts {
  /** The volumes of the pod's bound claims. */
  readonly volumes: readonly PersistentVolume[];
  readonly drivers: readonly CSIDriver[];
  readonly nodes: readonly Node[];
}

/** Classifies a pod that is bound to a node. Ignores tolerations, and the health and capacity of the other nodes. */
export function failoverOf(pod: Pod, { volumes, drivers, nodes }: FailoverFacts): Failover {
  const own = nodes.find(({ metadata }) => metadata.name === pod.spec.nodeName);
  const suits = (node: Node): boolean =>
    node !== own && matchesNodeSelector(pod, node) && volumes.every((volume) => nodeCanAccessVolume(volume, node));
  if (volumes.some(isNodeLocal) || !nodes.some(suits)) return "pinned";
  const exclusive = volumes.filter(isSingleWriter);
  // Killing the processes is not enough: the kernel or a FUSE daemon can write later.
  if (!exclusive.every((volume) => detachFences(volume, drivers))) return "manual";
  if (own !== undefined && fencedPodsOf(own).includes(pod.metadata.uid ?? "")) return "watchdog";
  if (exclusive.length === 0) return controllerOf(pod)?.kind === "StatefulSet" ? "manual" : "replaced";
  // "true" requires the end of the processes, which a detach does not guarantee. A host path would stay behind.
  const hasChosen = pod.metadata.annotations?.[FENCING] !== undefined;
  return hasChosen || writableVolumesOf(pod).some(({ hostPath }) => hostPath) ? "manual" : "detach";
}
