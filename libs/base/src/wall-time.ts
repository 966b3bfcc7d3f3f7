/** Rules for times that a wrong wall clock may have produced. */
import { type Clock, untilNextPeriod } from "./clock.ts";

/** How far the clocks of two machines may differ. */
const MAX_SKEW_MS = 5 * 60_000;
/** A smaller step delays a deadline by at most this long. */
const MIN_STEP_MS = 60_000;
const STEP_CHECK_MS = 5000;

/**
 * Returns the time, in milliseconds since the epoch, before which a timestamp is certainly `periodMs` old. Code that
 * deletes by age uses it instead of `now - periodMs`. `RetentionClock` of libs/system provides it.
 */
export type Cutoff = (periodMs: number) => number;

/** Returns the milliseconds after which to check again whether `since` is `periodMs` old, or 0 if it is. */
export function msUntilExpired(since: number, periodMs: number, cutoff: Cutoff): number {
  return Math.max(0, Math.min(since - cutoff(periodMs), periodMs));
}

/** Whether a stored time is so far after `now` that one of them is wrong. No schedule or backoff may count from it. */
export function isFuture(time: number, now: number): boolean {
  return time > now + MAX_SKEW_MS;
}

/** Calls `listener` once, with the size in milliseconds, when the wall clock has been set by a minute or more. */
export function onClockStep(clock: Clock, listener: (stepMs: number) => void): void {
  const offset = (): number => clock.now() - clock.monotonic();
  const before = offset();
  clock.after(untilNextPeriod(clock, STEP_CHECK_MS), () => {
    const stepMs = Math.round(offset() - before);
    if (Math.abs(stepMs) >= MIN_STEP_MS) listener(stepMs);
    else onClockStep(clock, listener);
  });
}
