import { appendFileSync, globSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { checkout } from "./fixture.ts";
import { TestRecord } from "./record.ts";
import { EMPTY } from "./results.ts";

const FILES = {
  "package-lock.json": "",
  "docs/read.md": "",
  "docs/other.md": "",
  "libs/a/src/index.ts": 'export * from "./a.ts";',
  "libs/a/src/a.ts": 'new Worker(new URL("./thread.ts", import.meta.url)); throw new Error("see docs/other.md");',
  "libs/a/src/thread.ts": "",
  "libs/a/testdata/case.txt": "",
  "libs/b/src/b.test.ts": 'import { a } from "@trireme/a";',
  "services/c/src/main.ts": "",
  "test/e2e/helper.ts": "readFileSync(`${ROOT}/docs/read.md`);",
  "test/e2e/one.test.ts": 'import { x } from "./helper.ts";',
  "test/e2e/two.test.ts": "// docs/other.md",
};

const ITEMS = {
  b: ["unit", "libs/b/src/b.test.ts"],
  one: ["e2e", "test/e2e/one.test.ts"],
  two: ["e2e", "test/e2e/two.test.ts"],
  check: ["check", "check"],
};

const invocation = (name: string, ...args: string[]) => ({ suite: { name }, args });

it.each([
  ["docs/other.md", "check"],
  ["docs/read.md", "one check"],
  ["test/e2e/two.test.ts", "two check"],
  ["test/e2e/helper.ts", "one check"],
  ["services/c/src/main.ts", "one two check"],
  ["libs/a/src/a.ts", "b one two check"],
  ["libs/a/src/thread.ts", "b one two check"],
  ["libs/a/testdata/case.txt", "b one two check"],
  ["package-lock.json", "b one two check"],
])("after an edit of %s, discards only the results of: %s", (edited, discarded) => {
  const root = checkout(FILES);
  const before = new TestRecord(root);
  for (const [suite, item] of Object.values(ITEMS)) before.add(invocation(suite!), { ...EMPTY, item: item! });
  appendFileSync(join(root, edited), "\n");
  const after = new TestRecord(root);
  const lost = Object.entries(ITEMS).filter(
    ([, [suite, item]]) => after.runsOf(invocation(suite!), item!).length === 0,
  );
  expect(lost.map(([name]) => name).join(" ")).toBe(discarded);
});

it("keeps the results of concurrent and killed runs, by their arguments", () => {
  const root = checkout(FILES);
  const killed = new TestRecord(root);
  const other = new TestRecord(root);
  killed.add(invocation("sim"), { ...EMPTY, item: "sim" });
  appendFileSync(globSync(`${root}/.build/**/*.jsonl`)[0]!, '{"item":');
  other.add(invocation("sim"), { ...EMPTY, item: "sim" });
  expect(new TestRecord(root).runsOf(invocation("sim"), "sim")).toHaveLength(2);
  expect(new TestRecord(root).runsOf(invocation("sim", "--ci"), "sim")).toEqual([]);
});

it("rejects a result whose input was edited during the run", () => {
  const root = checkout(FILES);
  const record = new TestRecord(root);
  const later = new Date(Date.now() + 1000);
  utimesSync(join(root, "test/e2e/helper.ts"), later, later);
  expect(record.add(invocation("e2e"), { ...EMPTY, item: "test/e2e/one.test.ts" })).toBe(false);
  expect(record.add(invocation("e2e"), { ...EMPTY, item: "test/e2e/two.test.ts" })).toBe(true);
});
