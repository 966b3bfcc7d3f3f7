import { TriremeError } from "@trireme/base";
import { formatDuration, formatTimestamp } from "./time.ts";
import { Duration, Lazy, Timestamp, Uint, type Value, entriesOf, typeNameOf } from "./values.ts";

/** Limits of a result. A cheap expression can create a huge value, since a list may hold the same item many times. */
const MAX_BYTES = 3 * 1024 * 1024;
const MAX_DEPTH = 100;
/** The size that is counted for each value, in addition to its text. */
const VALUE_BYTES = 20;

/**
 * Returns a copy of a value as JSON, with bytes and times as strings, and integers beyond 2^53 as bigints. Throws
 * Invalid if the value exceeds 3 MiB or 100 levels, or contains a type that JSON lacks.
 */
export function toJson(root: Value): unknown {
  let bytes = 0;
  const convert = (value: unknown, depth: number): unknown => {
    bytes += VALUE_BYTES + (typeof value === "string" || value instanceof Uint8Array ? value.length : 0);
    if (bytes > MAX_BYTES || depth > MAX_DEPTH) throw new TriremeError("Invalid", "the result is too large");
    if (value instanceof Uint) return convert(value.value, depth);
    if (value instanceof Timestamp) return formatTimestamp(value);
    if (value instanceof Duration) return formatDuration(value);
    if (typeof value === "bigint") return Number.isSafeInteger(Number(value)) ? Number(value) : value;
    if (typeof value !== "object" || value === null) return value;
    if (value instanceof Uint8Array) return btoa(Array.from(value, (byte) => String.fromCharCode(byte)).join(""));
    if (Array.isArray(value)) return value.map((item) => convert(item, depth + 1));
    const type = value instanceof Lazy ? "variables" : typeNameOf(value);
    if (type !== "map") throw new TriremeError("Invalid", `a value of type ${type} cannot be converted to JSON`);
    const entries = entriesOf(value).map(([key, item]) => {
      if (typeof key !== "string") throw new TriremeError("Invalid", `map key of type ${typeNameOf(key)}, not string`);
      return [convert(key, depth), convert(item, depth + 1)];
    });
    return Object.fromEntries(entries);
  };
  return convert(root, 0);
}
