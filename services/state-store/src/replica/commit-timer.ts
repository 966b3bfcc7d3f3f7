import type { Clock } from "@trireme/base";

/**
 * Delay before sending a message that only advances the commit index. Under load, the next append carries the index
 * instead, saving a message per follower. Only the watches of followers see the delay.
 */
const COMMIT_DELAY_MS = 2;

/** Schedules the broadcasts of the commit index. */
export class CommitTimer {
  private readonly clock: Clock;
  private readonly broadcast: () => void;
  private cancel: (() => void) | undefined;

  constructor(clock: Clock, broadcast: () => void) {
    this.clock = clock;
    this.broadcast = broadcast;
  }

  /** Schedules a broadcast unless one is pending. */
  start(): void {
    if (this.cancel !== undefined) return;
    this.cancel = this.clock.after(COMMIT_DELAY_MS, () => {
      this.cancel = undefined;
      this.broadcast();
    });
  }

  stop(): void {
    this.cancel?.();
  }
}
