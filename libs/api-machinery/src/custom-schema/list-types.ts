import { type Problems, isObject } from "@trireme/api";
import { parseJson } from "@trireme/base";
import { listMapKey } from "./correlation.ts";
import type { JsonSchema } from "./json-schema.ts";
import { fieldSchemaOf } from "./schema-node.ts";

/** Reports duplicate items in sets and duplicate keys in map lists. */
export function checkListTypes(schema: JsonSchema, value: unknown, path: string, problems: Problems): void {
  if (Array.isArray(value)) {
    checkUnique(schema, value, path, problems);
    const { items } = schema;
    if (items) value.forEach((item, index) => checkListTypes(items, item, `${path}[${index}]`, problems));
  } else if (isObject(value)) {
    for (const key of Object.keys(value)) {
      const field = fieldSchemaOf(schema, key);
      if (typeof value[key] !== "object" || field === undefined) continue;
      checkListTypes(field, value[key], path === "" ? key : `${path}.${key}`, problems);
    }
  }
}

function checkUnique(schema: JsonSchema, list: readonly unknown[], path: string, problems: Problems): void {
  const type = schema["x-kubernetes-list-type"];
  if (type !== "set" && type !== "map") return;
  const keys = schema["x-kubernetes-list-map-keys"] ?? [];
  const times = new Map<string, number>();
  for (const [index, item] of list.entries()) {
    const key = type === "set" ? canonicalJson(item) : listMapKey(keys, item);
    const count = (times.get(key) ?? 0) + 1;
    times.set(key, count);
    // As in Kubernetes, only the second occurrence is reported.
    if (count === 2) problems.duplicate(`${path}[${index}]`, type === "set" ? item : parseJson(key));
  }
}

/** Returns JSON with sorted keys. */
function canonicalJson(value: unknown): string {
  return JSON.stringify(value, (_, item: unknown) =>
    isObject(item) ? Object.fromEntries(Object.entries(item).toSorted(([a], [b]) => (a < b ? -1 : 1))) : item,
  );
}
