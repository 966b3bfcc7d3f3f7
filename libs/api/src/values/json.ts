import { TriremeError } from "@trireme/base";
import { NumericMaps } from "./numeric-maps.ts";

export type JsonObject = Record<string, unknown>;

/** Maximum nesting depth of a patch, to bound recursion. Same as the limit for API objects. */
export const MAX_DEPTH = 100;

export function isObject(value: unknown): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Throws if a patch is nested too deeply, or has too many {@link NumericMaps}. */
export function checkPatch(value: unknown): void {
  new NumericMaps().addAll(value);
  // Iterative, since the JSON parser accepts nesting that would exhaust the stack.
  let level: unknown[] = [value];
  for (let depth = 0; level.length > 0; depth++) {
    if (depth > MAX_DEPTH) throw new TriremeError("BadRequest", `the patch is nested deeper than ${MAX_DEPTH} levels`);
    level = level.flatMap((item) => (typeof item === "object" && item !== null ? Object.values(item) : []));
  }
}

/** Deep equality of two JSON values. */
export function jsonEqual(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (Array.isArray(a) || Array.isArray(b)) {
    if (!Array.isArray(a) || !Array.isArray(b) || a.length !== b.length) return false;
    return a.every((item, index) => jsonEqual(item, b[index]));
  }
  if (!isObject(a) || !isObject(b)) return false;
  const keys = Object.keys(a);
  if (keys.length !== Object.keys(b).length) return false;
  return keys.every((key) => Object.hasOwn(b, key) && jsonEqual(a[key], b[key]));
}
