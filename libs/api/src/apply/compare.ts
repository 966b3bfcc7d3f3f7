import { ownValue } from "@trireme/base";
import { type JsonObject, jsonEqual } from "../patch/value.ts";
import { type Shape, fieldElement, fieldsOf, fieldsWithin, keyElement, valueElement } from "./field-set.ts";
import { type FieldTree, LEAF, nodeDifference, nodeOf } from "./field-tree.ts";

/** Fields that differ between two objects. */
export interface Difference {
  /** Added and modified fields. */
  readonly changed: FieldTree;
  readonly removed: FieldTree;
}

/** Diffs two objects of the same shape. Allocates tree nodes only for differences, since most writes change little. */
export function compare(shape: Shape, before: unknown, after: unknown): Difference {
  const { changed = LEAF, removed = LEAF } = valuesDiffer(shape, before, after, false) ?? {};
  return { changed, removed };
}

/** Subtrees of the `changed` and `removed` field sets. Each is undefined if it would be empty. */
interface NodePair {
  readonly changed?: FieldTree | undefined;
  readonly removed?: FieldTree | undefined;
}

/**
 * Diffs two values. `isElement` is true for map entries and list elements, which are recorded in the field set along
 * with their nested fields.
 */
function valuesDiffer(shape: Shape, before: unknown, after: unknown, isElement: boolean): NodePair | undefined {
  if (before === after) return undefined;
  const fields = isElement ? fieldsOf : fieldsWithin;
  if (before === undefined) return { changed: fields(shape, after) };
  if (after === undefined) return { removed: fields(shape, before) };
  if (isEmptyOrLeaf(shape, before) || isEmptyOrLeaf(shape, after)) {
    if (jsonEqual(before, after)) return undefined;
    return {
      changed: fieldsWithin(shape, after),
      removed: nodeDifference(fields(shape, before), fields(shape, after)),
    };
  }
  if (shape.type === "object") return objectsDiffer(shape, before as JsonObject, after as JsonObject);
  if (jsonEqual(before, after)) return undefined;
  if (shape.type === "set") return setsDiffer(before as unknown[], after as unknown[]);
  return shape.type === "keyed" ? keyedDiffer(shape, before as JsonObject[], after as JsonObject[]) : undefined;
}

function objectsDiffer(shape: Shape & { type: "object" }, before: JsonObject, after: JsonObject): NodePair {
  const pairs = new Pairs();
  for (const key of Object.keys(after)) {
    const old = ownValue(before, key);
    if (old !== after[key]) pairs.add(fieldElement(key), valuesDiffer(shape.child(key), old, after[key], shape.isMap));
  }
  for (const key of Object.keys(before)) {
    if (Object.hasOwn(after, key)) continue;
    pairs.add(fieldElement(key), valuesDiffer(shape.child(key), before[key], undefined, shape.isMap));
  }
  return pairs.nodes();
}

function setsDiffer(before: readonly unknown[], after: readonly unknown[]): NodePair {
  const [old, now] = [new Set(before.map(valueElement)), new Set(after.map(valueElement))];
  const pairs = new Pairs();
  for (const item of now) if (!old.has(item)) pairs.add(item, { changed: LEAF });
  for (const item of old) if (!now.has(item)) pairs.add(item, { removed: LEAF });
  return pairs.nodes();
}

function keyedDiffer(shape: Shape & { type: "keyed" }, before: JsonObject[], after: JsonObject[]): NodePair {
  const byKey = (items: JsonObject[]) => new Map(items.map((item) => [keyElement(item, shape.keys), item]));
  const [old, now] = [byKey(before), byKey(after)];
  const pairs = new Pairs();
  for (const [key, item] of now) pairs.add(key, valuesDiffer(shape.item, old.get(key), item, true));
  for (const [key, item] of old) if (!now.has(key)) pairs.add(key, valuesDiffer(shape.item, item, undefined, true));
  return pairs.nodes();
}

/** Accumulates the child nodes of the `changed` and `removed` trees. */
class Pairs {
  private readonly changed: JsonObject = {};
  private readonly removed: JsonObject = {};

  add(element: string, pair: NodePair | undefined): void {
    if (pair?.changed !== undefined) this.changed[element] = pair.changed;
    if (pair?.removed !== undefined) this.removed[element] = pair.removed;
  }

  nodes(): NodePair {
    return { changed: nodeOf(false, this.changed), removed: nodeOf(false, this.removed) };
  }
}

function isEmptyOrLeaf(shape: Shape, value: unknown): boolean {
  if (shape.type === "leaf" || typeof value !== "object" || value === null) return true;
  return (shape.type === "object") === Array.isArray(value) || Object.keys(value).length === 0;
}
