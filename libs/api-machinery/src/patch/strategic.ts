import { type Field, type JsonObject, type Message, type Presence, checkPatch, isObject } from "@trireme/api";
import { TriremeError, ownValue } from "@trireme/base";
import { keyElement } from "../apply/field-set.ts";
import { mergeRepeated } from "./repeated-keys.ts";

const PATCH = "$patch";
const RETAIN_KEYS = "$retainKeys";
const DELETE_FROM_LIST = "$deleteFromPrimitiveList/";
const SET_ORDER = "$setElementOrder/";

/**
 * Applies a strategic merge patch (kubernetes/community `strategic-merge-patch.md`): a JSON merge patch that merges
 * lists by the keys of the schema and supports the directives $patch, $retainKeys, $setElementOrder and
 * $deleteFromPrimitiveList. Does not modify its inputs. The result may contain unknown fields: decode it again.
 */
export function strategicMergePatch(schema: Message, original: unknown, patch: unknown): unknown {
  if (!isObject(patch)) throw new TriremeError("BadRequest", "a strategic merge patch must be an object");
  checkPatch(patch);
  return mergeObject(schema, isObject(original) ? original : {}, patch);
}

/** The schema of a value: its message or field. Undefined for free-form objects and unknown fields. */
type Schema = Message | Field<unknown, Presence> | undefined;

function fieldOf(schema: Schema, key: string): Schema {
  if (schema === undefined) return undefined;
  if ("fields" in schema) return ownValue(schema.fields, key);
  const { of, shape } = schema.definition;
  if (shape === "map") return typeof of === "string" ? undefined : of;
  return typeof of === "string" ? undefined : fieldOf(of, key);
}

function itemOf(schema: Schema): Schema {
  if (schema === undefined || "fields" in schema) return schema;
  return typeof schema.definition.of === "string" ? undefined : schema.definition.of;
}

function mergeObject(schema: Schema, original: JsonObject, patch: JsonObject): JsonObject {
  const directive = patch[PATCH];
  if (directive === "replace") return clean(patch) as JsonObject;
  if (directive === "delete") return {};
  if (directive !== undefined && directive !== "merge") {
    throw new TriremeError("BadRequest", `unknown $patch directive ${JSON.stringify(directive)}`);
  }
  const result = new Map(Object.entries(original));
  const retain = patch[RETAIN_KEYS];
  if (Array.isArray(retain)) {
    const retained = new Set<unknown>(retain);
    for (const key of result.keys()) if (!retained.has(key)) result.delete(key);
  }
  const orders = new Map<string, unknown[]>();
  for (const [key, value] of Object.entries(patch)) {
    if (key.startsWith(SET_ORDER)) orders.set(key.slice(SET_ORDER.length), listDirective(key, value));
  }
  for (const [key, value] of Object.entries(patch)) {
    if (key === PATCH || key === RETAIN_KEYS || key.startsWith(SET_ORDER)) continue;
    if (key.startsWith(DELETE_FROM_LIST)) {
      const field = key.slice(DELETE_FROM_LIST.length);
      const current = result.get(field);
      const removed = new Set(listDirective(key, value));
      if (Array.isArray(current)) {
        const kept = current.filter((item) => !removed.has(item));
        result.set(field, kept);
      }
    } else if (value === null) {
      result.delete(key);
    } else {
      result.set(key, mergeValue(fieldOf(schema, key), result.get(key), value, orders.get(key)));
    }
  }
  for (const [key, order] of orders) {
    const merged = result.get(key);
    const before = original[key];
    if (!Array.isArray(merged)) continue;
    const mergeKey = patchKeyOf(fieldOf(schema, key));
    result.set(key, inOrder(merged, order, Array.isArray(before) ? before : [], mergeKey));
  }
  return Object.fromEntries(result);
}

function listDirective(key: string, value: unknown): unknown[] {
  if (Array.isArray(value)) return value;
  throw new TriremeError("BadRequest", `the value of ${key} must be a list`);
}

function patchKeyOf(schema: Schema): string | undefined {
  return schema === undefined || "fields" in schema ? undefined : schema.definition.rule.patchKey;
}

function mergeValue(schema: Schema, original: unknown, patch: unknown, order?: readonly unknown[]): unknown {
  if (schema !== undefined && "definition" in schema && schema.definition.replace) return clean(patch);
  if (isObject(patch) && isObject(original)) return mergeObject(schema, original, patch);
  const mergeKey = patchKeyOf(schema);
  if (Array.isArray(patch) && Array.isArray(original) && mergeKey !== undefined) {
    const merged = mergeKey === "" ? union(original, patch) : mergeList(schema, original, patch, mergeKey, order);
    // Without `$setElementOrder`, follow the order of the patch, which puts new elements first.
    return order === undefined ? inOrder(merged, patch, original, mergeKey) : merged;
  }
  return clean(patch);
}

function union(original: unknown[], patch: unknown[]): unknown[] {
  const present = new Set(original);
  return [...original, ...patch.filter((item) => !present.has(item))];
}

function mergeList(
  schema: Schema,
  original: unknown[],
  patch: unknown[],
  mergeKey: string,
  order: readonly unknown[] = [],
): unknown[] {
  const isReplace = (item: unknown): boolean => isObject(item) && item[PATCH] === "replace";
  // If any element carries `$patch: replace`, the patch replaces the whole list.
  if (patch.some(isReplace)) {
    const rest = patch.map((item) => (isReplace(item) ? withoutDirective(item as JsonObject) : item));
    return clean(rest.filter((item) => !isObject(item) || Object.keys(item).length > 0)) as unknown[];
  }
  for (const item of patch) {
    if (!isObject(item))
      throw new TriremeError("BadRequest", `list elements with merge key "${mergeKey}" must be objects`);
    if (item[mergeKey] === undefined) {
      throw new TriremeError("BadRequest", `a list element of the patch lacks its merge key "${mergeKey}"`);
    }
  }
  const merge = (item: unknown, change: JsonObject): JsonObject =>
    mergeObject(itemOf(schema), item as JsonObject, change);
  const changes = (patch as JsonObject[]).map((item) => {
    const isDeletion = item[PATCH] === "delete";
    return { key: keyOf(item, mergeKey), isDeletion, value: isDeletion ? withoutDirective(item) : item };
  });
  const keysOf = (list: readonly unknown[]): unknown[] => list.map((item) => keyOf(item, mergeKey));
  const mapKeys = schema === undefined || "fields" in schema ? [] : schema.definition.rule.keys;
  const mapKeyOf = (item: unknown): string | undefined =>
    mapKeys.length > 1 ? keyElement(item as JsonObject, mapKeys) : undefined;
  return mergeRepeated(original, keysOf(original), changes, keysOf(order), { merge, add: clean, mapKeyOf });
}

/** Returns the identity of a list element: its merge key, or the value itself for a scalar. */
function keyOf(item: unknown, mergeKey: string): unknown {
  if (!isObject(item)) return item;
  const key = item[mergeKey];
  return `key ${typeof key === "string" ? key : JSON.stringify(key)}`;
}

/** Returns the identity of each element: its key, and how many elements with the same key precede it. */
function namesOf(list: readonly unknown[], mergeKey: string): string[] {
  const counts = new Map<unknown, number>();
  return list.map((item) => {
    const key = keyOf(item, mergeKey);
    const count = counts.get(key) ?? 0;
    counts.set(key, count + 1);
    return `${count} ${typeof key} ${String(key)}`;
  });
}

/**
 * Sorts `merged` according to `order`. An element not listed in `order` is inserted before the first element that it
 * preceded in `before` (apimachinery `patch.go` mergeSortedSlice).
 */
function inOrder(merged: unknown[], order: unknown[], before: unknown[], mergeKey = ""): unknown[] {
  const indexes = (list: unknown[]) => new Map(namesOf(list, mergeKey).map((name, index) => [name, index]));
  const ranks = indexes(order);
  const places = indexes(before);
  const items = namesOf(merged, mergeKey).map((name, index) => ({
    item: merged[index],
    rank: ranks.get(name) ?? -1,
    place: places.get(name) ?? -1,
  }));
  const named = items.filter(({ rank }) => rank !== -1).toSorted((a, b) => a.rank - b.rank);
  const others = items.filter(({ rank }) => rank === -1);
  const result: unknown[] = [];
  let next = 0;
  for (const { item, place } of named) {
    for (; place !== -1 && next < others.length; next++) {
      const other = others[next]!;
      if (other.place === -1 || other.place >= place) break;
      result.push(other.item);
    }
    result.push(item);
  }
  return [...result, ...others.slice(next).map(({ item }) => item)];
}

function withoutDirective({ [PATCH]: _directive, ...rest }: JsonObject): JsonObject {
  return rest;
}

/** Recursively strips null fields and directives from a patch value. */
function clean(value: unknown): unknown {
  if (Array.isArray(value)) {
    return value.filter((item) => !isObject(item) || item[PATCH] !== "delete").map(clean);
  }
  if (!isObject(value)) return value;
  const entries = Object.entries(value).filter(
    ([key, item]) =>
      item !== null &&
      key !== PATCH &&
      key !== RETAIN_KEYS &&
      !key.startsWith(SET_ORDER) &&
      !key.startsWith(DELETE_FROM_LIST),
  );
  return Object.fromEntries(entries.map(([key, item]) => [key, clean(item)]));
}
