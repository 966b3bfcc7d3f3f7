import type { OwnerReference } from "../schema/meta.ts";
import type { KubeObject } from "../schema/resource.ts";

/** Returns the owner reference with `controller: true`. */
export function controllerOf(object: KubeObject): OwnerReference | undefined {
  return object.metadata.ownerReferences?.find((owner) => owner.controller === true);
}
