import { isObject } from "@trireme/api";
import { ownValue } from "@trireme/base";
import type { JsonSchema } from "./json-schema.ts";

/**
 * Correlates the values in an updated object with their old values. Fields are matched by name and map-list items by
 * key. Items of other lists cannot be correlated, as in Kubernetes.
 */
export class Correlation {
  private readonly results = new WeakMap<object, { readonly old: unknown; readonly equal: boolean }>();

  /** Returns whether a value equals its old value. Memoized, so the total cost is linear in the object size. */
  isUnchanged(value: unknown, old: unknown): boolean {
    if (value === old) return true;
    if (typeof value !== "object" || value === null || typeof old !== "object" || old === null) return false;
    const known = this.results.get(value);
    if (known !== undefined && known.old === old) return known.equal;
    const equal = this.compare(value as Record<string, unknown>, old as Record<string, unknown>);
    this.results.set(value, { old, equal });
    return equal;
  }

  private compare(value: Record<string, unknown>, old: Record<string, unknown>): boolean {
    const keys = Object.keys(value);
    return (
      Array.isArray(value) === Array.isArray(old) &&
      keys.length === Object.keys(old).length &&
      keys.every((key) => Object.hasOwn(old, key) && this.isUnchanged(value[key], old[key]))
    );
  }
}

/** Returns a function that maps a list item to the corresponding item in the old list, if any. */
export function itemCorrelation(schema: JsonSchema, old: unknown): (item: unknown) => unknown {
  if (schema["x-kubernetes-list-type"] !== "map" || !Array.isArray(old)) return () => undefined;
  const keys = schema["x-kubernetes-list-map-keys"] ?? [];
  const items = new Map(old.map((item) => [listMapKey(keys, item), item as unknown]));
  return (item) => items.get(listMapKey(keys, item));
}

/** Returns the key fields of an item in a map list as JSON. Absent fields are omitted. */
export function listMapKey(keys: readonly string[], item: unknown): string {
  const record = isObject(item) ? item : {};
  return JSON.stringify(Object.fromEntries(keys.map((key) => [key, ownValue(record, key)])));
}
