import { expect, it } from "vitest";
import { Placement } from "./placement.ts";

/** Returns the checks that a request every `everyMs` causes. */
function checks(placement: Placement, isWrite: boolean, [from, to]: [number, number], everyMs: number): string[] {
  const times = Array.from({ length: (to - from) / everyMs }, (_, i) => from + i * everyMs);
  return times.flatMap((now) => placement.record(isWrite, now)?.concat(` at ${now}`) ?? []);
}

it("prefers the first endpoint for reads and for few writes", () => {
  expect(checks(new Placement(0), false, [0, 15_000], 1)).toEqual(["first at 10000"]);
  expect(checks(new Placement(0), true, [0, 15_000], 50)).toEqual(["first at 10000"]);
});

it("prefers the leader during a burst of writes and for 30 s after it", () => {
  const placement = new Placement(0);
  expect(checks(placement, true, [0, 1000], 5)).toEqual(["leader at 495"]);
  expect(checks(placement, true, [3000, 35_000], 1000)).toEqual([
    "leader at 11000",
    "leader at 21000",
    "first at 31000",
  ]);
});
