/**
 * Returns the own property `key` of `record`. Required for keys from clients, because `record[key]` also returns
 * inherited properties such as `constructor` and `__proto__`.
 */
export function ownValue<T>(record: Readonly<Record<string, T>> | null | undefined, key: string): T | undefined {
  return record && Object.hasOwn(record, key) ? record[key] : undefined;
}

/** Whether a parsed value is an object with fields, and neither null nor an array. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Returns a deep copy of a JSON value. Several times faster than `structuredClone`, which serializes it. */
export function cloneJson<T>(value: T): T {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(cloneJson) as T;
  // The spread defines a key `__proto__` as an own property, so the assignment does not set the prototype.
  const copy = { ...value } as Record<string, unknown>;
  for (const key of Object.keys(copy)) if (typeof copy[key] === "object") copy[key] = cloneJson(copy[key]);
  return copy as T;
}
