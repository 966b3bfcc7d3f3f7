import { stripVTControlCharacters } from "node:util";

/** The result of one item: a test file, or a suite that is one script. */
export interface Result {
  readonly item: string;
  readonly passed: number;
  /** One message for each failed test. */
  readonly failures: readonly string[];
  /** The names of skipped tests, with their reasons. */
  readonly skipped: readonly string[];
  readonly seconds: number;
  /** Set if no failure is a failed assertion or a violated guarantee, so that a busy machine may be the cause. */
  readonly isRepeatable?: true;
  /** The failures of an earlier run with the same inputs, if this run has passed. */
  readonly flaky?: readonly string[];
  /** Why the item did not run. */
  readonly leftOut?: string;
}

/** The results of a suite, and the time that it took. */
export interface SuiteResult {
  readonly suite: string;
  readonly results: readonly Result[];
  readonly seconds: number;
}

export const EMPTY = { passed: 0, failures: [], skipped: [], seconds: 0 } as const;

const MAX_FAILURE_LENGTH = 1000;

/** Matches stack frames from dependencies and Node.js internals. */
const FOREIGN_FRAME = /^\s*at .*(\/node_modules\/|\(node:|<anonymous>)/;

/** Shortens a failure for the summary. */
export function shorten(text: string): string {
  const lines = stripVTControlCharacters(text)
    .split("\n")
    .filter((line) => line.trim() !== "" && !FOREIGN_FRAME.test(line));
  return lines.join("\n").slice(0, MAX_FAILURE_LENGTH);
}

export function hasFailed({ failures }: Result): boolean {
  return failures.length > 0;
}

/**
 * Combines the runs of an item with the same inputs, the oldest first. A failure that is not repeatable is final.
 * Otherwise the last run counts, and is flaky if it has passed and an earlier run has not.
 */
export function outcomeOf(runs: readonly Result[]): Result | undefined {
  const failed = runs.filter(hasFailed);
  const counted = failed.findLast(({ isRepeatable }) => isRepeatable !== true) ?? runs.at(-1);
  return counted === undefined ? undefined : markFlaky(counted, failed);
}

/** Marks a result as flaky if it has passed and one of the earlier runs has not. */
export function markFlaky(result: Result, earlier: readonly Result[]): Result {
  const failed = earlier.findLast(hasFailed);
  return failed === undefined || hasFailed(result) ? result : { ...result, flaky: failed.failures };
}

/** Counts `ok NAME` and `not ok NAME` lines. A run that fails without a `not ok` line counts as one failure. */
export function countLines(item: string, output: string, code: number, seconds: number): Result {
  const passed = output.match(/^ok /gm)?.length ?? 0;
  const failures = [...output.matchAll(/^not ok (.*(?:\n +# .*)*)/gm)].map(([, text]) => shorten(text!));
  const result = { item, passed, failures, skipped: [], seconds };
  if (failures.length > 0 || (code === 0 && passed > 0)) return result;
  return { ...result, failures: [`exit code ${code} after ${passed} tests`], isRepeatable: true };
}

/** Counts every test that did not run as a failure. */
export function strictly({ leftOut, ...result }: Result): Result {
  const omitted = leftOut === undefined ? result.skipped.map((test) => `skipped: ${test}`) : [`left out: ${leftOut}`];
  return { ...result, failures: [...result.failures, ...omitted], skipped: [] };
}

export const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

function tally(results: readonly Result[]): number[] {
  return [
    sum(results.map(({ passed }) => passed)),
    sum(results.map(({ failures }) => failures.length)),
    results.filter(({ flaky }) => flaky !== undefined).length,
    sum(results.map(({ skipped }) => skipped.length)),
    results.filter(({ leftOut }) => leftOut !== undefined).length,
  ];
}

function row(name: string, cells: readonly (string | number)[]): string {
  return `${name.padEnd(12)}${cells.map((cell) => String(cell).padStart(10)).join("")}`;
}

/**
 * Renders the failures, the flaky files, the tests that did not run, a table of the suites, and a last line
 * `N passed, N failed`. `seconds` is the duration of this run.
 */
export function summary(suites: readonly SuiteResult[], seconds: number): string {
  const all = suites.flatMap(({ results }) => results);
  const lines = all.flatMap(({ item, failures }) => failures.map((text) => `FAILED ${item}: ${text}\n`));
  lines.push(...all.flatMap(({ item, flaky = [] }) => flaky.map((text) => `FLAKY ${item}: ${text}\n`)));
  lines.push(...all.flatMap(({ item, skipped }) => skipped.map((text) => `SKIPPED ${item}: ${text}\n`)));
  for (const [reason, results] of Map.groupBy(all, ({ leftOut }) => leftOut)) {
    if (reason !== undefined) lines.push(`LEFT OUT, ${reason}`, ...results.map(({ item }) => `  ${item}`), "");
  }
  lines.push(row("suite", ["minutes", "passed", "failed", "flaky", "skipped", "left out"]));
  for (const [suite, parts] of Map.groupBy(suites, (one) => one.suite)) {
    const results = parts.flatMap((part) => part.results);
    lines.push(row(suite, [(sum(parts.map((part) => part.seconds)) / 60).toFixed(1), ...tally(results)]));
  }
  const [passed, failed] = tally(all);
  return [...lines, row("this run", [(seconds / 60).toFixed(1)]), `${passed} passed, ${failed} failed\n`].join("\n");
}
