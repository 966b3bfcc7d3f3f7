import { createPrng } from "@trireme/base";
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

describe("ResourceCache.withLabel", () => {
  const labelOf = ({ object }: StoredObject) => object.metadata.labels?.["app"];

  it.each([1, 2, 3])("agrees with a scan after any changes, also once the history is trimmed (seed %i)", (seed) => {
    const prng = createPrng(seed);
    const pick = <T>(...items: T[]): T => items[prng.int(0, items.length - 1)]!;
    const cache = new ResourceCache(0);
    for (let revision = 1; revision < 2000; revision++) {
      const path = `${pick("a", "ab")}/${prng.int(0, 20)}`;
      const app = pick("web", "db", "", undefined);
      const object = { metadata: { name: path, labels: app === undefined ? {} : { app } } };
      cache.apply(path, revision, pick(new StoredObject(path, object, revision), undefined), pick(1, 3_000_000));
      if (prng.int(0, 9) > 0) continue;
      const prefix = pick("", "a/", "none/");
      const values = pick(["web"], [""], ["web", "db", "web"]);
      const scanned = [...cache.range(prefix)].filter((state) => values.includes(labelOf(state)!));
      expect(cache.withLabel(prefix, "app", values, labelOf)).toEqual(scanned);
    }
  });

  it("drops the oldest indexes once they have many values for each object", () => {
    const cache = cacheOf(pathsIn("a", 100));
    let reads = 0;
    const find = (key: string) =>
      cache.withLabel("a/", key, ["x"], ({ path }) => {
        reads++;
        return path;
      });
    for (const key of "abcdefgh") find(key);
    find("h");
    expect(reads).toBe(800);
    find("a");
    expect(reads).toBe(900);
  });

  it("has an index for each label", () => {
    const cache = cacheOf(["a/0"]);
    expect(cache.withLabel("a/", "app", ["web"], () => "web")).toHaveLength(1);
    expect(cache.withLabel("a/", "tier", ["db"], () => "db")).toHaveLength(1);
  });

  it("reads no object again until the index expires", () => {
    const cache = cacheOf(pathsIn("a", 100));
    cache.withLabel("a/", "app", ["web"], labelOf);
    expect(cache.withLabel("a/", "app", ["db"], () => expect.unreachable())).toEqual([]);
    cache.expire(0, 0);
    expect(cache.withLabel("a/", "app", ["db"], () => "db")).toHaveLength(100);
  });
});
