import { appendFileSync, globSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { TestRecord } from "./record.ts";
import { EMPTY, type Result } from "./results.ts";
import { runVitest } from "./suites.ts";

function checkout(files: Record<string, string>): string {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "trireme-runner-")));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(root, name), text);
  return root;
}

it("keeps the results of concurrent and killed runs, until a source file changes", () => {
  const root = checkout({ "a.ts": "1" });
  const [killed, other] = [new TestRecord(root), new TestRecord(root)];
  killed.add({ ...EMPTY, item: "a" });
  appendFileSync(globSync(`${root}/.build/**/*.jsonl`)[0]!, '{"item":');
  other.add({ ...EMPTY, item: "b" });
  expect(new Set(new TestRecord(root).read().map(({ item }) => item))).toEqual(new Set(["a", "b"]));
  writeFileSync(join(root, "a.ts"), "2");
  expect(other.isCurrent()).toBe(false);
  expect(new TestRecord(root).read()).toEqual([]);
});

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
});

it("fails all files if vitest does not start", async () => {
  const results = await resultsFor({ "vitest.config.js": "throw 1", "good.test.js": `it("a", () => {});` });
  expect(results).toMatchObject({ good: failure("no valid result") });
});
