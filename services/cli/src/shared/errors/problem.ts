import { ProblemError } from "@trireme/base";
import { CATALOGUE, type ErrorId } from "./catalogue.ts";

/** A token in a file. Lines and columns start at 1. */
export interface SourcePlace {
  readonly file: string;
  readonly line: number;
  readonly column: number;
  /** Length of the token. Defaults to the word at the column. */
  readonly length?: number | undefined;
  /** Content of the file. Defaults to its content at the time of the report. */
  readonly text?: string | undefined;
}

/** The location of a problem: a token in a file, or a path, port, server or object. */
export type Place = SourcePlace | string;

/** One reason why a command failed. */
export interface Problem {
  readonly id: ErrorId;
  /** The cause. */
  readonly message: string;
  /** Defaults to the command. */
  readonly place?: Place | undefined;
  /** Defaults to the fix in the catalogue. */
  readonly fix?: string | undefined;
}

/** An error with one or more problems. `outcome` describes the resulting state, such as "nothing was applied". */
export class CliError extends ProblemError<Problem> {
  constructor(problems: readonly Problem[], options: { outcome?: string; cause?: unknown } = {}) {
    const lines = problems.map(({ place, message }) =>
      typeof place === "object" ? `${formatPlace(place)}: ${message}` : message,
    );
    super(CATALOGUE[problems[0]?.id ?? "unexpected"].code, problems, lines, options);
  }
}

/** Whether `thrown` is a {@link CliError}, or its equivalent from @trireme/operations. */
export const hasProblems = (thrown: unknown): thrown is CliError => thrown instanceof ProblemError;

/** Returns an error with one problem. */
export function cliError(
  id: ErrorId,
  message: string,
  { cause, ...rest }: Pick<Problem, "place" | "fix"> & { readonly cause?: unknown } = {},
): CliError {
  return new CliError([{ id, message, ...rest }], { cause });
}

export function formatPlace(place: Place): string {
  return typeof place === "string" ? place : `${place.file}:${place.line}:${place.column}`;
}
