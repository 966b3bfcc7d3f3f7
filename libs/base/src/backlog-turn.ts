import { type Clock, systemClock } from "./clock.ts";

/** An event loop iteration of this length indicates overload. */
const LONG_ITERATION_MS = 20;
const MAX_REST_MS = 250;

/**
 * Runs the next portion of a backlog in the next event loop iteration, or after a rest if this one is long. A request
 * takes several iterations, so it only completes quickly if short ones follow each other.
 */
export function nextBacklogTurn(run: () => void, clock: Clock = systemClock): void {
  const started = clock.monotonic();
  setImmediate(() => {
    const tookMs = clock.monotonic() - started;
    if (tookMs < LONG_ITERATION_MS) run();
    else clock.after(Math.min(2 * tookMs, MAX_REST_MS), () => void setImmediate(run));
  });
}
