import { spawnSync } from "node:child_process";
import { expect, it } from "vitest";

it("exits with 1 if a suite fails", () => {
  const args = [`${import.meta.dirname}/main.ts`, "unit", "test/runner/lanes", "-t", "no such test"];
  expect(spawnSync(process.execPath, args, { encoding: "utf8" })).toMatchObject({
    status: 1,
    stdout: expect.stringContaining("FAILED unit: no test ran"),
  });
});
