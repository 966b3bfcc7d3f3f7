import { type ErrorCode, type ErrorReason, ProblemError } from "@trireme/base";

export type { Api, ResourceApi } from "@trireme/api";

/** Receives lines that may contain a tenant's text. A warning starts with `warning: `. */
export type Print = (line: string) => void;

/**
 * Runs `work`, which waits for the cluster. If the user interrupts it, the client calls `cancel` and shows its result.
 * Without a result, it shows `state`, which says what goes on.
 */
export type Interruptible = <T>(
  state: string,
  work: () => Promise<T>,
  cancel?: () => Promise<string | undefined>,
) => Promise<T>;

export const uninterrupted: Interruptible = (_, work) => work();

export interface Progress {
  step<T>(name: string, work: () => Promise<T>): Promise<T>;
  note: Print;
}

/** The keys are ids in the command line's catalogue of errors. */
const CODES = {
  "backup-failed": "InternalError",
  conflict: "Conflict",
  "copy-failed": "BadRequest",
  "invalid-request": "BadRequest",
  "no-backup": "NotFound",
  "not-found": "NotFound",
  "not-ready": "Timeout",
  "undo-refused": "Conflict",
  usage: "BadRequest",
} as const satisfies Record<string, ErrorCode>;

export interface Problem {
  readonly id: keyof typeof CODES;
  readonly message: string;
  readonly place?: string;
  readonly fix?: string;
}

export function problemsError(
  problems: readonly Problem[],
  options?: { outcome?: string; reason?: ErrorReason | undefined },
): Error {
  const causes = problems.map(({ message }) => message);
  return new ProblemError(CODES[problems[0]!.id], problems, causes, options);
}

export function problemError(
  id: Problem["id"],
  message: string,
  { reason, ...rest }: Pick<Problem, "place" | "fix"> & { readonly reason?: ErrorReason | undefined } = {},
): Error {
  return problemsError([{ id, message, ...rest }], { reason });
}
