import { expect, it } from "vitest";
import { BoundedMap } from "./bounded-map.ts";

it("evicts the entry that was set longest ago, even if it was read since", () => {
  const map = new BoundedMap<string, number>(2).set("a", 1).set("b", 2).set("a", 3);
  expect(map.get("b")).toBe(2);
  expect(Object.fromEntries(map.set("c", 4))).toEqual({ a: 3, c: 4 });
});
