import { expect, it } from "vitest";
import { EMPTY, type Result, countLines, strictly, summary } from "./results.ts";

const RESULTS: Result[] = [
  { ...EMPTY, item: "a", passed: 3, skipped: ["quota: no kernel support"] },
  { ...EMPTY, item: "b", passed: 1, failures: ["adds"] },
  { ...EMPTY, item: "c", leftOut: "needs root" },
];

const render = (results: Result[], earlier: Result[] = []): string =>
  summary([{ suite: "unit", results, seconds: 90 }], earlier, 90);

it("counts result lines, and missing ones as a failure", () => {
  expect(countLines("f", "ok a\nnot ok b\n  # why\nok c\n# x\n", 1, 1)).toMatchObject({
    passed: 2,
    failures: ["b\n  # why"],
  });
  expect(countLines("f", "ok a\n", 0, 1).failures).toEqual([]);
  expect(countLines("f", "ok a\n", 1, 1).failures).toHaveLength(1);
  expect(countLines("f", "", 0, 1).failures).toHaveLength(1);
});

it("names the tests that failed or did not run, and ends with the only line of totals", () => {
  const text = render(RESULTS);
  expect(text).toContain("FAILED b: adds\n\nSKIPPED a: quota: no kernel support\n\nLEFT OUT, needs root\n  c\n");
  expect(text).toMatch(/^unit +1\.5 +4 +1 +1 +1$/m);
  expect(text.match(/.*\d+ passed[^]*/)![0]).toBe("4 passed, 1 failed\n");
});

it("counts tests that did not run as failures in strict mode", () => {
  expect(render(RESULTS.map(strictly))).toMatch(/\n4 passed, 3 failed\n$/);
});

it("shows the files that passed only on a repeat", () => {
  const earlier = RESULTS.map(({ item }) => ({ ...EMPTY, item, failures: ["timeout"] }));
  expect(render(RESULTS, earlier).match(/repeat.*/g)).toEqual(["repeat: a"]);
  expect(render(RESULTS, RESULTS)).not.toContain("repeat");
});
