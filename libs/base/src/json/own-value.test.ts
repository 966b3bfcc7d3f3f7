import { expect, it } from "vitest";
import { cloneJson } from "./own-value.ts";

it("cloneJson shares no object with the original, and keeps a key __proto__ as data", () => {
  const text = '{"a":[{"b":null}],"__proto__":{"polluted":true}}';
  const original = JSON.parse(text) as { a: { b: unknown }[] };
  const copy = cloneJson(original);
  expect(JSON.stringify(copy)).toBe(text);
  expect(Object.getPrototypeOf(copy)).toBe(Object.prototype);
  copy.a[0]!.b = 1;
  expect(JSON.stringify(original)).toBe(text);
});
