import type { Clock } from "@trireme/base";

/** Maximum time that one request runs before yielding. Typical requests take far less. */
const SLICE_MS = 20;

/**
 * Maximum pause after a slice. Slices take this long only on a busy machine, where other requests need more time too: a
 * write takes several event loop iterations.
 */
const MAX_REST_MS = 200;

/** Splits work on a large object into time slices, and pauses for an equal time between them. */
export class TimeSlice {
  private readonly clock: Clock;
  private started: number;

  constructor(clock: Clock) {
    this.clock = clock;
    this.started = clock.monotonic();
  }

  /** Called after waiting for I/O, which does not count towards the slice. */
  restart(): void {
    this.started = this.clock.monotonic();
  }

  /** Called between the steps of a computation. Returns undefined until the slice is used up. */
  pause(): Promise<void> | undefined {
    const elapsed = this.clock.monotonic() - this.started;
    if (elapsed < SLICE_MS) return undefined;
    return new Promise((resolve) => {
      this.clock.after(Math.min(elapsed, MAX_REST_MS), () => {
        this.restart();
        resolve();
      });
    });
  }
}
