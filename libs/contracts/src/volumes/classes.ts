import { ACCESS_MODES, type StorageClass } from "@trireme/api";

/** Provisioners of shared file systems. Rook prefixes the name with its namespace. */
const SHARED_PROVISIONERS = [
  "cephfs.csi.ceph.com",
  "driver.longhorn.io",
  "efs.csi.aws.com",
  "file.csi.azure.com",
  "filestore.csi.storage.gke.io",
  "nfs.csi.k8s.io",
  "smb.csi.k8s.io",
];

/** Whether pods on several nodes can write a volume of the class. */
export function hasReadWriteMany({ metadata, provisioner }: StorageClass): boolean {
  const modes = metadata.annotations?.[ACCESS_MODES]?.split(",").map((mode) => mode.trim());
  return modes?.includes("ReadWriteMany") ?? SHARED_PROVISIONERS.some((name) => `.${provisioner}`.endsWith(`.${name}`));
}

/** Whether a provisioner is a CSI driver. Others are named `DOMAIN/NAME`, which is not a valid name for a driver. */
export const isCsiProvisioner = (name: string | undefined): boolean => name !== undefined && !name.includes("/");
