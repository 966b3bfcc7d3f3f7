/** The names by which the control plane, nodes and CSI sidecars refer to volumes, as in Kubernetes. */
import type { CSIDriver } from "./schema.ts";

/** Identifies a volume in its storage system. The `spec.csi` of a PersistentVolume is one. */
export interface CsiVolumeId {
  readonly driver: string;
  readonly volumeHandle: string;
}

/** Node annotation: a JSON object that maps each driver to its ID of the node. */
export const CSI_NODE_ID_ANNOTATION = "csi.volume.kubernetes.io/nodeid";

/** Returns the volume's name in a Node's `status.volumesAttached` and `status.volumesInUse`. */
export function uniqueVolumeName({ driver, volumeHandle }: CsiVolumeId): string {
  return `kubernetes.io/csi/${driver}^${volumeHandle}`;
}

/** Returns the name of a VolumeAttachment. `sha256` returns hexadecimal digits. */
export function attachmentName(volume: CsiVolumeId, node: string, sha256: (text: string) => string): string {
  return `csi-${sha256(volume.volumeHandle + volume.driver + node)}`;
}

/** Reports whether the driver's volumes need a VolumeAttachment. They do if it has no CSIDriver object. */
export function requiresAttach(driver: CSIDriver | undefined): boolean {
  return driver?.spec.attachRequired !== false;
}

/** Reports whether these access modes allow several nodes at once. */
export function isMultiNode(accessModes: readonly string[] = []): boolean {
  return accessModes.includes("ReadWriteMany") || accessModes.includes("ReadOnlyMany");
}
