import {
  type Field,
  type KubeObject,
  type Message,
  type Presence,
  REPLICASETS,
  type Resource,
  controllerOf,
} from "@trireme/api";
import { ownValue } from "@trireme/base";

type Value = Readonly<Record<string, unknown>>;
/** Whether to drop a value. `isKey` is set if the field identifies an item of a list. */
type Rule = (field: Field<unknown, Presence>, value: unknown, isKey: boolean) => boolean;

const ZEROS: Rule = (field, value) => field.gateOf(value) !== undefined || (value !== "" && field.omits(value));
/** Keys stay, because patches and server-side apply could no longer find their items. */
const EMPTY_STRINGS: Rule = (field, value, isKey) =>
  value === "" && !isKey && field.presence === "optional" && field.omits(value);

/**
 * Returns a written object without the `false`, `0` and `""` that Go's JSON encoding omits, such as
 * `hostNetwork: false`, and without the fields of disabled feature gates.
 *
 * Stored objects may have these values, and they are part of the hash of a pod template. So that no pods are replaced,
 * they are kept in an update of an object that has some, and in a new object that a controller has copied from its
 * owner. Each rule is decided separately, since a stored object may have had only its zeros dropped.
 */
export function withoutOmittedFields<T extends KubeObject>(resource: Resource, object: T, old?: KubeObject): T {
  if (resource.custom !== undefined) return object;
  const without = (rule: Rule, from: T): T => {
    const next = omit(rule, resource.schema, from);
    return next === from || (old !== undefined && omit(rule, resource.schema, old) !== old) ? from : next;
  };
  if (old !== undefined || controllerOf(object) === undefined) return without(EMPTY_STRINGS, without(ZEROS, object));
  // Only the template of a ReplicaSet is compared with that of its owner.
  return resource.schema === REPLICASETS.schema ? object : without(EMPTY_STRINGS, object);
}

/** Copy-on-write. Skips `status`. */
function omit<T extends object>(rule: Rule, message: Message, object: T, keys: readonly string[] = []): T {
  let copy: Record<string, unknown> | undefined;
  for (const name of Object.keys(object)) {
    const value = (object as Value)[name];
    const field = ownValue(message.fields, name);
    if (field === undefined || name === "status") continue;
    const { of, shape } = field.definition;
    if (rule(field, value, keys.includes(name))) {
      delete (copy ??= { ...(object as Value) })[name];
    } else if (typeof of !== "string" && shape !== "map" && value !== undefined) {
      const items = shape === "one" ? [value as Value] : (value as Value[]);
      const next = items.map((item) => omit(rule, of, item, field.definition.rule.keys));
      if (next.every((item, index) => item === items[index])) continue;
      (copy ??= { ...(object as Value) })[name] = shape === "one" ? next[0] : next;
    }
  }
  return (copy ?? object) as T;
}
