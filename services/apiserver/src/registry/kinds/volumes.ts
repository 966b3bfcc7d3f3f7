import {
  IS_DEFAULT_STORAGE_CLASS,
  type KubeObject,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type StorageClass,
} from "@trireme/api";
import { LOCAL_PATH_CLASS, LOCAL_PATH_PROVISIONER } from "@trireme/contracts";
import { pickDefined, rfc3339 } from "../metadata.ts";
import type { Strategy } from "./strategy.ts";

/** Kubernetes' typed clients drop the fields that Trireme adds, so a write that omits `status.data` keeps it. */
function keepingData<T extends PersistentVolume | PersistentVolumeClaim>(object: T, old: T): T {
  const data = object.status?.data ?? old.status?.data;
  return data === undefined ? object : { ...object, status: { ...object.status, data } };
}

/** A volume's path and affinity change in the write that changes its home. */
function writeVolumeStatus(incoming: KubeObject, stored: KubeObject): PersistentVolume {
  const current = stored as PersistentVolume;
  const { metadata, spec, status = {} } = keepingData(incoming as PersistentVolume, current);
  const isMoved = status.data?.home !== current.status?.data?.home;
  const place = isMoved ? pickDefined(spec ?? {}, ["hostPath", "local", "nodeAffinity"]) : {};
  return { ...current, metadata, spec: { ...current.spec, ...place }, status };
}

export const persistentVolumeClaims: Strategy<PersistentVolumeClaim> = {
  prepareForCreate: (claim) => ({ ...claim, status: { phase: "Pending" } }),
  // As for `status.data`, a write that omits the request keeps it. A request without an id withdraws it.
  scope(claim, current) {
    const { replace = current.spec.replace, ...spec } = claim.spec ?? {};
    return { ...claim, spec: replace?.id ? { ...spec, replace } : spec };
  },
  prepareForUpdate: keepingData,
};

export const persistentVolumes: Strategy<PersistentVolume> = {
  statusWriters: { status: writeVolumeStatus },
  prepareForCreate(volume, nowMs) {
    // Backups outlive a volume, so a volume that is created again may list them. Its folders report their epoch.
    const snapshots = volume.status?.data?.copies?.snapshots;
    const data = snapshots && { data: { copies: { snapshots } } };
    return { ...volume, status: { phase: "Pending", lastPhaseTransitionTime: rfc3339(nowMs), ...data } };
  },
  createsWithStatus: true,
  prepareForUpdate(volume, { status: before }, nowMs) {
    const { status } = volume;
    const given = status?.lastPhaseTransitionTime ?? before?.lastPhaseTransitionTime;
    const isStale = status?.phase !== before?.phase && given === before?.lastPhaseTransitionTime;
    const lastPhaseTransitionTime = isStale ? rfc3339(nowMs) : given;
    return lastPhaseTransitionTime ? { ...volume, status: { ...status, lastPhaseTransitionTime } } : volume;
  },
};

/** Rancher's local-path-provisioner has a class of the same name as the built-in one. */
const isReplacement = ({ metadata, provisioner }: StorageClass, old: StorageClass): boolean =>
  metadata.name === LOCAL_PATH_CLASS && old.provisioner === LOCAL_PATH_PROVISIONER && provisioner !== old.provisioner;

export const storageClasses: Strategy<StorageClass> = {
  isReplacement,
  prepareForUpdate(storageClass, old) {
    if (!isReplacement(storageClass, old)) return storageClass;
    // A patch keeps the annotation, and the new volumes of all projects would go to the add-on.
    const { [IS_DEFAULT_STORAGE_CLASS]: _, ...annotations } = storageClass.metadata.annotations ?? {};
    return { ...storageClass, metadata: { ...storageClass.metadata, annotations } };
  },
};
