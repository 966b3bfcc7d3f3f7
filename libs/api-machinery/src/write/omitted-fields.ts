import { type KubeObject, type Message, type Resource, controllerOf } from "@trireme/api";
import { ownValue } from "@trireme/base";

type Value = Readonly<Record<string, unknown>>;

/**
 * Returns a written object without the `false` and `0` that Go's JSON encoding omits, such as `hostNetwork: false`,
 * and without the fields of disabled feature gates.
 *
 * Release 0.2.0 stored these values, and they are part of the hash of a pod template. So that no pods are replaced, they
 * are kept in an update of an object that has some, and in a new object that a controller has copied from its owner.
 */
export function withoutOmittedFields<T extends KubeObject>(resource: Resource, object: T, old?: KubeObject): T {
  if (resource.custom !== undefined || (old === undefined && controllerOf(object) !== undefined)) return object;
  const next = omit(resource.schema, object);
  return next === object || (old !== undefined && omit(resource.schema, old) !== old) ? object : next;
}

/** Copy-on-write. Skips `status`. */
function omit<T extends object>(message: Message, object: T): T {
  let copy: Record<string, unknown> | undefined;
  for (const [name, value] of Object.entries(object as Value)) {
    const field = ownValue(message.fields, name);
    if (field === undefined || name === "status") continue;
    const { of, shape } = field.definition;
    if (field.gateOf(value) !== undefined || (value !== "" && field.omits(value))) {
      delete (copy ??= { ...(object as Value) })[name];
    } else if (typeof of !== "string" && shape !== "map" && value !== undefined) {
      const items = shape === "one" ? [value as Value] : (value as Value[]);
      const next = items.map((item) => omit(of, item));
      if (next.every((item, index) => item === items[index])) continue;
      (copy ??= { ...(object as Value) })[name] = shape === "one" ? next[0] : next;
    }
  }
  return (copy ?? object) as T;
}
