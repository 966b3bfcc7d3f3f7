/** `tri test [SUITE] [ARGS...]`. Exits with 1 if a test fails or none can run, and with 2 for invalid arguments. */
import { errorFrom } from "@trireme/base";
import { ROOT } from "./files.ts";
import { type Show, runStages } from "./lanes.ts";
import { findObstacle } from "./needs.ts";
import { prepare } from "./prepare.ts";
import { TestRecord } from "./record.ts";
import { EMPTY, type Result, type SuiteResult, hasFailed, strictly, summary } from "./results.ts";
import { secondsSince } from "./suites.ts";
import { HELP, type Selection, type Step, resume, select } from "./tiers.ts";

/** Hashing the sources after each of hundreds of unit test files would take longer than their tests. */
const REHASH_SECONDS = 10;

function selectOrExit(words: readonly string[]): Selection {
  if (words.some((word) => word === "--help" || word === "-h")) {
    process.stdout.write(HELP);
    process.exit(0);
  }
  try {
    return select(words);
  } catch (thrown) {
    console.error(`error: ${errorFrom(thrown).message}`);
    process.exit(2);
  }
}

const { stages, isStrict, resumes } = selectOrExit(process.argv.slice(2));
const record = new TestRecord(ROOT);
const earlier = record.read();
const remainder = (step: Step) => resume(step, resumes ? earlier : []);
const prepared = prepare(stages.flat(2).flatMap((step) => remainder(step).items));
let hashed = { at: performance.now(), isCurrent: true };

function save(result: Result): void {
  if (hashed.isCurrent && secondsSince(hashed.at) > REHASH_SECONDS) {
    hashed = { at: performance.now(), isCurrent: record.isCurrent() };
    if (!hashed.isCurrent) console.error("warning: the sources have changed, so further results are not recorded");
  }
  if (hashed.isCurrent) record.add(result);
}

async function runStep(step: Step, show: Show): Promise<SuiteResult> {
  const { suite, items, args, isRecorded, kept } = remainder(step);
  const start = performance.now();
  const byItem = new Map(kept.map((result) => [result.item, result]));
  const report = (result: Result): void => {
    byItem.set(result.item, result);
    if (isRecorded) save(result);
  };
  show(`\n== ${suite.name}: ${suite.help}\n`);
  if (kept.length > 0) show(`passed in an earlier run: ${kept.length} of ${step.items.length}\n`);
  try {
    for (const item of items) {
      await prepared(item);
      const leftOut = findObstacle(item)?.reason;
      if (leftOut !== undefined) byItem.set(item, { ...EMPTY, item, leftOut });
    }
    const runnable = items.filter((item) => !byItem.has(item));
    if (runnable.length > 0) await suite.run({ items: runnable, args, show, report });
  } catch (thrown) {
    byItem.set(suite.name, { ...EMPTY, item: suite.name, failures: [errorFrom(thrown).message] });
  }
  const results = [...byItem.values()].map((result) => (isStrict ? strictly(result) : result));
  // A tier may leave out a whole suite, but a suite that the user named must run.
  if (stages.flat(2).length === 1 && !results.some((result) => result.passed > 0 || hasFailed(result))) {
    results.push({ ...EMPTY, item: suite.name, failures: ["no test ran"] });
  }
  return { suite: suite.name, results, seconds: kept.reduce((sum, one) => sum + one.seconds, secondsSince(start)) };
}

console.log(`sources: ${record.hash}`);
const suites = await runStages(stages, runStep, (text) => void process.stdout.write(text));
process.stdout.write(`\n${summary(suites, earlier, secondsSince(0))}`);
if (suites.some(({ results }) => results.some(hasFailed))) process.exitCode = 1;
