import {
  type KubeObject,
  type PersistentVolumeClaim,
  type Resource,
  STORAGECLASSES,
  type StorageClass,
  defaultClassOf,
} from "@trireme/api";
import { type AdmissionPlugin, isCreateOf } from "./plugin.ts";

/** Adds the finalizers that block deletion of a PVC that is in use and of a PV that is bound. */
export const storageObjectInUseProtection: AdmissionPlugin = {
  name: "StorageObjectInUseProtection",
  appliesTo: (request) => isCreateOf("persistentvolumeclaims")(request) || isCreateOf("persistentvolumes")(request),
  mutate({ resource, object }) {
    const kind = resource.resource === "persistentvolumes" ? "pv" : "pvc";
    const finalizers = new Set([...(object.metadata.finalizers ?? []), `kubernetes.io/${kind}-protection`]);
    return { ...object, metadata: { ...object.metadata, finalizers: [...finalizers] } };
  },
};

/** Assigns the default StorageClass to a PVC without `storageClassName`. An empty string means no class. */
export const defaultStorageClass: AdmissionPlugin = {
  name: "DefaultStorageClass",
  appliesTo: isCreateOf("persistentvolumeclaims"),
  mutate({ object, cluster }) {
    const claim = object as PersistentVolumeClaim;
    if (claim.spec?.storageClassName !== undefined) return object;
    const classes = [...cluster.list(STORAGECLASSES as Resource)] as StorageClass[];
    const name = defaultClassOf(classes)?.metadata.name;
    if (name === undefined) return object;
    return { ...claim, spec: { ...claim.spec, storageClassName: name } } as KubeObject;
  },
};
