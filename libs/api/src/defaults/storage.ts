import type {
  PersistentVolume,
  PersistentVolumeClaim,
  PersistentVolumeClaimSpec,
  StorageClass,
  TypedObjectReference,
} from "../kinds.ts";

/** Equivalent to SetDefaults_PersistentVolume in Kubernetes. */
export function defaultPersistentVolume({ spec }: PersistentVolume): void {
  if (!spec) return;
  if (!spec.persistentVolumeReclaimPolicy) spec.persistentVolumeReclaimPolicy = "Retain";
  if (!spec.volumeMode) spec.volumeMode = "Filesystem";
  if (spec.hostPath) spec.hostPath.type ??= "";
}

/** Equivalent to SetDefaults_PersistentVolumeClaim in Kubernetes. Admission sets the default storage class. */
export function defaultPersistentVolumeClaim({ spec }: PersistentVolumeClaim): void {
  if (spec) defaultClaimSpec(spec);
}

/** Applies defaults to a PVC spec or volume claim template spec. */
export function defaultClaimSpec(spec: PersistentVolumeClaimSpec): void {
  if (!spec.volumeMode) spec.volumeMode = "Filesystem";
  const { dataSource, dataSourceRef } = spec;
  if (dataSource !== undefined) spec.dataSourceRef ??= { ...dataSource };
  else if (dataSourceRef !== undefined && !dataSourceRef.namespace && isVolumeSource(dataSourceRef)) {
    const { namespace: _, ...local } = dataSourceRef;
    spec.dataSource = local;
  }
}

/** Whether the reference is allowed in the legacy `dataSource` field: a PVC or a VolumeSnapshot. */
function isVolumeSource({ apiGroup = "", kind }: TypedObjectReference): boolean {
  return (
    (apiGroup === "" && kind === "PersistentVolumeClaim") ||
    (apiGroup === "snapshot.storage.k8s.io" && kind === "VolumeSnapshot")
  );
}

/** Equivalent to SetDefaults_StorageClass in Kubernetes. */
export function defaultStorageClass(storageClass: StorageClass): void {
  if (!storageClass.reclaimPolicy) storageClass.reclaimPolicy = "Delete";
  if (!storageClass.volumeBindingMode) storageClass.volumeBindingMode = "Immediate";
}
