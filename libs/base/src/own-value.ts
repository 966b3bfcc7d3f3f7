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
