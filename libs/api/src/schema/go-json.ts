/** JSON as Go encodes it, for the few values that Kubernetes' clients compare byte for byte. */
import { ownValue } from "@trireme/base";
import { type JsonObject, isObject } from "../values/json.ts";
import type { Field, Message, Presence } from "./message.ts";

/** Encodes an API object. Clients compare the `data` of a ControllerRevision with their own encoding of a template. */
export function stringifyObject(object: { readonly kind?: string | undefined }): string {
  const json = JSON.stringify(object);
  return object.kind === "ControllerRevision" ? withGoEscapes(json) : json;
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
