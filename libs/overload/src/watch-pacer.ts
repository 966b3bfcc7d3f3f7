/** Time that each write to a watch is charged. All watches together then make at most 800 writes per second. */
const WRITE_MS = 1.25;

/** Shorter pauses are skipped, so a few watches are not delayed. */
const MIN_PAUSE_MS = 5;

/** Limits the delay of an event. Beyond 200 busy watches, the rate of writes grows again. */
const MAX_PAUSE_MS = 250;

/**
 * Makes busy watches send their events in batches. A write costs a TLS record, a system call and a wake-up of the
 * client, whether it has one event or fifty. A watch is busy if events arrive faster than they are written.
 */
export class WatchPacer {
  /** The time up to which earlier writes have been charged. */
  private busyUntil = 0;

  /** Records a write of `events` at the monotonic time `nowMs`. Returns how long its watch waits before the next one. */
  wrote(events: number, nowMs: number): number {
    if (events === 1) return 0;
    const pauseMs = Math.min(Math.max(0, this.busyUntil - nowMs) + WRITE_MS, MAX_PAUSE_MS);
    this.busyUntil = nowMs + pauseMs;
    return pauseMs < MIN_PAUSE_MS ? 0 : pauseMs;
  }
}
