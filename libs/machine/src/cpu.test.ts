import { expect, it } from "vitest";
import { isStarvedAt } from "./cpu.ts";

it.each([
  ["is starved by many runnable tasks", 55, 99, true],
  ["is not starved by a build", 8, 95, false],
  ["is not starved by tasks that wait for a disk", 55, 3, false],
])("a machine with two cores %s", (_, load, percent, isStarved) => {
  const pressure = `some avg10=50.00 avg60=${percent}.00 avg300=50.00 total=1\nfull avg10=0.00 avg60=0.00\n`;
  expect(isStarvedAt(load, 2, pressure)).toBe(isStarved);
});
