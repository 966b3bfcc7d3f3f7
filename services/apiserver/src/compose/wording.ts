/** The errors and lines of a plan, in the terms of the caller's files. */
import { type ErrorCode, ProblemError, TriremeError, errorFrom } from "@trireme/base";
import { ComposeError, type Place, SENT_FOLDER, type Sent, sentVariables } from "@trireme/compose";

/** A reason to refuse a release. */
export interface Problem {
  /** The ID that `tri explain` takes, or the reason of a rejection. */
  readonly id: string;
  /** Default: BadRequest. A conflict is no Conflict, since Deploy uses that code for a superseded request. */
  readonly code?: ErrorCode;
  readonly message: string;
  readonly fix?: string | undefined;
  readonly place?: Place | undefined;
}

/** These keep a response below the 4 MB that clients accept. */
const MAX_LINES = 500;
const MAX_LINE_LENGTH = 2000;

/** The names of the variables whose values are concealed. A shorter value would match other words. */
const SECRET_NAME = /pass|pwd|secret|token|key|credential|auth|salt|dsn|ur[il]$/i;
const MIN_SECRET_LENGTH = 4;

const formatPlace = ({ file, line, column }: Place): string =>
  `${file.replace(`${SENT_FOLDER}/`, "")}:${line}:${column}`;

export const located = (place: Place | undefined, text: string): string =>
  place ? `${formatPlace(place)}: ${text}` : text;

export function refuse(problems: readonly Problem[]): void {
  if (problems.length > 0) throw new ProblemError("BadRequest", problems, []);
}

export function bounded(lines: readonly string[], format = shortened): string[] {
  const more = lines.length > MAX_LINES ? [`and ${lines.length - MAX_LINES} more`] : [];
  return [...lines.slice(0, MAX_LINES).map((line) => format(line)), ...more];
}

const shortened = (line: string): string => line.slice(0, MAX_LINE_LENGTH).toWellFormed();

/** Replaces the values of secret variables by their names, and the folder of the files by `./`. */
export class Wording {
  /** The spellings of secret values with their replacements, longest first. */
  private readonly secrets: (readonly [string, string])[];

  constructor(sent: Sent) {
    this.secrets = sentVariables(sent)
      .filter(([name, value]) => SECRET_NAME.test(name) && value.length >= MIN_SECRET_LENGTH)
      .flatMap(([name, value]) =>
        [value, JSON.stringify(value).slice(1, -1)].map((one) => [one, `\${${name}}`] as const),
      )
      .toSorted(([a], [b]) => b.length - a.length);
  }

  lines(all: readonly string[]): string[] {
    return bounded(all, (line) => this.text(line));
  }

  /** Returns an error with a line and a cause for each problem. It does not refer to `thrown`, which may be logged. */
  error(thrown: unknown): TriremeError {
    const problems = problemsIn(thrown);
    if (problems === undefined) {
      const { code, details, message } = errorFrom(thrown);
      const { retryAfterSeconds } = details;
      return new TriremeError(code, this.text(message), {
        details: { ...(retryAfterSeconds && { retryAfterSeconds }) },
      });
    }
    const lines = problems.map(({ fix, message, place }) => located(place, fix ? `${message}; ${fix}` : message));
    const causes = problems.slice(0, MAX_LINES).map(({ id, message, place }) => ({
      reason: id,
      message: this.text(message),
      field: place ? this.text(formatPlace(place)) : "compose",
    }));
    return new TriremeError(problems[0]!.code ?? "BadRequest", this.lines(lines).join("\n"), { details: { causes } });
  }

  private text(line: string): string {
    const concealed = this.secrets.reduce((text, [value, name]) => text.replaceAll(value, () => name), line);
    return shortened(concealed.replaceAll(`${SENT_FOLDER}/`, "./"));
  }
}

function problemsIn(thrown: unknown): readonly Problem[] | undefined {
  if (thrown instanceof ProblemError) return thrown.problems as Problem[];
  if (!(thrown instanceof ComposeError)) return undefined;
  const { fix, kind, message, place } = thrown;
  if (kind === "file") return [{ id: "file-not-found", message, place, fix: "add it to `files`, or correct the path" }];
  if (kind === "data") return [{ id: "data-at-risk", message, place, fix: `${fix}\n(options belong to \`tri up\`)` }];
  return [{ id: "compose-invalid", message, place, fix }];
}
