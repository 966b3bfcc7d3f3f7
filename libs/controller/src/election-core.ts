/** The fields of an election's Lease that decide whether it can be acquired. */
export interface ObservedLease {
  readonly holder: string;
  /** Changes with each renewal. Compared for equality only, never with a clock. */
  readonly renewal: string;
  readonly leaseDurationMs: number;
}

/** Leader election timing, as in client-go. A failed renewal is retried at once. */
export interface ElectionTiming {
  /** Other candidates may acquire the Lease after observing no renewal for this long. */
  readonly leaseMs: number;
  readonly renewMs: number;
  /** A leader that has not renewed for this long stops leading. Shorter than `leaseMs`. */
  readonly renewDeadlineMs: number;
}

/** A leader tolerates an outage of at least 4 s, and is replaced 5 to 7 s after it fails, unless it was slow. */
export const ELECTION_TIMING: ElectionTiming = { leaseMs: 7000, renewMs: 2000, renewDeadlineMs: 6000 };

/** Maximum extension of a Lease. It bounds the failover from a leader that fails while it is slow. */
const MAX_EXTENSION_MS = 23_000;

/** The extension is this multiple of the latency of a renewal. */
const LATENCIES = 4;

/**
 * Returns how much longer than usual the next renewal keeps the Lease, in milliseconds. It grows with the latency of
 * renewals, so that a busy leader is not replaced, and halves with each fast one. Whole seconds, as a Lease stores them.
 */
export function leaseExtensionMs(previousMs: number, latencyMs: number): number {
  const wantedMs = Math.min(Math.max(LATENCIES * latencyMs, previousMs / 2), MAX_EXTENSION_MS);
  return 1000 * Math.floor(wantedMs / 1000);
}

/** The next action of a candidate. */
export type ElectionStep = "acquire" | "wait";

/**
 * Decides whether a candidate may acquire a Lease. Uses monotonic time: a Lease expires when this observer has seen it
 * unchanged for its duration. Its timestamps are ignored, since clocks differ between servers.
 */
export class ElectionObserver {
  private seen: ObservedLease | undefined;
  private seenAt = 0;
  private readonly identity: string;

  constructor(identity: string) {
    this.identity = identity;
  }

  /** Returns the next step after reading the Lease, which is undefined if it does not exist. */
  observe(lease: ObservedLease | undefined, now: number): ElectionStep {
    if (lease === undefined || lease.holder === "" || lease.holder === this.identity) {
      // The Lease is free, or we held it before a restart and must reacquire it to get a fencing token.
      return "acquire";
    }
    const changed = this.seen === undefined || this.seen.holder !== lease.holder || this.seen.renewal !== lease.renewal;
    if (changed) {
      this.seen = lease;
      this.seenAt = now;
      return "wait";
    }
    return now - this.seenAt >= lease.leaseDurationMs ? "acquire" : "wait";
  }

  /** Time until the Lease expires unless it is renewed. */
  expiresInMs(now: number): number {
    return this.seen === undefined ? Infinity : Math.max(0, this.seenAt + this.seen.leaseDurationMs - now);
  }
}
