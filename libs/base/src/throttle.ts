/** A token bucket that delays instead of rejecting: `burst` actions run at once, and further ones every `periodMs`. */
export class Throttle {
  private readonly periodMs: number;
  private readonly burstMs: number;
  /** The time at which the bucket is full again. */
  private fullAt = -Infinity;

  constructor(periodMs: number, burst: number) {
    this.periodMs = periodMs;
    this.burstMs = periodMs * burst;
  }

  /** Takes a token at the monotonic time `nowMs`, and returns the milliseconds until the action may run. */
  reserve(nowMs: number): number {
    // Callers wait for one action at a time. One that ends its wait early must not accumulate a debt.
    this.fullAt = Math.min(Math.max(this.fullAt, nowMs), nowMs + this.burstMs) + this.periodMs;
    return Math.max(0, this.fullAt - this.burstMs - nowMs);
  }
}
