import { backoffDelay } from "@trireme/base";

/** Restart history of a child. */
export interface RestartState {
  /** Number of restarts since the child last stayed up for STABLE_MS. */
  readonly failures: number;
}

/** Restart backoff bounds: recover quickly from a single crash, but keep a crash loop cheap. */
const RESTART_BACKOFF = { baseMs: 100, maxMs: 5_000 };
/** The backoff resets after this uptime. */
const STABLE_MS = 10_000;

export const INITIAL_RESTART_STATE: RestartState = { failures: 0 };

/**
 * Whether the exit code means that the child must not be restarted. The exit code of an adopted child is unknown, so it
 * is restarted once and then exits with the same code.
 */
export function isFinal(code: number | null | undefined, finalCode: number | undefined): boolean {
  return finalCode !== undefined && code === finalCode;
}

/** Returns the delay before the next restart: 0 at first, then 100 ms doubling to 5 s. */
export function decideRestart(
  state: RestartState,
  uptimeMs: number,
): { readonly state: RestartState; readonly delayMs: number } {
  const failures = uptimeMs >= STABLE_MS ? 0 : state.failures;
  const delayMs = failures === 0 ? 0 : backoffDelay(RESTART_BACKOFF, failures - 1);
  return { state: { failures: failures + 1 }, delayMs };
}
