import { isFuture } from "@trireme/base";

/** Problems that begin soon after a server's start get a grace period. Absent nodes count as lost 40 s after it. */
const RESTART = { failsWithinMs: 60_000, graceMs: 150_000 };

/**
 * Measures how long conditions have held, over successive decisions, and collects the next deadline. A timer is reset
 * by a decision that does not read it.
 */
export class Timers {
  readonly started = new Map<string, number>();
  /** The earliest time at which a result changes. */
  wakeAt = Infinity;
  private readonly before: ReadonlyMap<string, number>;
  private readonly now: number;

  constructor(before: ReadonlyMap<string, number>, now: number) {
    this.before = before;
    this.now = now;
  }

  /** Returns since when the condition `key` has held. */
  since(key: string): number {
    const at = Math.min(this.before.get(key) ?? Infinity, this.now);
    this.started.set(key, at);
    return at;
  }

  /** Parses a stored time. One in the future counts from when it was first read. */
  timeOf(text = ""): number {
    const time = Date.parse(text);
    return isFuture(time, this.now) ? this.since(`time ${text}`) : time;
  }

  hasLasted(key: string, ms: number): boolean {
    return this.hasPassed(this.since(key) + ms);
  }

  /** Whether the time `at` has passed. NaN counts as passed. */
  hasPassed(at: number): boolean {
    if (at > this.now) this.wakeAt = Math.min(this.wakeAt, at);
    return !(at > this.now);
  }

  /** Whether the condition `key` may be part of a restart of the cluster. */
  isRestarting(key: string, restartedAt = -Infinity): boolean {
    return this.since(key) < restartedAt + RESTART.failsWithinMs && !this.hasPassed(restartedAt + RESTART.graceMs);
  }
}
