import { backoffDelay } from "@trireme/base";
import type { SupervisionPolicy } from "./types.ts";

/** A {@link SupervisionPolicy} with all defaults set. */
export interface Supervision {
  readonly maxRestarts: number;
  readonly windowMs: number;
  readonly backoffMs: number;
}

/** Maximum delay before a restart. */
const MAX_BACKOFF_MS = 30_000;

/** Fills in defaults for the unset fields of a {@link SupervisionPolicy}. */
export function supervisionOf(policy: SupervisionPolicy = {}): Supervision {
  return {
    maxRestarts: policy.maxRestarts ?? 10,
    windowMs: policy.windowMs ?? 60_000,
    backoffMs: policy.backoffMs ?? 100,
  };
}

/** How the supervisor handles one failure. */
export interface SupervisionOutcome {
  readonly directive: "restart" | "escalate";
  /** Timestamps of the restarts within the window, to be passed to the next decision. */
  readonly restarts: readonly number[];
  /** Delay before the restart. */
  readonly delayMs: number;
}

/** Whether `error` is a failed assertion. Continuing from a fresh state would hide the bug and might do damage. */
export function isBug(error: unknown): boolean {
  return error instanceof Error && error.name === "AssertionError";
}

/** Decides how to handle a failure, given the times of earlier restarts. */
export function decideSupervision(
  supervision: Supervision,
  error: unknown,
  earlier: readonly number[],
  now: number,
): SupervisionOutcome {
  const recent = earlier.filter((at) => now - at < supervision.windowMs);
  if (isBug(error) || recent.length >= supervision.maxRestarts)
    return { directive: "escalate", restarts: recent, delayMs: 0 };
  const delayMs = backoffDelay({ baseMs: supervision.backoffMs, maxMs: MAX_BACKOFF_MS }, recent.length);
  return { directive: "restart", restarts: [...recent, now], delayMs };
}
