import type { Problems } from "@trireme/api";
import { ownValue } from "@trireme/base";
import type { JsonSchema } from "./json-schema.ts";

const LIST_TYPE = "x-kubernetes-list-type";
const MAP_TYPE = "x-kubernetes-map-type";
const MAP_KEYS = "x-kubernetes-list-map-keys";

/** Validates `x-kubernetes-map-type`. */
export function checkMapType(schema: JsonSchema, path: string, problems: Problems): void {
  const mapType = schema[MAP_TYPE];
  if (typeof mapType !== "string") return;
  checkType(schema, "object", `${path}.type`, `must be object if ${MAP_TYPE} is specified`, problems);
  const types = ["atomic", "granular"];
  if (!types.includes(mapType)) problems.notSupported(`${path}.${MAP_TYPE}`, mapType, types);
}

/** Validates `x-kubernetes-list-type` and `x-kubernetes-list-map-keys`. */
export function checkListType(schema: JsonSchema, path: string, problems: Problems): void {
  const listType = schema[LIST_TYPE] ?? undefined;
  const keys = schema[MAP_KEYS] ?? [];
  if (keys.length > 0 && listType !== "map") {
    const reason = `must be map if ${MAP_KEYS} is non-empty`;
    if (listType === undefined) problems.required(`${path}.${LIST_TYPE}`, reason);
    else problems.invalid(`${path}.${LIST_TYPE}`, listType, reason);
  }
  if (listType === undefined) return;
  checkType(schema, "array", `${path}.type`, `must be array if ${LIST_TYPE} is specified`, problems);
  const types = ["atomic", "map", "set"];
  if (!types.includes(listType)) problems.notSupported(`${path}.${LIST_TYPE}`, listType, types);
  const { items } = schema;
  if (!items) return;
  if (listType !== "atomic" && items.nullable) {
    problems.forbidden(`${path}.items.nullable`, `cannot be nullable when ${LIST_TYPE} is ${listType}`);
  }
  if (listType === "set") checkSetItems(items, `${path}.items`, problems);
  if (listType === "map") checkMapItems(items, keys, path, problems);
}

function checkType(schema: JsonSchema, type: string, path: string, reason: string, problems: Problems): void {
  if (!schema.type) problems.required(path, reason);
  else if (schema.type !== type) problems.invalid(path, schema.type, reason);
}

/** Checks that set items are atomic, which is required because they are compared as whole values. */
function checkSetItems(items: JsonSchema, path: string, problems: Problems): void {
  const reason = `must be atomic as item of a list with ${LIST_TYPE}=set`;
  const listType = items[LIST_TYPE] ?? "atomic";
  const mapType = items[MAP_TYPE] ?? "granular";
  if (items.type === "array" && listType !== "atomic") problems.invalid(`${path}.${LIST_TYPE}`, listType, reason);
  if (items.type === "object" && mapType !== "atomic") problems.invalid(`${path}.${MAP_TYPE}`, mapType, reason);
}

function checkMapItems(items: JsonSchema, keys: readonly string[], path: string, problems: Problems): void {
  if (keys.length === 0) problems.required(`${path}.${MAP_KEYS}`, `must not be empty if ${LIST_TYPE} is map`);
  if (items.type !== "object") {
    problems.invalid(`${path}.items.type`, items.type ?? "", `must be object if parent array's ${LIST_TYPE} is map`);
    return;
  }
  if (new Set(keys).size < keys.length) {
    problems.invalid(`${path}.${MAP_KEYS}`, keys, "must not contain duplicate entries");
  }
  const required = new Set(items.required);
  for (const key of keys) {
    const property = ownValue(items.properties, key);
    const at = `${path}.items.properties[${key}]`;
    const reason = `this property is in ${MAP_KEYS}, so it`;
    if (property === undefined) {
      problems.invalid(`${path}.${MAP_KEYS}`, keys, "entries must all be names of item properties");
      continue;
    }
    if (property.type === "array" || property.type === "object") {
      const scalar = `must be a scalar type if parent array's ${LIST_TYPE} is map`;
      problems.invalid(`${at}.type`, property.type, scalar);
    }
    if (!required.has(key) && (property.default ?? undefined) === undefined) {
      problems.required(`${at}.default`, `${reason} must have a default or be a required property`);
    }
    if (property.nullable) problems.forbidden(`${at}.nullable`, `${reason} cannot be nullable`);
  }
}
