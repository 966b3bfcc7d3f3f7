import { type KubeObject, type Resource, behaviorOf } from "@trireme/api";
import { fillRequiredFields } from "./required-fields.ts";

/**
 * Applies Kubernetes defaults and returns the result. Built-in objects are mutated in place. Idempotent. Runs before
 * validation, so required fields may have their zero value.
 */
export function applyDefaults<T extends KubeObject>(resource: Resource<T>, object: T): T {
  object.metadata ??= { name: "" };
  object.metadata.name ??= "";
  if (resource.custom !== undefined) return resource.custom.withDefaults(object) as T;
  fillRequiredFields(resource.schema, object);
  behaviorOf(resource).defaults?.(object);
  return object;
}
