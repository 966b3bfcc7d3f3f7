import {
  CONFIGMAPS,
  type KubeObject,
  NODES,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
  RESOURCEQUOTAS,
  type Resource,
  type ResourceQuota,
  STORAGECLASSES,
  type StorageClass,
  defaultClassOf,
  parseQuantity,
} from "@trireme/api";
import {
  MAX_LOSS,
  MAX_LOSS_RANGE,
  RESTORED_FROM,
  VOLUME_REQUESTED,
  isDiscarded,
  isKeptForUndo,
  parseMaxLoss,
} from "@trireme/contracts";
import { HAND_OVER_FORMAT, serverOlderThan } from "@trireme/pki";
import type { Authorizer } from "../../auth/authorizer.ts";
import { JOIN_NAMESPACE } from "../../auth/node/host-records.ts";
import { forbidden } from "../../registry/errors.ts";
import { type AdmissionPlugin, isCore, isCreateOf } from "../plugin.ts";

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

/** Rejects a malformed `max_loss` on a PVC. */
export const maxLoss: AdmissionPlugin = {
  name: "MaxLoss",
  appliesTo: ({ resource, subresource }) => isCore(resource, "persistentvolumeclaims") && subresource === undefined,
  validate({ cluster, object: { metadata }, old, resource }) {
    const text = metadata.annotations?.[MAX_LOSS];
    if (text === undefined || text === old?.metadata.annotations?.[MAX_LOSS]) return [];
    if (parseMaxLoss(text) === undefined)
      throw forbidden(resource, metadata.name, `${MAX_LOSS} must be a time such as 90s or 2m, ${MAX_LOSS_RANGE}`);
    const isAlone = [...cluster.list(NODES as Resource)].length < 2;
    return isAlone ? [`the max_loss of ${metadata.name} has no effect until a second node can hold its copy`] : [];
  },
};

/** Rejects the request of a hand-over while a server would drop its field `isHandOver`. */
export const handOverFormat: AdmissionPlugin = {
  name: "HandOverFormat",
  appliesTo: ({ resource, subresource }) => isCore(resource, "persistentvolumeclaims") && subresource === undefined,
  validate({ cluster, object, old, resource }) {
    const isHandOver = (claim?: KubeObject) => (claim as PersistentVolumeClaim | undefined)?.spec?.replace?.isHandOver;
    if (!isHandOver(object) || isHandOver(old)) return [];
    const server = serverOlderThan(HAND_OVER_FORMAT, cluster.list(CONFIGMAPS as Resource, JOIN_NAMESPACE));
    if (server === undefined) return [];
    const reason = `spec.replace.isHandOver: server ${server} runs an earlier release; finish the upgrade first`;
    throw forbidden(resource, object.metadata.name, reason);
  },
};

/** Rejects a larger request of a PVC unless its StorageClass has `allowVolumeExpansion`. */
export const persistentVolumeClaimResize: AdmissionPlugin = {
  name: "PersistentVolumeClaimResize",
  appliesTo: ({ resource, subresource, old }) =>
    isCore(resource, "persistentvolumeclaims") && subresource === undefined && old !== undefined,
  validate({ cluster, object, old, resource }) {
    const { spec } = object as PersistentVolumeClaim;
    const sizeOf = (of: PersistentVolumeClaim["spec"]): bigint =>
      parseQuantity(of?.resources?.requests?.["storage"] ?? "0").nanos;
    if (sizeOf(spec) <= sizeOf((old as PersistentVolumeClaim).spec)) return [];
    const classes = [...cluster.list(STORAGECLASSES as Resource)] as StorageClass[];
    if (classes.find(({ metadata }) => metadata.name === spec.storageClassName)?.allowVolumeExpansion) return [];
    const reason =
      "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize";
    throw forbidden(resource, object.metadata.name, reason);
  },
};

/**
 * Rejects a new claim while the namespace's deleted driver volumes, which are kept for an undo, exceed its storage
 * quota. They are counted apart from its claims, so that a project can replace all its volumes once.
 */
export const deletedVolumeQuota: AdmissionPlugin = {
  name: "DeletedVolumeQuota",
  appliesTo: isCreateOf("persistentvolumeclaims"),
  validate({ cluster, object, resource }) {
    const { annotations, name, namespace } = object.metadata;
    for (const quota of cluster.list(RESOURCEQUOTAS as Resource, namespace) as Iterable<ResourceQuota>) {
      const limit = quota.spec?.hard?.["requests.storage"];
      if (limit === undefined) continue;
      let kept = 0n;
      for (const volume of cluster.list(PERSISTENTVOLUMES as Resource) as Iterable<PersistentVolume>) {
        const { claimRef = {} } = volume.spec;
        if (claimRef.namespace !== namespace || !isKeptForUndo(volume) || isDiscarded(volume)) continue;
        // An undo needs no new volume.
        if (claimRef.name === name && claimRef.uid === annotations?.[RESTORED_FROM]) return [];
        kept += parseQuantity(volume.metadata.annotations?.[VOLUME_REQUESTED] ?? "0").nanos;
      }
      if (kept <= parseQuantity(limit).nanos) continue;
      const reason = `the deleted volumes that are kept for an undo exceed requests.storage=${limit}`;
      const fix = "wait until they expire, or raise the quota";
      throw forbidden(resource, name, `exceeded quota: ${quota.metadata.name}: ${reason}; ${fix}`);
    }
    return [];
  },
};

/** A namespace with the identity of a deleted one gets its volumes and backups, so only their administrator may set it. */
export function namespaceIdentityAccess(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "NamespaceIdentity",
    appliesTo: ({ resource }) => isCore(resource, "namespaces"),
    validate({ object: { metadata }, old, resource, user }) {
      if (metadata.annotations?.[RESTORED_FROM] === old?.metadata.annotations?.[RESTORED_FROM]) return [];
      if (authorizer.authorize(user, { verb: "patch", group: "", resource: "persistentvolumes" }).allowed) return [];
      throw forbidden(
        resource,
        metadata.name,
        `changing ${RESTORED_FROM} requires permission to patch PersistentVolumes`,
      );
    },
  };
}
