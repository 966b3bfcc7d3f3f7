/**
 * `npm run mutate` lists the mutants of a sample of lines that no quick test kills. CONTRIBUTING.md has the options.
 * Stryker creates the mutants. Its runner is not used, because a run combines test files with simulations.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { createPrng } from "@trireme/base";
import { copyCheckout } from "../runner/copy.ts";
import { ROOT, testFiles } from "../runner/files.ts";
import { Sources } from "../runner/inputs.ts";
import { findObstacle } from "../runner/needs.ts";
import { branchPoint, linesChangedSince, linesIn, readLines } from "../runner/source-lines.ts";
import { runControl } from "./control.ts";
import { type Control, type Mutant, drawSample, formatChange, judge, nearestFirst } from "./mutants.ts";
import { findMutants, instrument } from "./stryker.ts";

const { values: options, positionals: paths } = parseArgs({
  options: {
    base: { type: "string" },
    sample: { type: "string", default: "20" },
    seed: { type: "string", default: "1" },
    tests: { type: "string", multiple: true, default: [""] },
    script: { type: "string", multiple: true, default: [] },
  },
  allowPositionals: true,
});

function fail(message: string): never {
  console.error(message);
  process.exit(2);
}

if (!/^[1-9]\d*$/.test(options.sample)) fail("--sample must be a positive integer");
if (!/^\d+$/.test(options.seed)) fail("--seed must be an integer");
const quickTests = [...testFiles("unit"), ...testFiles("component")];
const selected = options.tests.flatMap((path) => {
  const found = quickTests.filter((test) => test.startsWith(path));
  return found.length > 0 ? found : fail(`--tests ${path} matches no unit or component test`);
});
const runnable = selected.filter((test) => {
  const obstacle = findObstacle(test);
  if (obstacle !== undefined) console.warn(`left out ${test}: ${obstacle.reason}`);
  return obstacle === undefined;
});

const isWholeFiles = paths.length > 0 && options.base === undefined;
const lines = isWholeFiles ? linesIn(paths) : linesChangedSince(options.base ?? branchPoint(), paths);
const sample = await drawSample(lines, Number(options.sample), createPrng(Number(options.seed)), findMutants);
if (sample.length === 0) fail("no selected line has a mutant; pass --base COMMIT, or paths in libs/ or services/");
console.log(`drew ${sample.length} mutants from ${lines.size} files with seed ${options.seed}`);

const { files, mutants } = await instrument(sample);
// The checkout may be edited while the tests run.
const originals = new Map(files.map(({ name }) => [name, readLines(name)]));
const sources = new Sources(ROOT);
const copy = copyCheckout();
for (const { name, content } of files) writeFileSync(join(copy, name), content);

const controls = new Map<string, Control | undefined>();
async function runControlOnce(test: string): Promise<Control | undefined> {
  if (!controls.has(test)) controls.set(test, await runControl(copy, test));
  return controls.get(test);
}

/** This program runs without the variables of its test, so it neither records its mutants nor activates one. */
const CONFINED = {
  file: "services/node-agent/src/storage/backups/copier/main.ts",
  tests: /^services\/node-agent\/src\/storage\/backups\/.*\.component\.test\.ts$/,
};

/** Returns a control that counts a mutant of the confined program as executed, and activates it in the source. */
async function runConfinedControl(mutant: Mutant, test: string): Promise<Control | undefined> {
  const control = CONFINED.tests.test(test) ? await runControlOnce(test) : undefined;
  if (control === undefined) return undefined;
  const path = join(copy, CONFINED.file);
  const { content } = files.find(({ name }) => name === CONFINED.file)!;
  return {
    executed: new Set([mutant.id]),
    rerunWith() {
      writeFileSync(path, `process.env.__STRYKER_ACTIVE_MUTANT__ = "${mutant.id}";\n${content}`);
      return control.rerunWith(mutant).finally(() => writeFileSync(path, content));
    },
  };
}

const survivors: string[] = [];
for (const mutant of mutants) {
  const file = mutant.fileName;
  const importers = runnable.filter((test) => sources.usedBy([test]).has(file));
  const tests = [...nearestFirst(importers, file), ...options.script];
  const controlOf = (test: string) =>
    file === CONFINED.file ? runConfinedControl(mutant, test) : runControlOnce(test);
  const { outcome, killer } = await judge(mutant, tests, controlOf);
  const title = `${file}:${mutant.location.start.line + 1}: ${outcome}`;
  console.log(killer === undefined ? title : `${title} in ${killer}`);
  if (killer === undefined) survivors.push(`${title}\n${formatChange(mutant, originals.get(file)!)}`);
}
for (const survivor of survivors.toSorted()) console.log(`\n${survivor}`);
console.log(`\nthe tests killed ${mutants.length - survivors.length} of ${mutants.length} mutants`);
const broken = [...controls.keys()].filter((test) => controls.get(test) === undefined);
if (broken.length > 0) fail(`the result is incomplete; these tests fail without a mutant:\n${broken.join("\n")}`);
