import { expect, it } from "vitest";
import { readinessOf } from "./server-list.ts";

const RENEWED = { atMs: 0, isNew: true, isUnreachable: false };

it("keeps a server whose Lease is late until its port is unreachable, or the Lease expires", () => {
  expect([1000, 6000, 13_000].map((now) => readinessOf(RENEWED, now))).toEqual([true, undefined, false]);
  expect(readinessOf({ ...RENEWED, isUnreachable: true }, 6000)).toBe(false);
});

it("does not take the Lease of a dead server, found at the start, for a renewal", () => {
  expect(readinessOf({ ...RENEWED, isNew: false }, 1000)).toBeUndefined();
});
