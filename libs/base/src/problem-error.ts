import { type ErrorCode, TriremeError } from "./error.ts";

/** An error for people: its problems each have a cause and a fix. `outcome` describes the resulting state. */
export class ProblemError<Problem> extends TriremeError {
  readonly problems: readonly Problem[];
  readonly outcome: string | undefined;

  constructor(
    code: ErrorCode,
    problems: readonly Problem[],
    causes: readonly string[],
    { outcome, cause }: { outcome?: string; cause?: unknown } = {},
  ) {
    super(code, [...causes, outcome ?? []].flat().join("\n"), { cause });
    this.problems = problems;
    this.outcome = outcome;
  }
}
