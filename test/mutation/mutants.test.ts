import { createPrng } from "@trireme/base";
import { expect, it } from "vitest";
import { type Mutant, type Outcome, drawSample, formatChange, judge, nearestFirst } from "./mutants.ts";

function mutantOn(line: number): Mutant {
  const location = { start: { line: line - 1, column: 4 }, end: { line, column: 3 } };
  return { id: String(line), fileName: "a.ts", location, replacement: "false" };
}

async function draw(lines: number[], size: number, seed: number): Promise<string[]> {
  const findMutants = async () => [1, 2, 2, 4, 5, 6].map(mutantOn);
  const sample = await drawSample(new Map([["a.ts", lines]]), size, createPrng(seed), findMutants);
  return sample.map(({ id }) => id);
}

it("draws one mutant of each selected line that has any", async () => {
  expect((await draw([2, 3, 4], 10, 1)).toSorted()).toEqual(["2", "4"]);
});

it("draws a sample that depends only on the seed", async () => {
  const lines = [1, 2, 3, 4, 5, 6];
  const sample = await draw(lines, 3, 1);
  expect(sample).toHaveLength(3);
  expect(await draw(lines, 3, 1)).toEqual(sample);
  expect(await draw(lines, 3, 2)).not.toEqual(sample);
});

it("runs the nearest tests first", () => {
  const tests = ["a/y.test.ts", "b/x.test.ts", "b/y.test.ts"];
  expect(nearestFirst(tests, "b/y.ts")).toEqual(tests.toReversed());
});

// Each test is named after its result.
it.each<[Outcome[], object]>([
  [["not executed"], { outcome: "not executed" }],
  [["survived", "not executed"], { outcome: "survived" }],
  [["survived", "killed", "survived"], { outcome: "killed", killer: "killed" }],
  [["not executed", "timed out"], { outcome: "timed out", killer: "timed out" }],
])("judges %j as %j", async (tests, expected) => {
  const verdict = await judge(mutantOn(1), tests, async (test) => ({
    executed: new Set([test === "not executed" ? "2" : "1"]),
    rerunWith: async () => (test === "survived" || test === "timed out" ? test : "killed"),
  }));
  expect(verdict).toEqual(expected);
});

it("shows a change of several lines", () => {
  expect(formatChange(mutantOn(2), ["", "if (a &&", "  b) return;"])).toBe("  - a &&\n  -   b\n  + false");
});
