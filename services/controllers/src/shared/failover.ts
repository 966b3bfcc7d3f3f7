/** The facts about failover on which the node controller and the attach/detach controller must agree. */
import type { CSIDriver, Node, PersistentVolume, Pod, VolumeAttachment } from "@trireme/api";
import { isSingleWriter, isUnfenceable, outageOf } from "@trireme/contracts";
import { claimNamesOf, failoverOf } from "@trireme/scheduling";
import type { ControllerContext } from "./context.ts";

export type VolumeFence =
  /** Nothing revokes the node's access to a volume. The pod must stay, because it keeps other writers unscheduled. */
  | "impossible"
  /** The pod is fenced by the detach of its volumes, which is not complete. */
  | "pending"
  | "complete";

export interface FenceFacts {
  /** The volumes of the pod. */
  readonly volumes: readonly PersistentVolume[];
  readonly drivers: readonly CSIDriver[];
  readonly nodes: readonly Node[];
  readonly attachments: readonly VolumeAttachment[];
}

/** Returns how far the storage has fenced a pod of an unreachable or removed node, or undefined if it has no part. */
export function volumeFence(pod: Pod, facts: FenceFacts): VolumeFence | undefined {
  const { volumes, drivers, nodes, attachments } = facts;
  const { nodeName } = pod.spec;
  if (!isLost(nodes.find(({ metadata }) => metadata.name === nodeName))) return undefined;
  if (volumes.some((volume) => isUnfenceable(volume, drivers))) return "impossible";
  if (failoverOf(pod, facts) !== "detach") return undefined;
  const names = volumes.filter(isSingleWriter).map(({ metadata }) => metadata.name);
  const isAttached = attachments.some(
    ({ spec }) => spec.nodeName === nodeName && names.includes(spec.source.persistentVolumeName ?? ""),
  );
  return isAttached ? "pending" : "complete";
}

/** Whether a node is unreachable or removed. A node that is only not ready still unmounts its volumes. */
export function isLost(node: Node | undefined): boolean {
  return node === undefined || outageOf(node) !== undefined;
}

/** Returns the volumes of a pod according to the caches. */
export function volumesIn(caches: ControllerContext["caches"], pod: Pod): PersistentVolume[] {
  return claimNamesOf(pod)
    .flatMap((name) => caches.claims.get(pod.metadata.namespace ?? "", name)?.spec.volumeName ?? [])
    .flatMap((name) => caches.volumes.get("", name) ?? []);
}

/** Returns {@link volumeFence} according to the caches. */
export function volumeFenceIn(caches: ControllerContext["caches"], pod: Pod): VolumeFence | undefined {
  const volumes = volumesIn(caches, pod);
  if (!volumes.some(isSingleWriter)) return undefined;
  const { drivers, nodes, attachments } = caches;
  return volumeFence(pod, { volumes, drivers: drivers.list(), nodes: nodes.list(), attachments: attachments.list() });
}
