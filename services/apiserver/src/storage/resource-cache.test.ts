import { describe, expect, it } from "vitest";
import { StoredObject } from "../request/stored-object.ts";
import { ResourceCache } from "./resource-cache.ts";

const pathsIn = (namespace: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${namespace}/${i}`).toSorted();

function cacheOf(paths: readonly string[]): ResourceCache {
  const cache = new ResourceCache(0);
  for (const path of paths.toReversed()) cache.addSnapshot(new StoredObject(path, { metadata: { name: path } }, 1));
  return cache;
}

describe("ResourceCache.range", () => {
  it.each([0, 1, 127, 128, 129, 256, 1000])("returns the %i objects of a namespace in order", (count) => {
    const paths = pathsIn("b", count);
    const cache = cacheOf([...pathsIn("a", 200), ...paths, ...pathsIn("b-2", 3), ...pathsIn("bb", 200)]);
    expect(Array.from(cache.range("b/"), ({ path }) => path)).toEqual(paths);
    expect(Array.from(cache.range("b/", "b/0"), ({ path }) => path)).toEqual(paths.slice(1));
  });

  it("skips no object if earlier ones are deleted during the iteration", () => {
    const paths = pathsIn("a", 300);
    const cache = cacheOf(paths);
    const seen: string[] = [];
    for (const { path } of cache.range("")) cache.apply(path, 1 + seen.push(path), undefined, 0);
    expect(seen).toEqual(paths);
    expect(cache.size).toBe(0);
  });
});
