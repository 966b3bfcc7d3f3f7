import { expect, it } from "vitest";
import { checkout } from "./fixture.ts";
import type { Result } from "./results.ts";
import { runVitest } from "./suites.ts";

async function resultsFor(files: Record<string, string>): Promise<Record<string, Result>> {
  const results: Record<string, Result> = {};
  await runVitest({
    items: Object.keys(files).filter((name) => name.includes(".test.")),
    args: ["--root", checkout(files), "--globals"],
    show: () => undefined,
    // An interrupted run records only the first result of a file.
    report: (result) => (results[result.item.split(".")[0]!] ??= result),
  });
  return results;
}

const failure = (text: string) => ({ failures: [expect.stringContaining(text)] });

it("receives each way in which a file can fail from vitest", async () => {
  const results = await resultsFor({
    "good.test.js": `it("a", () => {}); it("b", ({ skip }) => skip("why"));`,
    "test.test.js": `it("a", () => expect(1).toBe(2));`,
    "load.test.js": `throw new Error("on import");`,
    "hook.test.js": `describe("d", () => { afterAll(() => { throw new Error("in hook"); }); it("a", () => {}); });`,
    "late.test.js": `it("a", () => { Promise.reject(new Error("unhandled")); return new Promise(setImmediate); });`,
    "poll.test.js": `it("a", () => expect.poll(() => 1, { timeout: 1 }).toBe(2));`,
    "both.test.js": `it("a", () => new Promise(() => {}), 1); it("b", () => { throw { name: "Violation" }; });`,
    "dead.test.js": `it("a", () => process.kill(process.pid, "SIGKILL"));`,
  });
  expect(results).toMatchObject({
    good: { passed: 1, failures: [], skipped: ["b: why"] },
    test: failure("expected 1 to be 2"),
    load: failure("on import"),
    hook: failure("in hook"),
    late: failure("unhandled"),
    dead: failure(""),
  });
  const repeatable = Object.keys(results).filter((name) => results[name]!.isRepeatable);
  expect(repeatable.toSorted()).toEqual(["dead", "hook", "late", "load", "poll"]);
});

it("fails all files if vitest does not start", async () => {
  const results = await resultsFor({ "vitest.config.js": "throw 1", "good.test.js": `it("a", () => {});` });
  expect(results).toMatchObject({ good: failure("no valid result") });
});
