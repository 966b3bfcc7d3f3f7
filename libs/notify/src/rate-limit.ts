const BURST = 10;
const INTERVAL_MS = 20_000;

/** A token bucket for messages: ten at once, then three per minute. */
export class RateLimit {
  /** When the bucket is full again. */
  private fullAt = 0;

  /** The earliest time of the next message. */
  get nextAt(): number {
    return this.fullAt - (BURST - 1) * INTERVAL_MS;
  }

  take(now: number): void {
    this.fullAt = Math.max(this.fullAt, now) + INTERVAL_MS;
  }
}
