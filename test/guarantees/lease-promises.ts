/** The expiry times that lease holders can rely on, by their own clock (T1). */
export class LeasePromises<K> {
  private readonly expiry = new Map<K, number>();
  private readonly maxClockRate: number;

  /** `maxClockRate`: the highest rate of a member's clock relative to the holder's. */
  constructor(maxClockRate: number) {
    this.maxClockRate = maxClockRate;
  }

  /** Records a granted or renewed lease. The TTL counts from the time at which the request was sent. */
  add(lease: K, sentAt: number, ttlSeconds: number): void {
    const expiry = sentAt + (ttlSeconds * 1000) / this.maxClockRate;
    this.expiry.set(lease, Math.max(this.expiry.get(lease) ?? 0, expiry));
  }

  /** Returns how many milliseconds too early the lease ended. Zero or negative means that T1 holds. */
  earlyMs(lease: K, endedAt: number): number {
    return (this.expiry.get(lease) ?? 0) - endedAt;
  }
}
