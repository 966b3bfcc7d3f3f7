/** Backups and replacements reach the files of a CSI or NFS volume through the mount of a pod. */
import { BACKUP_NODE, type PersistentVolume, type Pod } from "@trireme/api";
import { homeOf } from "./record.ts";

/** Whether the volume is the file system of a CSI driver or an NFS server. */
export function isDriverVolume({ spec }: PersistentVolume): boolean {
  return (spec.csi ?? spec.nfs) !== undefined && spec.volumeMode !== "Block";
}

export function backupNodeOf(volume: PersistentVolume): string | undefined {
  return isDriverVolume(volume) ? volume.metadata.annotations?.[BACKUP_NODE] : homeOf(volume) || undefined;
}

/** Returns the name of the idle pod that mounts a driver volume for the agent while no other pod does. */
export const mountPodName = (claimUid = ""): string => `tri-mount-${claimUid}`;

export function isMountPod({ metadata }: Pod, volume: PersistentVolume): boolean {
  return isDriverVolume(volume) && metadata.name === mountPodName(volume.spec.claimRef?.uid);
}
