import { expect, it } from "vitest";
import { Outages } from "./outages.ts";

const STEP_MS = 100;

/** Each character is an interval: "+" is a success, "x" a failure, and "." has no request. Four successes recover. */
function observe(pattern: string): Outages {
  const outages = new Outages(0, 3 * STEP_MS);
  for (const [index, result] of pattern.split("").entries()) {
    const time = index * STEP_MS;
    if (result !== ".") outages.add({ sentAt: time, endedAt: time, error: result === "x" ? "status 403" : undefined });
  }
  return outages;
}

it.each([
  ["++++", 1, undefined],
  ["+xx++++", 3, undefined],
  ["+xx+++", 6, "status 403"],
  ["+x+x+x+x+", 9, "status 403"],
  ["+x+++x++++", 6, undefined],
  ["+x++++xx++++", 3, undefined],
  ["xx++++", 2, undefined],
  ["+x+.....+", 6, undefined],
  ["++++....", 5, undefined],
])(
  "the longest outage of %s has %i intervals, and the one that continues has the error %s",
  (pattern, steps, error) => {
    const outages = observe(pattern);
    expect(outages.longestUntil(pattern.length * STEP_MS)).toBe(steps * STEP_MS);
    expect(outages.error).toBe(error);
  },
);

it.each([
  ["++++", 0, true],
  ["++++", 1, false],
  ["..+++", 0, false],
  ["++++x", 0, false],
  ["+x+x+x+", 0, false],
  ["+x++++", 0, true],
])("the site of %s is served since interval %i: %s", (pattern, since, isServed) => {
  expect(observe(pattern).isServedSince(since * STEP_MS)).toBe(isServed);
});
