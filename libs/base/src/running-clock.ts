import { type Clock, untilNextPeriod } from "./clock.ts";

/** Interval of the timer that detects stalls. At most this much of a stall is counted. */
const TICK_MS = 1000;

/** Timers are this late on an idle machine too. */
const TOLERANCE_MS = 20;

/**
 * A clock whose monotonic time stops while this thread is stalled, which it detects by an overdue timer. For deadlines
 * that declare a peer dead: its messages may be waiting in a socket. Not for deadlines that a peer relies on.
 */
export class RunningClock implements Clock {
  private readonly clock: Clock;
  private stalledMs = 0;
  private overdueAt = Infinity;
  private cancelTick: (() => void) | undefined;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Starts to detect stalls. */
  start(): void {
    this.stop();
    const delayMs = untilNextPeriod(this.clock, TICK_MS);
    this.overdueAt = this.clock.monotonic() + delayMs + TOLERANCE_MS;
    this.cancelTick = this.clock.after(delayMs, () => this.start());
  }

  stop(): void {
    this.monotonic();
    this.overdueAt = Infinity;
    this.cancelTick?.();
  }

  now(): number {
    return this.clock.now();
  }

  monotonic(): number {
    const now = this.clock.monotonic();
    if (now > this.overdueAt) {
      this.stalledMs += now - this.overdueAt;
      this.overdueAt = now;
    }
    return now - this.stalledMs;
  }

  after(ms: number, callback: () => void): () => void {
    const deadline = this.monotonic() + ms;
    const check = (): void => {
      const leftMs = deadline - this.monotonic();
      // Timers have a resolution of 1 ms.
      if (leftMs < 1) callback();
      else cancel = this.clock.after(leftMs, check);
    };
    let cancel = this.clock.after(ms, check);
    return () => cancel();
  }
}
