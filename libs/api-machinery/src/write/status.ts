import { type FieldError, type KubeObject, Problems, type Resource, valueAt } from "@trireme/api";
import { isNumeric } from "@trireme/base";

/** Status fields of built-in kinds that count pods or generations. */
const COUNTS = [
  "replicas",
  "readyReplicas",
  "availableReplicas",
  "currentReplicas",
  "updatedReplicas",
  "numberReady",
  "active",
  "succeeded",
  "failed",
  "disruptionsAllowed",
  "observedGeneration",
];

/** Validates an update of the `status` subresource. Unchanged values are accepted. */
export function validateStatus(resource: Resource, object: KubeObject, old: KubeObject): FieldError[] {
  const problems = new Problems();
  for (const name of resource.custom === undefined ? COUNTS : []) {
    const value = valueAt(object, ["status", name]);
    if (!isNumeric(value) || value >= 0 || value === valueAt(old, ["status", name])) continue;
    problems.invalid(`status.${name}`, value, "must be greater than or equal to 0");
  }
  return problems.list;
}
