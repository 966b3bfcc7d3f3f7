/** Query parameters, read as Kubernetes does: the first value of a repeated parameter wins, and unknown ones are ignored. */
import { TriremeError } from "@trireme/base";

/** Returns a boolean, or undefined without the parameter. `0` and `false` in any case are false, all other values are true, also "". */
export function booleanOf(query: URLSearchParams, name: string): boolean | undefined {
  const value = query.get(name);
  return value === null ? undefined : value !== "0" && value.toLowerCase() !== "false";
}

export function isTrue(query: URLSearchParams, name: string): boolean {
  return booleanOf(query, name) === true;
}

/** Returns an integer, or undefined without the parameter. Throws BadRequest. */
export function integerOf(query: URLSearchParams, name: string): number | undefined {
  const text = query.get(name);
  if (text === null) return undefined;
  const value = /^[+-]?[0-9]{1,19}$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(value)) return value;
  throw new TriremeError("BadRequest", `${name}: Invalid value: ${JSON.stringify(text)}: must be a whole number`);
}
