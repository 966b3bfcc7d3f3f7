import { expect, it } from "vitest";
import { notExecuted, parseChangedLines } from "./changed-lines.ts";

it("reads added and changed lines, and no deleted ones", () => {
  const diff = `diff --git a.ts a.ts
+++ a.ts
@@ -1 +1 @@
@@ -5,2 +4,0 @@
@@ -9,0 +8,2 @@ function f() {
diff --git gone.ts gone.ts
+++ /dev/null
@@ -1,3 +0,0 @@`;
  expect([...parseChangedLines(diff)]).toEqual([["a.ts", [1, 8, 9]]]);
});

it("finds a statement that did not run inside one that did", () => {
  const range = (start: number, end: number) => ({ start: { line: start }, end: { line: end } });
  const coverage = { statementMap: { 0: range(1, 6), 1: range(3, 4) }, s: { 0: 2, 1: 0 } };
  expect(notExecuted([1, 4, 5, 7], coverage)).toEqual([4]);
});
