import { type CSIDriver, DETACH_FENCES, type PersistentVolume, type Pod, isPodTerminal } from "@trireme/api";
import { PART_OF_LABEL } from "../compose/depends-on.ts";

/** Drivers whose detach removes the disk from the virtual machine. `attachRequired` alone proves nothing. */
const CLOUD_DISKS = new Set([
  "block.csi.vultr.com",
  "cinder.csi.openstack.org",
  "csi.hetzner.cloud",
  "csi.scaleway.com",
  "disk.csi.azure.com",
  "dobs.csi.digitalocean.com",
  "ebs.csi.aws.com",
  "linodebs.csi.linode.com",
  "pd.csi.storage.gke.io",
]);

/** Whether a volume is a folder or device of a node. */
export function isNodeLocal({ spec }: PersistentVolume): boolean {
  return spec.local !== undefined || spec.hostPath !== undefined;
}

/** All nodes of a local cluster see the folders of a project. */
export function isOnAllNodes({ metadata, spec }: PersistentVolume): boolean {
  return spec.hostPath !== undefined && !spec.nodeAffinity && metadata.labels?.[PART_OF_LABEL] !== undefined;
}

/** A deleted pod ends before its volumes are unmounted. Only then does its agent confirm the deletion. */
export function holdsVolumes(pod: Pod): boolean {
  return !isPodTerminal(pod) || (pod.metadata.deletionGracePeriodSeconds ?? 0) > 0;
}

/** Whether several nodes may reach a volume, but only one may use it at a time. */
export function isSingleWriter(volume: PersistentVolume): boolean {
  return !isNodeLocal(volume) && !volume.spec.accessModes?.some((mode) => mode.endsWith("Many"));
}

/** Whether no write of a node reaches the volume once its VolumeAttachment is gone. */
export function detachFences({ spec: { csi } }: PersistentVolume, drivers: readonly CSIDriver[]): boolean {
  const driver = drivers.find(({ metadata }) => metadata.name === csi?.driver);
  if (csi === undefined || driver?.spec.attachRequired === false) return false;
  const choice = driver?.metadata.annotations?.[DETACH_FENCES];
  return choice === undefined ? CLOUD_DISKS.has(csi.driver) : choice === "true";
}

/**
 * Whether only a power-off makes an unreachable user of the volume harmless. Killing its processes is not enough: the
 * kernel or a FUSE daemon can write later.
 */
export function isUnfenceable(volume: PersistentVolume, drivers: readonly CSIDriver[]): boolean {
  return isSingleWriter(volume) && !detachFences(volume, drivers);
}
