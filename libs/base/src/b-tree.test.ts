import { describe, expect, it } from "vitest";
import { BTree } from "./b-tree.ts";
import { createPrng } from "./prng.ts";

describe("BTree", () => {
  it.each([1, 2, 3, 4, 5, 6, 7, 8])("gets, deletes and scans like a sorted map (seed %i)", (seed) => {
    const prng = createPrng(seed);
    const tree = new BTree<number>();
    const map = new Map<string, number>();
    // Grow to three levels, then shrink until nodes are merged.
    for (let step = 0; step < 30_000; step++) {
      const n = prng.int(0, 8000);
      const key = n.toString(36);
      if (tree.get(key) !== map.get(key)) throw new Error(`value of ${key} differs at step ${step}`);
      if (prng.next() < (step < 12_000 ? 0.8 : 0.1)) {
        tree.set(key, step);
        map.set(key, step);
      } else if (tree.delete(key) !== map.delete(key)) throw new Error(`deletion of ${key} differs at step ${step}`);
    }
    expect(tree.size).toBe(map.size);
    const seen: [string, number][] = [];
    tree.scan("1", "m", (key, value) => seen.push([key, value]) > 0);
    expect(seen).toEqual([...map].filter(([key]) => key >= "1" && key < "m").sort(([a], [b]) => (a < b ? -1 : 1)));
  });
});
