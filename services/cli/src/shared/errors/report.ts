import { readFileSync, statSync } from "node:fs";
import { painter, printable } from "../colour.ts";
import { progressMode } from "../progress.ts";
import { CATALOGUE } from "./catalogue.ts";
import { problemsOf } from "./classify.ts";
import { EXIT, type ExitCode } from "./exit-codes.ts";
import { type Problem, hasProblems } from "./problem.ts";
import { renderJson, renderProblem } from "./render.ts";

/** Maximum number of problems printed as text. */
const MAX_SHOWN = 20;

/** Prints the failure of `command` on stderr and returns the exit code. */
export function reportFailure(thrown: unknown, command: string): ExitCode {
  const problems = problemsOf(thrown, command);
  const outcome = hasProblems(thrown) ? thrown.outcome : undefined;
  if (progressMode() === "json") {
    process.stderr.write(problems.map((problem) => renderJson(problem, outcome)).join(""));
  } else {
    const paint = painter(process.stderr);
    const blocks = problems.slice(0, MAX_SHOWN).map((problem) => renderProblem(withSource(problem), paint));
    if (problems.length > MAX_SHOWN) blocks.push(`and ${problems.length - MAX_SHOWN} more\n`);
    if (outcome !== undefined) blocks.push(`${printable(outcome)}\n`);
    if (process.env.TRIREME_DEBUG !== undefined && thrown instanceof Error) {
      for (const error of [thrown, thrown.cause]) if (error instanceof Error) blocks.push(`${error.stack}\n`);
    }
    process.stderr.write(blocks.join("\n"));
  }
  return CATALOGUE[problems[0]?.id ?? "unexpected"].exit ?? EXIT.failed;
}

function withSource(problem: Problem): Problem {
  const { place } = problem;
  if (typeof place !== "object" || place.text !== undefined) return problem;
  // Read the source only from regular files: a pipe cannot be read twice.
  if (statSync(place.file, { throwIfNoEntry: false })?.isFile() !== true) return problem;
  return { ...problem, place: { ...place, text: readFileSync(place.file, "utf8") } };
}
