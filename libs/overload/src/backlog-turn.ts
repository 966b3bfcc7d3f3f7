import { type Clock, cpuTime, systemClock } from "@trireme/base";

/** An event loop iteration that uses at least this much CPU time indicates overload. */
const LONG_ITERATION_MS = 20;
const MAX_REST_MS = 250;

/**
 * Schedules the next batch of backlog work for the next event loop iteration, or after a delay if the current iteration
 * is slow. A request spans several iterations, so it needs a run of fast ones to complete quickly.
 */
export function nextBacklogTurn(run: () => void, clock: Clock = systemClock): void {
  const started = cpuTime(clock);
  setImmediate(() => {
    const tookMs = cpuTime(clock) - started;
    if (tookMs < LONG_ITERATION_MS) run();
    else clock.after(Math.min(2 * tookMs, MAX_REST_MS), () => void setImmediate(run));
  });
}
