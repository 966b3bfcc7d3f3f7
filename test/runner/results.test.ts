import { expect, it } from "vitest";
import { EMPTY, type Result, countLines, outcomeOf, strictly, summary } from "./results.ts";

const RESULTS: Result[] = [
  { ...EMPTY, item: "a", passed: 3, skipped: ["quota: no kernel support"] },
  { ...EMPTY, item: "b", passed: 1, failures: ["adds"] },
  { ...EMPTY, item: "c", leftOut: "needs root" },
];

const render = (results: Result[]): string => summary([{ suite: "unit", results, seconds: 90 }], 90);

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
  expect(text).toMatch(/^unit +1\.5 +4 +1 +0 +1 +1$/m);
  expect(text.match(/.*\d+ passed[^]*/)![0]).toBe("4 passed, 1 failed\n");
});

it("counts tests that did not run as failures in strict mode", () => {
  expect(render(RESULTS.map(strictly))).toMatch(/\n4 passed, 3 failed\n$/);
});

const passed: Result = { ...EMPTY, item: "a", passed: 1 };
const late: Result = { ...EMPTY, item: "a", failures: ["timeout"], isRepeatable: true };
const violated: Result = { ...EMPTY, item: "a", failures: ["lost a write"] };

it("reports a file that passes only when repeated as flaky", () => {
  expect(render([outcomeOf([late, passed])!])).toMatch(/^FLAKY a: timeout\n[^]*^unit +1\.5 +1 +0 +1 /m);
  expect(render([outcomeOf([passed, passed])!])).not.toContain("FLAKY");
  expect(outcomeOf([passed, late])).toBe(late);
});

it("lets no later run undo a violation", () => {
  expect(outcomeOf([violated, passed])).toBe(violated);
  expect(outcomeOf([violated, late])).toBe(violated);
  expect(countLines("f", "not ok seed 3\n", 1, 1).isRepeatable).toBeUndefined();
});
