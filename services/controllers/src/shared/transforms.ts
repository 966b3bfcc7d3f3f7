// Transforms for informers. The leader caches all objects, so fields that no controller reads are removed first.
import type { ConfigMap, Event, KubeObject } from "@trireme/api";
import { HOST_LABEL, isSettingsConfigMap } from "@trireme/contracts";

export const ROOT_CA_CONFIGMAP = "kube-root-ca.crt";

/**
 * Keeps what garbage collection and quotas read. Annotations and managed fields can be as large as the object:
 * `kubectl apply` copies the whole manifest into an annotation.
 */
export function essentialMetadata<T extends KubeObject>({ apiVersion, kind, metadata }: T): T {
  const { annotations: _a, managedFields: _m, ...kept } = metadata;
  return { apiVersion, kind, metadata: kept } as T;
}

/** Keeps the data of the only ConfigMaps that controllers read. */
export function trimConfigMap(map: ConfigMap): ConfigMap {
  const isHostRecord = map.metadata.namespace === "kube-system" && map.metadata.labels?.[HOST_LABEL] !== undefined;
  return isSettingsConfigMap(map) || isHostRecord || map.metadata.name === ROOT_CA_CONFIGMAP
    ? map
    : essentialMetadata(map);
}

/** The message of a legacy Event has no limit. */
export function trimEvent(event: Event): Event {
  return { ...event, metadata: essentialMetadata(event).metadata, message: event.message?.slice(0, 1024) ?? "" };
}
