import { writeSync } from "node:fs";
import { relative } from "node:path";
import type { Reporter, SerializedError, TestModule, Vitest } from "vitest/node";
import { type Result, shorten } from "./results.ts";

/** The pipe to the runner. */
const RESULTS_FD = 3;

/** Sends each file's {@link Result} to the runner as a line of JSON, as soon as the file ends. */
// oxlint-disable-next-line import/no-default-export -- vitest loads the default export
export default class ResultReporter implements Reporter {
  #vitest!: Vitest;

  onInit(vitest: Vitest): void {
    this.#vitest = vitest;
  }

  /** Includes the file's unhandled errors so far. Otherwise an interrupted run would record it as passed. */
  onTestModuleEnd(file: TestModule): void {
    const errors = this.#vitest.state.getUnhandledErrors() as SerializedError[];
    const own = errors.filter(({ VITEST_TEST_PATH: path }) => path === file.moduleId);
    send(file, own);
  }

  /** Sends the results of files with unhandled errors again. An error that names no file fails all of them. */
  onTestRunEnd(files: readonly TestModule[], errors: readonly SerializedError[]): void {
    const unfinished = files.filter((file) => !isFinished(file));
    for (const file of files) {
      const own = errors.filter(({ VITEST_TEST_PATH: path }) => {
        // The crash of a worker names no file, but leaves one unfinished.
        return path === undefined ? unfinished.length === 0 || unfinished.includes(file) : path === file.moduleId;
      });
      if (own.length > 0) send(file, own);
    }
  }
}

function isFinished(file: TestModule): boolean {
  return file.state() !== "pending" && file.state() !== "queued";
}

function describeErrors(name: string, errors: readonly SerializedError[] = []): string {
  return shorten(`${name}: ${errors.map(({ stack, message }) => stack ?? message).join("\n")}`);
}

/** Whether an error shows a wrong outcome, rather than a late one. `expect.poll` adds a cause at its deadline. */
function isViolation({ name, cause }: SerializedError): boolean {
  const isLate = (cause as SerializedError | undefined)?.message === "Matcher did not succeed in time.";
  return name === "Violation" || (name === "AssertionError" && !isLate);
}

function send(file: TestModule, unhandled: readonly SerializedError[]): void {
  const { children, project, moduleId } = file;
  const failed = [...children.allTests("failed")];
  const failures = failed.map((test) => describeErrors(test.fullName, test.result().errors));
  const errors = [...[file, ...children.allSuites()].flatMap((suite) => suite.errors()), ...unhandled];
  if (errors.length > 0) failures.push(describeErrors("outside of a test", errors));
  if (failures.length === 0 && !isFinished(file)) failures.push("did not finish");
  const skipped = [...children.allTests()].flatMap((test) => {
    const outcome = test.result();
    return outcome.state === "skipped" ? [`${test.fullName}: ${outcome.note ?? "no reason given"}`] : [];
  });
  const { collectDuration, duration } = file.diagnostic();
  const hasViolation = [...errors, ...failed.flatMap((test) => test.result().errors ?? [])].some(isViolation);
  const result: Result = {
    item: relative(project.config.root, moduleId),
    passed: [...children.allTests("passed")].length,
    failures,
    // A failed hook and a filter of names skip tests too.
    skipped: errors.length > 0 || project.globalConfig.testNamePattern !== undefined ? [] : skipped,
    ...(failures.length > 0 && !hasViolation && { isRepeatable: true }),
    seconds: (collectDuration + duration) / 1000,
  };
  writeSync(RESULTS_FD, `${JSON.stringify(result)}\n`);
}
