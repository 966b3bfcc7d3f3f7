import { type Clock, Throttle } from "@trireme/base";

/**
 * Delay before sending a message that only advances the commit index. Under load, the next append carries the index
 * instead, saving a message per follower. Only the watches of followers see the delay.
 */
const COMMIT_DELAY_MS = 2;

/**
 * Limits the messages that no request waits for: commit indexes, and the watch events of a session without requests.
 * Each wakes several processes, so under sustained writes they are batched. A short chain of writes is not delayed.
 */
export const createUpdateThrottle = (): Throttle => new Throttle(40, 32);

/** Schedules the broadcasts of the commit index. */
export class CommitTimer {
  private readonly clock: Clock;
  private readonly broadcast: () => void;
  private readonly throttle = createUpdateThrottle();
  private cancel: (() => void) | undefined;

  constructor(clock: Clock, broadcast: () => void) {
    this.clock = clock;
    this.broadcast = broadcast;
  }

  /** Schedules a broadcast unless one is pending. */
  start(): void {
    if (this.cancel !== undefined) return;
    const delayMs = Math.max(COMMIT_DELAY_MS, this.throttle.reserve(this.clock.monotonic()));
    this.cancel = this.clock.after(delayMs, () => {
      this.cancel = undefined;
      this.broadcast();
    });
  }

  stop(): void {
    this.cancel?.();
  }
}
