import { assert } from "./assert.ts";

/**
 * Maximum entries per node. 64 keeps the tree at three levels for 100,000 keys, and an insertion moves at most 64
 * pointers.
 */
const NODE_CAPACITY = 64;

/** Nodes below this size are merged with a neighbour when both fit into one node. */
const NODE_SPARSE = NODE_CAPACITY / 4;

interface Leaf<V> {
  readonly leaf: true;
  keys: string[];
  values: V[];
}

/** `keys[i]` is the smallest key that `children[i + 1]` can contain. */
interface Branch<V> {
  readonly leaf: false;
  keys: string[];
  children: Node<V>[];
}

type Node<V> = Leaf<V> | Branch<V>;

/**
 * A B+tree from strings to values, ordered by UTF-16 code units. Scans must not be interleaved with changes: read long
 * ranges in chunks, each starting at the next key.
 */
export class BTree<V> {
  private root: Node<V> = { leaf: true, keys: [], values: [] };
  private count = 0;

  get size(): number {
    return this.count;
  }

  get(key: string): V | undefined {
    let node = this.root;
    while (!node.leaf) node = node.children[childIndex(node.keys, key)]!;
    const at = lowerBound(node.keys, key);
    return node.keys[at] === key ? node.values[at] : undefined;
  }

  set(key: string, value: V): void {
    const split = this.insert(this.root, key, value);
    if (split !== undefined) {
      this.root = { leaf: false, keys: [split.key], children: [this.root, split.right] };
    }
  }

  /** Removes a key. Returns whether it existed. */
  delete(key: string): boolean {
    const removed = this.remove(this.root, key);
    if (!this.root.leaf && this.root.children.length === 1) this.root = this.root.children[0]!;
    return removed;
  }

  /**
   * Visits the entries in `[from, to)` in order until `visit` returns false. An undefined `to` is the end of the tree.
   * Returns whether the scan reached the end of the range.
   */
  scan(from: string, to: string | undefined, visit: (key: string, value: V) => boolean): boolean {
    return walk(this.root, from, to, visit) !== STOPPED;
  }

  private insert(node: Node<V>, key: string, value: V): { key: string; right: Node<V> } | undefined {
    if (node.leaf) {
      const at = lowerBound(node.keys, key);
      if (node.keys[at] === key) {
        node.values[at] = value;
        return undefined;
      }
      node.keys.splice(at, 0, key);
      node.values.splice(at, 0, value);
      this.count += 1;
      if (node.keys.length <= NODE_CAPACITY) return undefined;
      // When keys are inserted in order, split off only the last key so that nodes stay full.
      const half = at === node.keys.length - 1 ? node.keys.length - 1 : node.keys.length >> 1;
      const right: Leaf<V> = { leaf: true, keys: node.keys.splice(half), values: node.values.splice(half) };
      return { key: right.keys[0]!, right };
    }
    const at = childIndex(node.keys, key);
    const split = this.insert(node.children[at]!, key, value);
    if (split === undefined) return undefined;
    node.keys.splice(at, 0, split.key);
    node.children.splice(at + 1, 0, split.right);
    if (node.children.length <= NODE_CAPACITY) return undefined;
    const half = node.children.length >> 1;
    const right: Branch<V> = { leaf: false, keys: node.keys.splice(half), children: node.children.splice(half) };
    return { key: node.keys.pop()!, right };
  }

  private remove(node: Node<V>, key: string): boolean {
    if (node.leaf) {
      const at = lowerBound(node.keys, key);
      if (node.keys[at] !== key) return false;
      node.keys.splice(at, 1);
      node.values.splice(at, 1);
      this.count -= 1;
      return true;
    }
    const at = childIndex(node.keys, key);
    const child = node.children[at]!;
    if (!this.remove(child, key)) return false;
    if (sizeOf(child) < NODE_SPARSE) mergeAround(node, at);
    return true;
  }
}

const DONE = 0;
const STOPPED = 1;
const PAST_END = 2;

function walk<V>(
  node: Node<V>,
  from: string,
  to: string | undefined,
  visit: (key: string, value: V) => boolean,
): typeof DONE | typeof STOPPED | typeof PAST_END {
  if (node.leaf) {
    const { keys, values } = node;
    // Most leaves of a long scan lie within the range, and need only two comparisons.
    const end = to === undefined || keys.at(-1)! < to ? keys.length : lowerBound(keys, to);
    for (let i = keys[0]! >= from ? 0 : lowerBound(keys, from); i < end; i++) {
      if (!visit(keys[i]!, values[i]!)) return STOPPED;
    }
    return end < keys.length ? PAST_END : DONE;
  }
  for (let i = childIndex(node.keys, from); i < node.children.length; i++) {
    const outcome = walk(node.children[i]!, from, to, visit);
    if (outcome !== DONE) return outcome;
  }
  return DONE;
}

function sizeOf<V>(node: Node<V>): number {
  return node.leaf ? node.keys.length : node.children.length;
}

/** Merges `children[at]` with a neighbour if both fit into one node. */
function mergeAround<V>(parent: Branch<V>, at: number): void {
  for (const left of [at - 1, at]) {
    const a = parent.children[left];
    const b = parent.children[left + 1];
    if (a === undefined || b === undefined || sizeOf(a) + sizeOf(b) > NODE_CAPACITY) continue;
    if (a.leaf) {
      assert(b.leaf, "tree is unbalanced");
      a.keys.push(...b.keys);
      a.values.push(...b.values);
    } else {
      assert(!b.leaf, "tree is unbalanced");
      a.keys.push(parent.keys[left]!, ...b.keys);
      a.children.push(...b.children);
    }
    parent.keys.splice(left, 1);
    parent.children.splice(left + 1, 1);
    return;
  }
}

/** Index of the first key not less than `key`. */
function lowerBound(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (keys[middle]! < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Index of the child whose range contains `key`. */
function childIndex(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (keys[middle]! <= key) low = middle + 1;
    else high = middle;
  }
  return low;
}
