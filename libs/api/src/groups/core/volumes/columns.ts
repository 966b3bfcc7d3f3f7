import { AGE, NAME, printer, text, wide } from "../../../behavior/column.ts";
import type { PersistentVolume, PersistentVolumeClaim } from "./schema.ts";

const MODES: readonly (readonly [string, string])[] = [
  ["ReadWriteOnce", "RWO"],
  ["ReadOnlyMany", "ROX"],
  ["ReadWriteMany", "RWX"],
  ["ReadWriteOncePod", "RWOP"],
];

function shortModes(modes: readonly string[] | undefined): string {
  return MODES.filter(([mode]) => modes?.includes(mode))
    .map(([, short]) => short)
    .join(",");
}

export const persistentVolumePrinter = printer<PersistentVolume>([
  NAME,
  text("Capacity", "Capacity of the volume.", ({ spec }: PersistentVolume) => spec.capacity?.["storage"] ?? ""),
  text("Access Modes", "Access modes of the volume.", ({ spec }: PersistentVolume) => shortModes(spec.accessModes)),
  text("Reclaim Policy", "Reclaim policy of the volume.", ({ spec }: PersistentVolume) => {
    return spec.persistentVolumeReclaimPolicy ?? "";
  }),
  text("Status", "Phase of the volume.", ({ metadata, status }: PersistentVolume) => {
    return metadata.deletionTimestamp === undefined ? (status?.phase ?? "") : "Terminating";
  }),
  text("Claim", "Bound claim.", ({ spec: { claimRef } }: PersistentVolume) => {
    return claimRef === undefined ? "" : `${claimRef.namespace ?? ""}/${claimRef.name ?? ""}`;
  }),
  text("StorageClass", "Storage class of the volume.", ({ spec }: PersistentVolume) => spec.storageClassName ?? ""),
  text("VolumeAttributesClass", "Volume attributes class.", ({ spec }: PersistentVolume) => {
    return spec.volumeAttributesClassName ?? "<unset>";
  }),
  text("Reason", "Reason for the phase.", ({ status }: PersistentVolume) => status?.reason ?? ""),
  AGE,
  wide(text("VolumeMode", "Mode of the volume.", ({ spec }: PersistentVolume) => spec.volumeMode ?? "<unset>")),
]);

/** Table printer for PVCs. The capacity and access mode columns describe the bound volume, not the request. */
export const persistentVolumeClaimPrinter = printer<PersistentVolumeClaim>([
  NAME,
  text("Status", "Phase of the claim.", ({ metadata, status }: PersistentVolumeClaim) => {
    return metadata.deletionTimestamp === undefined ? (status?.phase ?? "") : "Terminating";
  }),
  text("Volume", "Bound volume.", ({ spec }: PersistentVolumeClaim) => spec.volumeName ?? ""),
  text("Capacity", "Capacity of the bound volume.", ({ spec, status }: PersistentVolumeClaim) => {
    return spec.volumeName ? (status?.capacity?.["storage"] ?? "") : "";
  }),
  text("Access Modes", "Access modes of the bound volume.", ({ spec, status }: PersistentVolumeClaim) => {
    return spec.volumeName ? shortModes(status?.accessModes) : "";
  }),
  text("StorageClass", "Storage class of the claim.", ({ spec }: PersistentVolumeClaim) => spec.storageClassName ?? ""),
  text("VolumeAttributesClass", "Volume attributes class.", ({ spec }: PersistentVolumeClaim) => {
    return spec.volumeAttributesClassName ?? "<unset>";
  }),
  AGE,
  wide(text("VolumeMode", "Mode of the volume.", ({ spec }: PersistentVolumeClaim) => spec.volumeMode ?? "<unset>")),
]);
