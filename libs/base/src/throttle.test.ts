import { expect, it } from "vitest";
import { Throttle } from "./throttle.ts";

it("allows a burst, then one action per period, and another burst after a rest", () => {
  const throttle = new Throttle(10, 3);
  expect([0, 0, 0, 0, 10, 25].map((now) => throttle.reserve(now))).toEqual([0, 0, 0, 10, 10, 5]);
  expect([1000, 1000, 1000, 1000].map((now) => throttle.reserve(now))).toEqual([0, 0, 0, 10]);
});

it("delays by at most one period, however many waits have ended early", () => {
  const throttle = new Throttle(10, 1);
  expect([0, 1, 2, 3].map((now) => throttle.reserve(now))).toEqual([0, 9, 10, 10]);
});
