import { expect, it } from "vitest";
import { resumedAt } from "./pauses.ts";

it("an outage that begins after the first write since a fault counts", () => {
  expect(resumedAt(0, [500, 1_000, 1_500])).toBe(500);
  expect(resumedAt(0, [500, 1_000, 25_000, 25_500])).toBe(25_000);
  expect(resumedAt(0, [])).toBe(Infinity);
});
