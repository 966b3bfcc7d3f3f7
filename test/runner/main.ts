/** `tri test [SUITE] [ARGS...]`. Exits with 1 if a test fails or none can run, and with 2 for invalid arguments. */
import { errorFrom } from "@trireme/base";
import { ROOT } from "./files.ts";
import { renderHelp } from "./help.ts";
import { type Show, runStages } from "./lanes.ts";
import { findObstacle } from "./needs.ts";
import { prepare } from "./prepare.ts";
import { TestRecord } from "./record.ts";
import { EMPTY, type Result, hasFailed, markFlaky, outcomeOf, strictly, summary } from "./results.ts";
import { secondsSince } from "./suites.ts";
import { type Selection, type Step, repeatsOf, resume, select, timedSteps } from "./tiers.ts";
import { measure, saveTimes } from "./times.ts";

function selectOrExit(words: readonly string[]): Selection {
  if (words.some((word) => word === "--help" || word === "-h")) {
    process.stdout.write(renderHelp());
    process.exit(0);
  }
  try {
    return select(words);
  } catch (thrown) {
    console.error(`error: ${errorFrom(thrown).message}`);
    process.exit(2);
  }
}

// As in vitest.config.ts. A pin that the mirror lacks then fails, and is not requested from an archive.
process.env.TRIREME_OFFLINE = "1";

const { stages, isStrict, resumes, savesTimes } = selectOrExit(process.argv.slice(2));
const record = new TestRecord(ROOT);
const remainder = (step: Step) => resume(step, (item) => (resumes ? outcomeOf(record.runsOf(step, item)) : undefined));
const remaining = stages.map((lanes) => lanes.map((steps) => steps.map(remainder)));
const prepared = prepare(remaining.flat(2).flatMap(({ items }) => items));
const print: Show = (text) => void process.stdout.write(text);

/** Runs the items of a step, and returns their results. */
async function runItems(step: Step, show: Show): Promise<Map<string, Result>> {
  const { suite, items, args } = step;
  const results = new Map<string, Result>();
  const report = (result: Result): void => {
    results.set(result.item, markFlaky(result, record.runsOf(step, result.item)));
    if (!record.add(step, result)) show(`warning: an input of ${result.item} has changed; its result is not kept\n`);
  };
  try {
    for (const item of items) {
      await prepared(item);
      const leftOut = findObstacle(item)?.reason;
      if (leftOut !== undefined) results.set(item, { ...EMPTY, item, leftOut });
    }
    const runnable = items.filter((item) => !results.has(item));
    if (runnable.length > 0) await suite.run({ items: runnable, args, show, report });
  } catch (thrown) {
    results.set(suite.name, { ...EMPTY, item: suite.name, failures: [errorFrom(thrown).message] });
  }
  return results;
}

async function runStep(step: ReturnType<typeof remainder>, show: Show) {
  const { suite, kept } = step;
  const start = performance.now();
  show(`\n== ${suite.name}: ${suite.help}\n`);
  if (kept.length > 0) show(`results of earlier runs with the same inputs: ${kept.length}\n`);
  const results = new Map([...(await runItems(step, show)), ...kept.map((result) => [result.item, result] as const)]);
  return { step, results, seconds: secondsSince(start) };
}

const done = await runStages(remaining, runStep, print);
for (const run of done) {
  const start = performance.now();
  for (const step of repeatsOf(run.step, [...run.results.values()])) {
    print(`\n== repeating ${step.items[0]} alone\n`);
    for (const [item, result] of await runItems(step, print)) {
      run.results.set(item, outcomeOf([...[run.results.get(item) ?? []].flat(), result])!);
    }
  }
  run.seconds += secondsSince(start);
}

if (savesTimes) {
  const measured = done.flatMap(({ step, results, seconds }) =>
    Object.entries(measure(step, [...results.values()], seconds)),
  );
  await saveTimes(timedSteps(), Object.fromEntries(measured));
}

const suites = done.map(({ step: { suite }, results: byItem, seconds }) => {
  const results = [...byItem.values()].map((result) => (isStrict ? strictly(result) : result));
  // A tier may leave out a whole suite, but a suite that the user named must run.
  if (done.length === 1 && !results.some((result) => result.passed > 0 || hasFailed(result))) {
    results.push({ ...EMPTY, item: suite.name, failures: ["no test ran"] });
  }
  return { suite: suite.name, results, seconds };
});
print(`\n${summary(suites, secondsSince(0))}`);
if (suites.some(({ results }) => results.some(hasFailed))) process.exitCode = 1;
