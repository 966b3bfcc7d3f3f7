import {
  IS_DEFAULT_STORAGE_CLASS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type StorageClass,
} from "@trireme/api";
import { LOCAL_PATH_CLASS, LOCAL_PATH_PROVISIONER } from "@trireme/contracts";
import { rfc3339 } from "../metadata.ts";
import type { Strategy } from "./strategy.ts";

export const persistentVolumeClaims: Strategy<PersistentVolumeClaim> = {
  prepareForCreate: (claim) => ({ ...claim, status: { phase: "Pending" } }),
};

export const persistentVolumes: Strategy<PersistentVolume> = {
  prepareForCreate: (volume, nowMs) => ({
    ...volume,
    status: { phase: "Pending", lastPhaseTransitionTime: rfc3339(nowMs) },
  }),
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
