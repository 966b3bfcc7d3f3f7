import type { PersistentVolume, PersistentVolumeClaim } from "./schema.ts";
import type { PersistentVolumeClaimSpec } from "./source-schema.ts";

/** Equivalent to SetDefaults_PersistentVolume in Kubernetes. */
export function defaultPersistentVolume({ spec }: PersistentVolume): void {
  if (!spec) return;
  if (!spec.persistentVolumeReclaimPolicy) spec.persistentVolumeReclaimPolicy = "Retain";
  spec.volumeMode ??= "Filesystem";
  if (spec.hostPath) spec.hostPath.type ??= "";
}

/** Equivalent to SetDefaults_PersistentVolumeClaim in Kubernetes. Admission sets the default storage class. */
export function defaultPersistentVolumeClaim({ spec }: PersistentVolumeClaim): void {
  if (spec) defaultClaimSpec(spec);
}

/** Applies defaults to a PVC spec or volume claim template spec. */
export function defaultClaimSpec(spec: PersistentVolumeClaimSpec): void {
  spec.volumeMode ??= "Filesystem";
  const { dataSource, dataSourceRef } = spec;
  if (dataSource !== undefined) spec.dataSourceRef ??= { ...dataSource };
  else if (dataSourceRef !== undefined && !dataSourceRef.namespace) {
    const { namespace: _, ...local } = dataSourceRef;
    spec.dataSource = local;
  }
}
