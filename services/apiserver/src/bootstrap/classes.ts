import {
  INGRESSCLASSES,
  IS_DEFAULT_INGRESS_CLASS,
  IS_DEFAULT_STORAGE_CLASS,
  type IngressClass,
  type KubeObject,
  PRIORITYCLASSES,
  type Resource,
  STORAGECLASSES,
  SYSTEM_PRIORITY_CLASSES,
  type StorageClass,
  defaultClassOf,
} from "@trireme/api";
import {
  FALLBACK_LOCAL_PATH_CLASS,
  INGRESS_CONTROLLER,
  LOCAL_PATH_PROVISIONER,
  defaultIngressClassOf,
  localPathClassName,
} from "@trireme/contracts";
import type { WatchCache } from "../storage/watch-cache.ts";

/**
 * Returns the built-in classes. Each is the default only if there is none: the newest default wins, so a restored
 * class would override the administrator's choice.
 */
export function builtInClasses(cache: WatchCache): (readonly [Resource, KubeObject])[] {
  const list = <T extends KubeObject>(resource: Resource<T>): T[] =>
    [...cache.of(resource as Resource).range("")].map(({ object }) => object as T);
  const defaultName = defaultClassOf(list(STORAGECLASSES))?.metadata.name;
  // After the removal of an add-on, `local-path` takes over from its fallback.
  const isDefault = defaultName === undefined || defaultName === FALLBACK_LOCAL_PATH_CLASS;
  const storage: StorageClass = {
    metadata: {
      name: localPathClassName(list(STORAGECLASSES)),
      ...(isDefault && { annotations: { [IS_DEFAULT_STORAGE_CLASS]: "true" } }),
    },
    provisioner: LOCAL_PATH_PROVISIONER,
    allowVolumeExpansion: true,
    reclaimPolicy: "Delete",
    volumeBindingMode: "WaitForFirstConsumer",
  };
  const ingress: IngressClass = {
    metadata: {
      name: "trireme",
      ...(!defaultIngressClassOf(list(INGRESSCLASSES)) && { annotations: { [IS_DEFAULT_INGRESS_CLASS]: "true" } }),
    },
    spec: { controller: INGRESS_CONTROLLER },
  };
  return [
    ...SYSTEM_PRIORITY_CLASSES.map((one) => [PRIORITYCLASSES as Resource, one] as const),
    [STORAGECLASSES as Resource, storage],
    [INGRESSCLASSES as Resource, ingress],
  ];
}
