/**
 * `npm run coverage [BASE]` lists the lines of libs/ and services/ that differ from the commit BASE and that no unit
 * test or component test executes. The default is the commit at which this branch left origin/main, or else HEAD.
 */
import { spawnSync } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type FileCoverage, notExecuted } from "./changed-lines.ts";
import { ROOT, testFiles } from "./files.ts";
import { Sources } from "./inputs.ts";
import { branchPoint, linesChangedSince, readLines } from "./source-lines.ts";

const REPORTS = join(ROOT, ".build/reports/coverage");

const base = process.argv[2] ?? branchPoint();
const changed = linesChangedSince(base);
const files = [...changed.keys()];
if (files.length === 0) {
  console.log(`no source file differs from ${base}; to compare with another commit, run npm run coverage COMMIT`);
  process.exit(0);
}

const sources = new Sources(ROOT);
const tests = [...testFiles("unit"), ...testFiles("component")].filter((test) => {
  const used = sources.usedBy([test]);
  return files.some((file) => used.has(file));
});
console.log(
  `${files.length} source files differ from ${base}; running the ${tests.length} test files that import them`,
);
rmSync(REPORTS, { recursive: true, force: true });
const options = ["enabled", "reportOnFailure", "reporter=json", `reportsDirectory=${REPORTS}`];
const flags = [...options, ...files.map((file) => `include=${file}`)].map((option) => `--coverage.${option}`);
// Without a filter, vitest would run all files.
const filters = tests.length > 0 ? tests : ["no test", "--passWithNoTests"];
const vitest = ["node_modules/vitest/vitest.mjs", "run", "--reporter=dot", ...flags, ...filters];
process.exitCode = spawnSync(process.execPath, vitest, { cwd: ROOT, stdio: "inherit" }).status ?? 1;

const coverage = JSON.parse(readFileSync(join(REPORTS, "coverage-final.json"), "utf8")) as Record<string, FileCoverage>;
const missed = files.flatMap((file) => {
  const text = readLines(file);
  return notExecuted(changed.get(file)!, coverage[join(ROOT, file)]!).map(
    (line) => `${file}:${line}: ${text[line - 1]}`,
  );
});
const total = files.reduce((sum, file) => sum + changed.get(file)!.length, 0);
console.log([...missed, `no test executed ${missed.length} of ${total} changed lines`].join("\n"));
