import { globSync } from "node:fs";
import { join } from "node:path";
import { SIDE_BY_SIDE } from "../e2e/schedule.ts";
import { ALONE } from "../integration/schedule.ts";

export const ROOT = join(import.meta.dirname, "../..");

/** The folders of unit tests and component tests. */
const BESIDE_CODE = [
  "{libs,services}/*/{src,testing}",
  "deploy",
  "test/{bench,chaos,differential,faults,guarantees,guards,month,mutation,protos,runner,sim}",
];

const COMPONENT = ".component.test.ts";

/** Matches a test that needs Vite's module runner. */
export const MOCKS_MODULE = /\bvi\s*\.(mock|doMock|resetModules)\b/;

/** A search takes a tenth of a second, and each step of a tier needs one. */
const found = new Map<string, readonly string[]>();

/** Returns the files of a suite that vitest runs, sorted and relative to the root. */
export function testFiles(suite: string): readonly string[] {
  if (!found.has(suite)) found.set(suite, search(suite));
  return found.get(suite)!;
}

function search(suite: string): string[] {
  const isBesideCode = suite === "unit" || suite === "component";
  const patterns = (isBesideCode ? BESIDE_CODE : [`test/${suite}`]).map((folder) => `${folder}/**/*.test.ts`);
  return globSync(patterns, { cwd: ROOT, exclude: ["**/node_modules/**"] })
    .filter((file) => file.endsWith(COMPONENT) === (suite === "component"))
    .toSorted();
}

/** The number of files of `integration` or `e2e` that run side by side. */
export const FILES_AT_ONCE = 3;

/** Whether a file of `integration` or `e2e` runs beside others. */
export function runsSideBySide(file: string): boolean {
  return file.startsWith("test/integration/") ? !ALONE.includes(file) : SIDE_BY_SIDE.includes(file);
}
