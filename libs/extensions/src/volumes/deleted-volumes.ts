/** Keeps the volume of a deleted claim for a while, so that an undo can bind it again. */
import type { KubeObject, PersistentVolume } from "@trireme/api";

/**
 * Set by the undo of a deletion. On a claim it is the uid of the deleted claim, and requests that claim's volume. On a
 * Namespace it is the {@link namespaceIdentity} of the deleted one.
 */
export const RESTORED_FROM = "trireme.dev/restored-from";
/** PV annotation: the {@link namespaceIdentity} of its claim's namespace. No other namespace can restore the volume. */
export const VOLUME_NAMESPACE = "trireme.dev/namespace-uid";
/** PV annotation: when the controller found the claim deleted. Removed by the write that binds the volume again. */
export const VOLUME_RELEASED_AT = "trireme.dev/released-at";
/** Annotation of a CSI volume: the size that its claim has requested, which a driver may round up. */
export const VOLUME_REQUESTED = "trireme.dev/requested-storage";
/** PV annotation that the agent sets before it removes the data of a released volume to free its disk. */
export const VOLUME_DISCARDED = "trireme.dev/discarded";

/** Distinguishes namespaces of the same name. It stays the same if the deletion of a namespace is undone. */
export function namespaceIdentity({ metadata }: KubeObject): string {
  return metadata.annotations?.[RESTORED_FROM] ?? metadata.uid ?? "";
}

/** Whether a provisioner may act on the phase Released. Not all provisioners for NFS are CSI drivers. */
export function hasExternalDeleter({ csi, nfs, persistentVolumeReclaimPolicy }: PersistentVolume["spec"]): boolean {
  return csi !== undefined || (nfs !== undefined && persistentVolumeReclaimPolicy === "Delete");
}

/** Whether the data of a volume is removed or about to be. */
export function isDiscarded({ metadata, spec, status }: PersistentVolume): boolean {
  if (hasExternalDeleter(spec) && spec.persistentVolumeReclaimPolicy === "Delete" && status?.phase === "Released")
    return true;
  return metadata.deletionTimestamp !== undefined || metadata.annotations?.[VOLUME_DISCARDED] !== undefined;
}

/** Returns the phase of a volume that is kept for an undo. An external provisioner would delete a Released one. */
export const keptPhaseOf = (spec: PersistentVolume["spec"]): string =>
  hasExternalDeleter(spec) ? "Pending" : "Released";

/** Whether a volume exists only for the undo of its claim's deletion. */
export function isKeptForUndo({ metadata, spec, status }: PersistentVolume): boolean {
  const isReleased = status?.phase === keptPhaseOf(spec) && metadata.annotations?.[VOLUME_RELEASED_AT] !== undefined;
  return isReleased && spec.persistentVolumeReclaimPolicy === "Delete";
}
