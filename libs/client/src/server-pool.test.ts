import { describe, expect, it } from "vitest";
import { LineSplitter } from "./line-splitter.ts";
import { collectionPath, objectPath } from "./paths.ts";
import { ServerPool } from "./server-pool.ts";

describe("ServerPool", () => {
  it("returns healthy servers in list order, then failed ones, the earliest failure first", () => {
    const pool = new ServerPool(["a", "b", "c"]);
    expect(pool.order()).toEqual(["a", "b", "c"]);
    pool.markDown("a");
    pool.markDown("b");
    expect(pool.order()).toEqual(["c", "a", "b"]);
    pool.markDown("a");
    expect(pool.order()).toEqual(["c", "b", "a"]);
    expect(pool.down()).toEqual(["a", "b"]);
    pool.markUp("a");
    expect(pool.order()).toEqual(["a", "c", "b"]);
  });

  it("stays with the next server after repeated and late failures of the first", () => {
    const pool = new ServerPool(["a", "b", "c"]);
    for (let i = 0; i < 5; i++) pool.markDown("a");
    expect(pool.order()).toEqual(["b", "c", "a"]);
    pool.markUp("b");
    pool.markDown("a");
    expect(pool.order()).toEqual(["b", "c", "a"]);
  });

  it("keeps the order of remaining servers in a new list, adds new ones at the end and removes others", () => {
    const pool = new ServerPool(["a", "b", "c"]);
    pool.markDown("b");
    pool.markDown("c");
    pool.replace(["d", "c", "a"]);
    expect(pool.addresses).toEqual(["a", "c", "d"]);
    expect(pool.order()).toEqual(["a", "d", "c"]);
    pool.replace(["b"]);
    expect(pool.down()).toEqual([]);
  });
});

describe("LineSplitter", () => {
  it("rejects a line above its limit", () => {
    const splitter = new LineSplitter(4);
    expect(splitter.push(Buffer.from("ab\ncd"))).toEqual(["ab"]);
    expect(splitter.push(Buffer.from("ef\n"))).toEqual(["cdef"]);
    expect(() => splitter.push(Buffer.from("12345"))).toThrow("longer than 4 bytes");
  });
});

describe("paths", () => {
  it("escape names", () => {
    const pods = { group: "", version: "v1", resource: "pods", namespaced: true };
    expect(objectPath(pods, "ns", "../nodes/x", "log")).toBe("/api/v1/namespaces/ns/pods/..%2Fnodes%2Fx/log");
    expect(collectionPath(pods, undefined)).toBe("/api/v1/pods");
    expect(() => objectPath(pods, undefined, "a")).toThrow("a namespace is required");
  });
});
