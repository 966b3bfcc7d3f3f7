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

/** Counts `ok NAME` and `not ok NAME` lines. A run that fails without a `not ok` line counts as one failure. */
export function countLines(item: string, output: string, code: number, seconds: number): Result {
  const passed = output.match(/^ok /gm)?.length ?? 0;
  const failures = [...output.matchAll(/^not ok (.*(?:\n +# .*)*)/gm)].map(([, text]) => shorten(text!));
  if (failures.length === 0 && (code !== 0 || passed === 0)) failures.push(`exit code ${code} after ${passed} tests`);
  return { item, passed, failures, skipped: [], seconds };
}

/** Counts every test that did not run as a failure. */
export function strictly({ leftOut, ...result }: Result): Result {
  const omitted = leftOut === undefined ? result.skipped.map((test) => `skipped: ${test}`) : [`left out: ${leftOut}`];
  return { ...result, failures: [...result.failures, ...omitted], skipped: [] };
}

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

function tally(results: readonly Result[]): number[] {
  return [
    sum(results.map(({ passed }) => passed)),
    sum(results.map(({ failures }) => failures.length)),
    sum(results.map(({ skipped }) => skipped.length)),
    results.filter(({ leftOut }) => leftOut !== undefined).length,
  ];
}

function row(name: string, cells: readonly (string | number)[]): string {
  return `${name.padEnd(12)}${cells.map((cell) => String(cell).padStart(10)).join("")}`;
}

/**
 * Renders the failures, the tests that did not run, a table of the suites, and a last line `N passed, N failed`.
 * `earlier` are the results of earlier runs on the same sources, and `seconds` is the duration of this run.
 */
export function summary(suites: readonly SuiteResult[], earlier: readonly Result[], seconds: number): string {
  const all = suites.flatMap(({ results }) => results);
  const lines = all.flatMap(({ item, failures }) => failures.map((text) => `FAILED ${item}: ${text}\n`));
  lines.push(...all.flatMap(({ item, skipped }) => skipped.map((text) => `SKIPPED ${item}: ${text}\n`)));
  for (const [reason, results] of Map.groupBy(all, ({ leftOut }) => leftOut)) {
    if (reason !== undefined) lines.push(`LEFT OUT, ${reason}`, ...results.map(({ item }) => `  ${item}`), "");
  }
  const failedEarlier = new Set(earlier.filter(hasFailed).map(({ item }) => item));
  lines.push(row("suite", ["minutes", "passed", "failed", "skipped", "left out"]));
  for (const [suite, parts] of Map.groupBy(suites, (one) => one.suite)) {
    const results = parts.flatMap((part) => part.results);
    lines.push(row(suite, [(sum(parts.map((part) => part.seconds)) / 60).toFixed(1), ...tally(results)]));
    const repeated = results.filter((one) => one.passed > 0 && !hasFailed(one) && failedEarlier.has(one.item));
    lines.push(...repeated.map(({ item }) => `  passed only on a repeat: ${item}`));
  }
  const [passed, failed] = tally(all);
  return [...lines, row("this run", [(seconds / 60).toFixed(1)]), `${passed} passed, ${failed} failed\n`].join("\n");
}
