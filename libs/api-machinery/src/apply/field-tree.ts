import { type JsonObject, isObject } from "@trireme/api";
import { ownValue } from "@trireme/base";

/**
 * An immutable field set in `fieldsV1` format: a tree keyed by path elements (see `field-set.ts`). A path is in the set
 * if its node is empty or has a `.` child. All operations run in linear time.
 */
export type FieldTree = Readonly<JsonObject>;

/** Key indicating that a node with children is itself in the set. */
const SELF = ".";
/** A node that is in the set and has no children. At the root, it represents the empty set. */
export const LEAF: FieldTree = {};

/** Converts `fieldsV1` to a tree, treating an invalid value as the empty set. */
export function treeOf(fieldsV1: unknown): FieldTree {
  return isObject(fieldsV1) ? fieldsV1 : LEAF;
}

export function isEmpty(tree: FieldTree): boolean {
  for (const _ in tree) return false;
  return true;
}

export function childOf(node: FieldTree, element: string): FieldTree | undefined {
  const child = ownValue(node, element);
  return isObject(child) ? child : undefined;
}

/** Returns the path elements of a node's children, excluding the `.` marker. */
export function elementsOf(node: FieldTree): string[] {
  return Object.keys(node).filter((element) => element !== SELF && isObject(node[element]));
}

/** Whether a node is itself in the set. */
export function isMember(node: FieldTree): boolean {
  return isEmpty(node) || Object.hasOwn(node, SELF);
}

export function union(a: FieldTree, b: FieldTree): FieldTree {
  if (a === b || isEmpty(b)) return a;
  return isEmpty(a) ? b : (unionOfNodes(a, b) ?? LEAF);
}

function unionOfNodes(a: FieldTree, b: FieldTree): FieldTree | undefined {
  const children: JsonObject = { ...a };
  for (const element of elementsOf(b)) {
    const left = childOf(a, element);
    const right = childOf(b, element)!;
    children[element] = left === undefined ? right : unionOfNodes(left, right);
  }
  return fieldTreeNode(isMember(a) || isMember(b), children);
}

/** Returns the fields in `a` that are not in `b`. Linear in the size of `a`. */
export function difference(a: FieldTree, b: FieldTree): FieldTree {
  return isEmpty(a) || isEmpty(b) ? a : (nodeDifference(a, b) ?? LEAF);
}

/** Like {@link difference}, but for non-root nodes. Returns undefined if the result is empty. */
function nodeDifference(a: FieldTree, b: FieldTree): FieldTree | undefined {
  const children: JsonObject = {};
  for (const element of elementsOf(a)) {
    const left = childOf(a, element)!;
    const right = childOf(b, element);
    const rest = right === undefined ? left : nodeDifference(left, right);
    if (rest !== undefined) children[element] = rest;
  }
  return fieldTreeNode(isMember(a) && !isMember(b), children);
}

/** Returns the fields that are in both `a` and `b`. Linear in the size of `a`. */
export function intersection(a: FieldTree, b: FieldTree): FieldTree {
  return isEmpty(a) || isEmpty(b) ? LEAF : (intersectionOfNodes(a, b) ?? LEAF);
}

function intersectionOfNodes(a: FieldTree, b: FieldTree): FieldTree | undefined {
  const children: JsonObject = {};
  for (const element of elementsOf(a)) {
    const right = childOf(b, element);
    const both = right === undefined ? undefined : intersectionOfNodes(childOf(a, element)!, right);
    if (both !== undefined) children[element] = both;
  }
  return fieldTreeNode(isMember(a) && isMember(b), children);
}

/** Builds a node, mutating `children`. Returns undefined if there are no children and `isMember` is false. */
export function fieldTreeNode(isMember: boolean, children: JsonObject): FieldTree | undefined {
  delete children[SELF];
  if (isEmpty(children)) return isMember ? LEAF : undefined;
  if (isMember) children[SELF] = LEAF;
  return children;
}

/** Returns the tree with sorted keys. Go clients hold `fieldsV1` as bytes, and compare them with their own encoding. */
export function sorted(tree: FieldTree): FieldTree {
  if (isEmpty(tree)) return LEAF;
  const result: JsonObject = Object.hasOwn(tree, SELF) ? { [SELF]: LEAF } : {};
  for (const element of elementsOf(tree).toSorted()) result[element] = sorted(childOf(tree, element)!);
  return result;
}

export function sameTree(a: FieldTree, b: FieldTree): boolean {
  return isEmpty(difference(a, b)) && isEmpty(difference(b, a));
}

/** Yields the path of every field in the set. */
export function* pathsIn(tree: FieldTree, above: readonly string[] = []): Generator<readonly string[]> {
  if (above.length > 0 && isMember(tree)) yield above;
  for (const element of elementsOf(tree)) yield* pathsIn(childOf(tree, element)!, [...above, element]);
}
