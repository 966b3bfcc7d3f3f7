/** Keeps the volume of a deleted claim for a while, so that an undo can bind it again. */
import {
  type KubeObject,
  type PersistentVolume,
  RESTORED_FROM,
  VOLUME_DISCARDED,
  VOLUME_RELEASED_AT,
} from "@trireme/api";
import { isRestoredBetween } from "../restore-gap.ts";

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

/**
 * Whether an undo may have bound a kept volume after the backup from which the cluster was restored. The controller then
 * retains the volume. Until it has, nothing else may discard the volume, or hide the restore by a write to it.
 */
export function mayBeBoundAgain(volume: PersistentVolume, revision: number): boolean {
  return isKeptForUndo(volume) && isRestoredBetween(Number(volume.metadata.resourceVersion), revision);
}
