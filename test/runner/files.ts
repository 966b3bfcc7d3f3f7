import { globSync } from "node:fs";
import { join } from "node:path";

export const ROOT = join(import.meta.dirname, "../..");

const UNIT = [
  "{libs,services}/*/{src,testing}/**/*.test.ts",
  "deploy/**/*.test.ts",
  "test/{bench,differential,faults,guarantees,guards,runner,sim}/**/*.test.ts",
];

/** Removes the cluster that the files of `e2e` share, so it runs last. */
export const PURGE = "test/e2e/local-cluster/purge.test.ts";

/** Returns the glob patterns of a suite that vitest runs. */
export function testPatterns(suite: string): string[] {
  return suite === "unit" ? UNIT : [`test/${suite}/**/*.test.ts`];
}

/** Returns the files of a suite that vitest runs, sorted and relative to the root. */
export function testFiles(suite: string): string[] {
  return globSync(testPatterns(suite), { cwd: ROOT, exclude: ["**/node_modules/**"] }).toSorted();
}
