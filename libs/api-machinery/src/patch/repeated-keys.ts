import { type JsonObject, jsonEqual } from "@trireme/api";

/** One patch entry for a list that has a merge key. */
export interface ListChange {
  /** The element's merge key value. */
  readonly key: unknown;
  readonly isDeletion: boolean;
  /** The element with any `$patch: delete` directive removed. */
  readonly value: JsonObject;
}

/** Callbacks that merge, create and identify list elements. */
interface ElementFunctions {
  merge(item: unknown, change: JsonObject): unknown;
  /** Creates a new element from a change that matches no existing element. */
  add(change: JsonObject): unknown;
  /** Returns the element's combined list-map keys, or undefined if the list has no keys besides the merge key. */
  mapKeyOf(item: unknown): string | undefined;
}

/**
 * Merges changes into a list that may contain duplicate merge keys, such as a Service with port 53 for UDP and TCP.
 * `order` lists the keys from `$setElementOrder`, which gives the desired number of elements per key.
 */
export function mergeRepeated(
  original: readonly unknown[],
  originalKeys: readonly unknown[],
  changes: readonly ListChange[],
  order: readonly unknown[],
  functions: ElementFunctions,
): unknown[] {
  const places = Map.groupBy(originalKeys.keys(), (index) => originalKeys[index]);
  const wanted = Map.groupBy(order, (key) => key);
  const result = new Map(original.entries());
  let end = original.length;
  for (const [key, all] of Map.groupBy(changes, (change) => change.key)) {
    const indexes = places.get(key) ?? [];
    const count = wanted.get(key)?.length ?? 0;
    const before = indexes.map((index) => original[index]);
    const merge = count > 1 || (count === 1 && before.length > 1) ? mergeCompared : mergeFirst;
    const after = merge(before, all, count, functions);
    for (const index of indexes.slice(after.length)) result.delete(index);
    for (const [i, item] of after.entries()) result.set(indexes[i] ?? end++, item);
  }
  return [...result.values()];
}

/** As in Kubernetes: a deletion removes all elements with the key, and a change applies to the first one. */
function mergeFirst(
  before: readonly unknown[],
  changes: readonly ListChange[],
  _count: number,
  { merge, add }: ElementFunctions,
): unknown[] {
  const after = changes.some(({ isDeletion }) => isDeletion) ? [] : [...before];
  for (const { isDeletion, value } of changes) {
    if (!isDeletion) after[0] = after.length === 0 ? add(value) : merge(after[0], value);
  }
  return after;
}

/**
 * Merges a diff that kubectl or Helm computed for `count` elements with the same merge key. These clients diff the
 * elements pairwise from last to first (apimachinery `patch.go` sorts them in reverse) and send the changed fields
 * without an index. Unpaired elements are appended to the patch or deleted. Each change is applied to the next element
 * that it would modify. If that picks the wrong element, reapplying the manifest corrects both elements.
 */
function mergeCompared(
  before: readonly unknown[],
  changes: readonly ListChange[],
  count: number,
  { merge, add, mapKeyOf }: ElementFunctions,
): unknown[] {
  const deletes = changes.some(({ isDeletion }) => isDeletion);
  const after = before.slice(deletes ? Math.max(0, before.length - count) : 0).toReversed();
  // Clients fold the changes to a retained element into the delete directive for its duplicate.
  const isEdit = ({ isDeletion, value }: ListChange): boolean => !isDeletion || Object.keys(value).length > 1;
  const values = changes.filter(isEdit).map(({ value }) => value);
  const edits = values.length - Math.min(values.length, Math.max(0, count - after.length));
  let next = 0;
  for (const [index, value] of values.slice(0, edits).entries()) {
    let merged = merge(after[next], value);
    while (after.length - next > edits - index && jsonEqual(merged, after[next])) merged = merge(after[++next], value);
    after[next] = merged;
    next = Math.min(next + 1, after.length - 1);
  }
  const places = new Map(after.map((item, index) => [mapKeyOf(item), index]));
  for (const value of values.slice(edits)) {
    const mapKey = mapKeyOf(value);
    const place = mapKey === undefined ? undefined : places.get(mapKey);
    if (place === undefined) places.set(mapKey, after.push(add(value)) - 1);
    else after[place] = merge(after[place], value);
  }
  return after.toReversed();
}
