import { type JsonObject, type Shape, isObject, jsonEqual } from "@trireme/api";
import { ownValue } from "@trireme/base";
import { childrenOf, fieldElement } from "./field-set.ts";
import { type FieldTree, LEAF, fieldTreeNode } from "./field-tree.ts";

/** Fields that differ between two objects. */
export interface Difference {
  /** Added and modified fields. An added object or list is included along with its content. */
  readonly changed: FieldTree;
  readonly removed: FieldTree;
}

/** Diffs two objects of the same shape. Allocates tree nodes only for differences, since most writes change little. */
export function compare(shape: Shape, before: object, after: object): Difference {
  const { changed = LEAF, removed = LEAF } = valuesDiffer(shape, before, after) ?? {};
  return { changed, removed };
}

/** Subtrees of the `changed` and `removed` field sets. Each is undefined if it would be empty. */
interface NodePair {
  readonly changed?: FieldTree | undefined;
  readonly removed?: FieldTree | undefined;
}

/** Diffs two values, of which one may be absent. */
function valuesDiffer(shape: Shape, before: unknown, after: unknown): NodePair | undefined {
  if (before === after) return undefined;
  const isNested = (value: unknown): boolean =>
    shape.type === "object" ? isObject(value) : shape.type !== "leaf" && Array.isArray(value);
  const wasNested = isNested(before);
  const isNowNested = isNested(after);
  if (!(wasNested && shape.type === "object") && jsonEqual(before, after)) return undefined;
  if (!wasNested && !isNowNested) return after === undefined ? { removed: LEAF } : { changed: LEAF };
  const pairs =
    shape.type === "object"
      ? objectsDiffer(shape, wasNested ? (before as JsonObject) : {}, isNowNested ? (after as JsonObject) : {})
      : listsDiffer(shape, before, after);
  return pairs.nodes(after !== undefined && wasNested !== isNowNested, after === undefined);
}

function objectsDiffer(shape: Shape & { type: "object" }, before: JsonObject, after: JsonObject): Pairs {
  const pairs = new Pairs();
  const present = (key: string, value: unknown): unknown => (shape.omits?.(key, value) ? undefined : value);
  const add = (key: string, old: unknown, now: unknown): void => {
    if (old === now) return;
    pairs.add(fieldElement(key), valuesDiffer(shape.child(key), present(key, old), present(key, now)));
  };
  for (const key of Object.keys(after)) add(key, ownValue(before, key), after[key]);
  for (const key of Object.keys(before)) if (!Object.hasOwn(after, key)) add(key, before[key], undefined);
  return pairs;
}

function listsDiffer(shape: Shape, before: unknown, after: unknown): Pairs {
  const old = childrenOf(shape, before);
  const now = childrenOf(shape, after);
  const pairs = new Pairs();
  for (const [key, [child, item]] of now ?? []) pairs.add(key, valuesDiffer(child, old?.get(key)?.[1], item));
  for (const [key, [child, item]] of old ?? []) {
    if (!now?.has(key)) pairs.add(key, valuesDiffer(child, item, undefined));
  }
  return pairs;
}

/** Accumulates the child nodes of the `changed` and `removed` trees. */
class Pairs {
  private readonly changed: JsonObject = {};
  private readonly removed: JsonObject = {};

  add(element: string, pair: NodePair | undefined): void {
    if (pair?.changed !== undefined) this.changed[element] = pair.changed;
    if (pair?.removed !== undefined) this.removed[element] = pair.removed;
  }

  /** The arguments determine whether the parent itself is in each tree. */
  nodes(isChanged: boolean, isRemoved: boolean): NodePair {
    return { changed: fieldTreeNode(isChanged, this.changed), removed: fieldTreeNode(isRemoved, this.removed) };
  }
}
