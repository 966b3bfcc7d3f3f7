/** JSON as Go encodes it, for the few values that Kubernetes' clients compare byte for byte. */
import { ownValue } from "@trireme/base";
import { type JsonObject, isObject } from "../values/json.ts";
import type { Field, Message, Presence } from "./message.ts";

/** Encodes an API object. Clients compare the `data` of a ControllerRevision with their own encoding of a template. */
export function stringifyObject(object: Encodable): string {
  if (object.kind === "Secret" && object.apiVersion === "v1") return stringifySecret(object);
  const json = JSON.stringify(object);
  return object.kind === "ControllerRevision" ? withGoEscapes(json) : json;
}

interface Encodable {
  readonly apiVersion?: string | undefined;
  readonly kind?: string | undefined;
  readonly data?: unknown;
}

const LONG_VALUE_CHARACTERS = 16 * 1024;

/** Base64 needs no escapes, and `JSON.stringify` takes 4 ms for each MB to find that out. */
function stringifySecret(secret: Encodable): string {
  const { data, ...rest } = secret;
  const entries = Object.entries(isObject(data) ? data : {});
  if (!entries.some(([, value]) => isLongAndPlain(value))) return JSON.stringify(secret);
  let members = "";
  for (const [key, value] of entries) {
    const json = isLongAndPlain(value) ? `"${value}"` : JSON.stringify(value);
    members += `${members && ","}${JSON.stringify(key)}:${json}`;
  }
  return `${JSON.stringify(rest).slice(0, -1)},"data":{${members}}}`;
}

/** The schema has checked that the value is base64. Even another value could not leave its quotes. */
function isLongAndPlain(value: unknown): value is string {
  return (
    typeof value === "string" && value.length > LONG_VALUE_CHARACTERS && !value.includes('"') && !value.includes("\\")
  );
}

/** Escapes the characters that Go's encoder escapes in addition. In JSON they occur only inside strings. */
export function withGoEscapes(json: string): string {
  return json.replaceAll(/[<>&\u2028\u2029]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/**
 * Returns a stored value as it is after a round trip through its Go type into a map: without the zero values that Go
 * omits, with the empty structs that it adds, and with sorted keys.
 */
export function asGoMap(message: Message, value: object): JsonObject {
  const entries = Object.entries(message.fields).map(([name, field]) => {
    return [name, fieldOf(field, ownValue(value as JsonObject, name))] as const;
  });
  return sortedObject(entries.filter(([, item]) => item !== undefined));
}

function fieldOf(field: Field<unknown, Presence>, given: unknown): unknown {
  const { of, shape, neverOmitted } = field.definition;
  const convert = (item: unknown): unknown => (typeof of === "string" ? item : asGoMap(of, item as object));
  if (shape === "one") {
    if (given !== undefined) return field.omits(given) ? undefined : convert(given);
    if (!neverOmitted) return undefined;
    return of === "quantity" ? "0" : typeof of === "string" ? undefined : convert({});
  }
  if (given === undefined || (Object.keys(given as object).length === 0 && field.presence === "optional")) return;
  if (!isObject(given)) return (given as unknown[]).map(convert);
  return sortedObject(Object.entries(given).map(([key, item]) => [key, convert(item)]));
}

function sortedObject(entries: readonly (readonly [string, unknown])[]): JsonObject {
  return Object.fromEntries(entries.toSorted(([a], [b]) => (a < b ? -1 : 1)));
}
