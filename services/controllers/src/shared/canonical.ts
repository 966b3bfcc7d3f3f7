import { isRecord } from "@trireme/base";

/** Serializes a value for comparison: sorts keys and omits fields that are undefined, null or empty lists. */
export function canonical(value: unknown): string {
  return JSON.stringify(value, (_key, item: unknown) =>
    isRecord(item)
      ? Object.fromEntries(
          Object.entries(item)
            .filter(
              ([, inner]) => inner !== undefined && inner !== null && !(Array.isArray(inner) && inner.length === 0),
            )
            .toSorted(([a], [b]) => (a < b ? -1 : 1)),
        )
      : item,
  );
}
