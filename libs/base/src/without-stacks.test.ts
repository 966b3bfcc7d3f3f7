import { expect, it } from "vitest";
import { withoutStacks } from "./without-stacks.ts";

it("omits stack traces only during the call, even if it throws", () => {
  expect(withoutStacks(() => new Error("a").stack)).toBe("Error: a");
  expect(() => withoutStacks(() => JSON.parse("{"))).toThrow(SyntaxError);
  expect(new Error("a").stack).toContain("without-stacks.test.ts");
});
