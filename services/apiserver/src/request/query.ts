/**
 * Query parameters, read as Kubernetes does: the first value of a repeated parameter wins, and unknown ones are
 * ignored.
 */
import { parseDuration } from "@trireme/api";
import { TriremeError } from "@trireme/base";

/**
 * Parses a boolean parameter; undefined if absent. `0` and `false` (case-insensitive) are false. Any other value,
 * including "", is true.
 */
export function booleanOf(query: URLSearchParams, name: string): boolean | undefined {
  const value = query.get(name);
  return value === null ? undefined : value !== "0" && value.toLowerCase() !== "false";
}

export function isTrue(query: URLSearchParams, name: string): boolean {
  return booleanOf(query, name) === true;
}

/** Parses an integer parameter; undefined if absent. Throws BadRequest. */
export function integerOf(query: URLSearchParams, name: string): number | undefined {
  const text = query.get(name);
  if (text === null) return undefined;
  const value = /^[+-]?[0-9]{1,19}$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(value)) return value;
  throw new TriremeError("BadRequest", `${name}: Invalid value: ${JSON.stringify(text)}: must be an integer`);
}

/** Parses `timeout`, a duration such as `32s`, to milliseconds; undefined if absent or not positive. Throws BadRequest. */
export function timeoutOf(query: URLSearchParams): number | undefined {
  const text = query.get("timeout");
  if (!text) return undefined;
  const nanos = parseDuration(text);
  if (nanos !== undefined) return nanos > 0n ? Number(nanos) / 1e6 : undefined;
  const reason = `time: invalid duration ${JSON.stringify(text)}`;
  throw new TriremeError("BadRequest", `invalid timeout specified in the request URL - ${reason}`);
}
