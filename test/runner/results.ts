import { stripVTControlCharacters } from "node:util";

export interface SuiteResult {
  readonly suite: string;
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  readonly seconds: number;
  /** Failed tests with their messages, each at most {@link MAX_FAILURE_LENGTH} characters. */
  readonly failures: readonly string[];
}

const MAX_FAILURE_LENGTH = 1000;

/** The relevant fields of vitest's JSON report. */
export interface VitestReport {
  readonly numPassedTests: number;
  readonly numFailedTests: number;
  readonly numPendingTests: number;
  readonly numTodoTests: number;
  readonly numFailedTestSuites: number;
  readonly success: boolean;
  readonly testResults: readonly {
    readonly name: string;
    readonly status: string;
    /** The error if the file failed to load. */
    readonly message: string;
    readonly assertionResults: readonly {
      readonly status: string;
      readonly fullName: string;
      readonly failureMessages?: readonly string[] | null;
    }[];
  }[];
}

/** Tallies a vitest report. A run that fails without a failed test (load error, no tests) counts as one failure. */
export function countReport(suite: string, report: VitestReport | undefined, seconds: number): SuiteResult {
  if (report === undefined) return { suite, passed: 0, failed: 1, skipped: 0, seconds, failures: [] };
  const { numPassedTests: passed, numFailedTests, numPendingTests, numTodoTests } = report;
  const nothing = passed + numFailedTests === 0;
  const failures = report.testResults.flatMap(({ name, status, message, assertionResults }) => {
    const tests = assertionResults.filter((test) => test.status === "failed");
    if (tests.length === 0) return status === "failed" ? [shorten(`${name}: ${message}`)] : [];
    return tests.map((test) => shorten(`${test.fullName}: ${test.failureMessages?.join("\n") ?? ""}`));
  });
  const failed = Math.max(numFailedTests, failures.length, nothing || !report.success ? 1 : 0);
  return { suite, passed, failed, skipped: numPendingTests + numTodoTests, seconds, failures };
}

/** Matches stack frames from dependencies and Node.js internals. */
const FOREIGN_FRAME = /^\s*at .*(\/node_modules\/|\(node:|<anonymous>)/;

/** Shortens a failure for the summary. */
function shorten(text: string): string {
  const lines = stripVTControlCharacters(text)
    .split("\n")
    .filter((line) => line.trim() !== "" && !FOREIGN_FRAME.test(line));
  return lines.join("\n").slice(0, MAX_FAILURE_LENGTH);
}

/** Counts `ok NAME` and `not ok NAME` lines. A run that fails without a `not ok` line counts as one failure. */
export function countLines(suite: string, output: string, code: number, seconds: number): SuiteResult {
  const passed = output.match(/^ok /gm)?.length ?? 0;
  const failures = [...output.matchAll(/^not ok (.*(?:\n +# .*)*)/gm)].map(([, text]) => shorten(text!));
  const failed = failures.length === 0 && (code !== 0 || passed === 0) ? 1 : failures.length;
  return { suite, passed, failed, skipped: 0, seconds, failures };
}

/** Renders all failures, a per-suite table, and a final line with the totals: `N passed, N failed`. */
export function summary(results: readonly SuiteResult[]): string {
  const lines = results.map(({ suite, passed, failed, skipped, seconds }) => {
    const rest = skipped === 0 ? "" : `, ${skipped} skipped`;
    return `${suite.padEnd(12)} ${seconds.toFixed(1).padStart(6)} s   passed ${passed}, failed ${failed}${rest}`;
  });
  const sum = (of: (result: SuiteResult) => number): number => results.reduce((total, result) => total + of(result), 0);
  const failures = results.flatMap(({ suite, failures: all }) => all.map((one) => `FAILED ${suite}: ${one}\n\n`));
  return `${failures.join("")}${lines.join("\n")}\n${sum((it) => it.passed)} passed, ${sum((it) => it.failed)} failed\n`;
}
