import { type Clock, afterIterations } from "./clock.ts";

/** The timeout is this multiple of the slowest recent round trip. */
const ROUND_TRIPS = 4;
/** Default maximum timeout, as a multiple of the minimum. */
const MAX_FACTOR = 8;
/** How long a slow round trip raises the timeout. */
const RECENT_MS = 30_000;

/**
 * The timeout of the pings to one peer. It grows while responses are slow, like TCP's retransmission timeout. With a fixed
 * timeout, clients would reconnect whenever they or their server are overloaded, and so prolong the overload.
 */
export class PingTimeout {
  private readonly clock: Clock;
  private readonly minMs: number;
  private readonly maxMs: number;
  private raisedMs = 0;
  private raisedUntil = 0;

  constructor(clock: Clock, minMs: number, maxMs = MAX_FACTOR * minMs) {
    this.clock = clock;
    this.minMs = minMs;
    this.maxMs = maxMs;
  }

  get ms(): number {
    return this.clock.monotonic() < this.raisedUntil ? this.raisedMs : this.minMs;
  }

  /** Returns whether `pong` resolves with true in time. A late response still raises the timeout. */
  wait(pong: Promise<boolean>): Promise<boolean> {
    const sentAt = this.clock.monotonic();
    return new Promise((resolve, reject) => {
      // If this process was stalled, the response may be waiting in the socket. It is read before an immediate runs.
      const cancel = afterIterations(this.clock, this.ms, () => setImmediate(resolve, false));
      const onPong = (isAnswered: boolean): void => {
        if (isAnswered) this.record(this.clock.monotonic() - sentAt);
        resolve(isAnswered);
      };
      void pong.then(onPong, reject).finally(cancel);
    });
  }

  private record(roundTripMs: number): void {
    const wantedMs = Math.min(ROUND_TRIPS * roundTripMs, this.maxMs);
    if (wantedMs < this.ms) return;
    this.raisedMs = wantedMs;
    this.raisedUntil = this.clock.monotonic() + RECENT_MS;
  }
}
