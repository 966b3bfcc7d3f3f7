import { type JsonObject, type Shape, isObject } from "@trireme/api";
import { fieldElement, keyElement, valueElement } from "./field-set.ts";
import { type FieldTree, childOf, elementsOf, isMember } from "./field-tree.ts";

/** Merges an applied configuration into a live value. Fields absent from the configuration are preserved. */
export function mergeApplied(shape: Shape, live: unknown, applied: unknown): unknown {
  if (live === undefined) return applied;
  switch (shape.type) {
    case "leaf":
      return applied;
    case "object": {
      if (!isObject(live) || !isObject(applied)) return applied;
      const result = new Map(Object.entries(live));
      for (const [key, value] of Object.entries(applied)) {
        result.set(key, mergeApplied(shape.child(key), result.get(key), value));
      }
      return Object.fromEntries(result);
    }
    case "set":
    case "keyed": {
      const { nameOf, item: shapeOfItem } = elementsIn(shape);
      return mergeList(live, applied, nameOf, (old, item) => mergeApplied(shapeOfItem, old, item));
    }
  }
}

/** Returns how list elements are identified and merged. */
function elementsIn(shape: Shape & { type: "set" | "keyed" }): { nameOf: (item: unknown) => string; item: Shape } {
  if (shape.type === "set") return { nameOf: valueElement, item: { type: "leaf" } };
  return { nameOf: (item) => keyElement(item as JsonObject, shape.keys), item: shape.item };
}

/**
 * Merges two lists, following the order of the applied list. Elements found only in the live list keep their relative
 * position and precede newly added elements.
 */
function mergeList(
  live: unknown,
  applied: unknown,
  nameOf: (item: unknown) => string,
  merge: (old: unknown, item: unknown) => unknown,
): unknown {
  if (!Array.isArray(live) || !Array.isArray(applied)) return applied;
  const names = live.map(nameOf);
  const places = new Map(names.map((name, index) => [name, index]));
  const appliedNames = applied.map(nameOf);
  const wanted = new Set(appliedNames);
  const shared = appliedNames.flatMap((name) => places.get(name) ?? []);
  const result: unknown[] = [];
  let at = 0;
  let nextShared = 0;
  const addOthers = (end: number): void => {
    for (; at < end; at++) if (!wanted.has(names[at]!)) result.push(live[at]);
  };
  for (const [index, item] of applied.entries()) {
    // Add the other elements that precede the next shared one, or all of them if it has moved backward.
    const end = shared[nextShared] ?? live.length;
    addOthers(end < at ? live.length : end);
    const place = places.get(appliedNames[index]!);
    result.push(place === undefined ? item : merge(live[place], item));
    if (place !== undefined) nextShared++;
  }
  addOthers(live.length);
  return result;
}

/**
 * Removes the previously `applied` fields, unless a set in `kept` contains the field. A struct field is also kept for
 * the sake of its descendants; a list element or map entry is not. Empty objects are kept, empty lists are removed.
 * Does not modify its inputs.
 */
export function prune(shape: Shape, value: unknown, applied: FieldTree, kept: readonly FieldTree[]): unknown {
  if (elementsOf(applied).length === 0) return value;
  const keptBelow = indexChildren(kept);
  const below = (element: string, item: unknown, child: Shape): unknown => {
    const fields = childOf(applied, element);
    if (fields === undefined) return item;
    const owners = keptBelow.get(element);
    const isElement = shape.type !== "object" || shape.isMap;
    if (owners === undefined || (isElement && isMember(fields) && !owners.some(isMember))) return undefined;
    return prune(child, item, fields, owners);
  };
  if (shape.type === "object" && isObject(value)) {
    const entries = Object.entries(value).map(([key, item]) => [key, below(fieldElement(key), item, shape.child(key))]);
    return Object.fromEntries(entries.filter(([, item]) => item !== undefined));
  }
  if (!Array.isArray(value) || (shape.type !== "set" && shape.type !== "keyed")) return value;
  const { nameOf, item } = elementsIn(shape);
  const left = value.map((one) => below(nameOf(one), one, item)).filter((one) => one !== undefined);
  return left.length === 0 ? undefined : left;
}

/** Indexes the trees' children by path element. Avoids repeated scans when an object has hundreds of managers. */
function indexChildren(trees: readonly FieldTree[]): Map<string, FieldTree[]> {
  const children = new Map<string, FieldTree[]>();
  for (const tree of trees) {
    for (const element of elementsOf(tree)) {
      const nodes = children.get(element);
      if (nodes === undefined) children.set(element, [childOf(tree, element)!]);
      else nodes.push(childOf(tree, element)!);
    }
  }
  return children;
}
