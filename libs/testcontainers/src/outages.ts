/** A request that has ended. Times are milliseconds of one monotonic clock. */
export interface Visit {
  readonly sentAt: number;
  readonly endedAt: number;
  /** Undefined if it has succeeded. */
  readonly error: string | undefined;
}

/**
 * Finds the outages in a series of requests. An outage lasts from the last success before a failure to the first of a
 * run of successes that spans `recoveryMs`. So a site that fails every other request has one long outage. Pure.
 */
export class Outages {
  readonly #recoveryMs: number;
  #servedAt: number;
  #longestMs = 0;
  #outage: { readonly since: number; readonly error: string } | undefined;
  /** The successes since the last failure. */
  #run: { readonly first: Visit; readonly last: Visit } | undefined;

  constructor(startedAt: number, recoveryMs: number) {
    this.#servedAt = startedAt;
    this.#recoveryMs = recoveryMs;
  }

  /** The last failure of an outage that has not ended. */
  get error(): string | undefined {
    return this.#outage?.error;
  }

  /** Requests must be added in the order in which they were sent, or later successes would hide one that hangs. */
  add(visit: Visit): void {
    if (visit.error !== undefined) {
      this.#outage = { since: this.#outage?.since ?? this.#servedAt, error: visit.error };
      this.#run = undefined;
      return;
    }
    this.#longestMs = Math.max(this.#longestMs, visit.endedAt - this.#servedAt);
    this.#servedAt = Math.max(this.#servedAt, visit.endedAt);
    this.#run = { first: this.#run?.first ?? visit, last: visit };
    if (this.#outage === undefined || !this.isServedSince(-Infinity)) return;
    this.#longestMs = Math.max(this.#longestMs, this.#run.first.endedAt - this.#outage.since);
    this.#outage = undefined;
  }

  /** Whether the latest requests have all succeeded, for `recoveryMs` after `time`. */
  isServedSince(time: number): boolean {
    if (this.#run === undefined) return false;
    return this.#run.last.sentAt - Math.max(time, this.#run.first.sentAt) >= this.#recoveryMs;
  }

  /** Returns the longest outage, or the longest time between two successes if that is longer. */
  longestUntil(now: number): number {
    return Math.max(this.#longestMs, now - (this.#outage?.since ?? this.#servedAt));
  }
}
