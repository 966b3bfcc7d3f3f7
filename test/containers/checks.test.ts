/** Goal: the suite's checks detect errors. Method: simulated errors. */
import { describe, expect, it } from "vitest";
import { lostWrites, parallelRuns } from "./checks.ts";

describe("an acknowledged write", () => {
  it("is lost if it is missing or has another value", () => {
    const acknowledged = new Map([
      ["a", "1"],
      ["b", "2"],
      ["c", "3"],
    ]);
    expect(lostWrites(acknowledged, new Map([...acknowledged, ["unknown", "4"]]))).toEqual([]);
    expect(
      lostWrites(
        acknowledged,
        new Map([
          ["a", "1"],
          ["b", "9"],
        ]),
      ),
    ).toEqual(["b is 9 and should be 2", "c is missing"]);
  });
});

describe("a pod", () => {
  it("ran in parallel if one sample has two of its containers", () => {
    expect(parallelRuns([{ a: "single-0", c: "single-1" }, { b: "single-0" }])).toEqual([]);
    expect(parallelRuns([{ a: "single-0" }, { a: "single-0", b: "single-0" }])).toEqual(["single-0"]);
  });
});
