import type { KubeObject } from "../../schema/resource.ts";
import type { StorageClass } from "./schema.ts";

export const IS_DEFAULT_STORAGE_CLASS = "storageclass.kubernetes.io/is-default-class";
/** Annotations that mark a StorageClass as the default. The second is the legacy beta annotation. */
const IS_DEFAULT = [IS_DEFAULT_STORAGE_CLASS, "storageclass.beta.kubernetes.io/is-default-class"];

/** Returns whether the StorageClass is annotated as a default class. */
export function isDefaultClass({ metadata }: StorageClass): boolean {
  return IS_DEFAULT.some((key) => metadata.annotations?.[key] === "true");
}

/** Returns the default StorageClass. If several are marked as the default, the newest wins. */
export function defaultClassOf(classes: readonly StorageClass[]): StorageClass | undefined {
  return newestOf(classes.filter(isDefaultClass));
}

/** Returns the newest object, breaking ties by name, as Kubernetes does when several classes are the default. */
export function newestOf<T extends KubeObject>(objects: readonly T[]): T | undefined {
  const created = ({ metadata }: T): string => metadata.creationTimestamp ?? "";
  return objects.toSorted((a, b) => {
    if (created(a) !== created(b)) return created(a) > created(b) ? -1 : 1;
    return a.metadata.name < b.metadata.name ? -1 : 1;
  })[0];
}

/** Label that holds the node name. Set on a Node and on its local-path volumes. */
export const HOSTNAME_LABEL = "kubernetes.io/hostname";
/** Annotation on a claim: the node that the scheduler selected for its first consumer. */
export const SELECTED_NODE = "volume.kubernetes.io/selected-node";
/** Placeholder provisioner name for statically provisioned StorageClasses. */
export const NO_PROVISIONER = "kubernetes.io/no-provisioner";
