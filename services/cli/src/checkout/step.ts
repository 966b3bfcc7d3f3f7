import { type RunOptions, tryProgram } from "@trireme/system";
import type { ErrorId } from "../shared/errors/catalogue.ts";
import { cliError } from "../shared/errors/problem.ts";
import type { Progress } from "../shared/progress.ts";

/** The known causes of a failed step, each with the line of output that shows it. */
const CAUSES: readonly (readonly [ErrorId, RegExp])[] = [
  ["disk-full", /no space left on device|enough free space/i],
  ["packages-interrupted", /dpkg was interrupted|--fix-broken|needs to be reinstalled/],
  ["packages-locked", /Could not get lock/],
  ["permission-denied", /EACCES|: permission denied$/i],
  ["packages-conflict", /remove is disabled/],
  ["download-failed", /Failed to fetch/],
];

/** For these causes, one line does not suffice. */
const WITH_OUTPUT: ReadonlySet<ErrorId> = new Set(["packages-conflict", "download-failed", "setup-failed"]);

/** Prints the warnings in the output of a program, and returns its other lines. */
export function noteWarnings(output: string, progress: Progress): string[] {
  const lines = output.trim().split("\n");
  const warnings = lines.filter((line) => line.startsWith("warning: "));
  for (const line of warnings) progress.note(line);
  return lines.filter((line) => !warnings.includes(line));
}

/** Runs a program that installs or builds something. Throws an error that is classified by its output. */
export function runStep(
  name: string,
  command: readonly string[],
  progress: Progress,
  options: RunOptions,
): Promise<void> {
  return progress.step(name, async () => {
    const { code, stdout, stderr } = await tryProgram(command, options);
    if (code === 0) return void noteWarnings(stderr, progress);
    const lines = `${stdout}${stderr}`.trim().split("\n");
    const [id, pattern] = CAUSES.find(([, one]) => lines.some((line) => one.test(line))) ?? ["setup-failed"];
    if (WITH_OUTPUT.has(id)) for (const line of lines) progress.note(line);
    const cause = lines.find((line) => pattern?.test(line)) ?? `exit code ${code}; the output is above`;
    throw cliError(id, cause.replace(/^E: /, "").trim(), { place: name });
  });
}
