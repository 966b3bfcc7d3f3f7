import type { KubeObject } from "@trireme/api";

/** Compares JSON values. An undefined field equals a missing one. */
export function deepEqual(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return false;
  if (Array.isArray(a) || Array.isArray(b)) {
    if (!Array.isArray(a) || !Array.isArray(b) || a.length !== b.length) return false;
    return a.every((item, i) => deepEqual(item, b[i]));
  }
  const left = a as Record<string, unknown>;
  const right = b as Record<string, unknown>;
  for (const key of Object.keys(left)) if (!deepEqual(left[key], right[key])) return false;
  for (const key of Object.keys(right)) if (right[key] !== undefined && !Object.hasOwn(left, key)) return false;
  return true;
}

/**
 * Whether two objects are equal, ignoring resourceVersion and managedFields timestamps. Used to skip no-op updates,
 * which must not produce a watch event.
 */
export function sameObject(current: KubeObject, next: KubeObject): boolean {
  return deepEqual(comparable(current), comparable(next));
}

function comparable(object: KubeObject): unknown {
  const { resourceVersion: _, managedFields, ...metadata } = object.metadata;
  const owners = managedFields?.map(({ time: __, ...entry }) => entry);
  return { ...object, metadata: { ...metadata, managedFields: owners } };
}
