import type { Clock } from "@trireme/base";

/**
 * Stops a removed member after a grace period. In a two-member cluster, the remaining voter may not have the commit
 * index of the removal yet, and would wait forever for the vote of the removed member (B24).
 */
export class Removal {
  private readonly clock: Clock;
  private readonly graceMs: number;
  private readonly onStop: () => void;
  private cancelTimer: (() => void) | undefined;
  private done = false;

  /** `onStop` is called once. */
  constructor(clock: Clock, graceMs: number, onStop: () => void) {
    this.clock = clock;
    this.graceMs = graceMs;
    this.onStop = onStop;
  }

  stopLater(): void {
    this.cancelTimer ??= this.clock.after(this.graceMs, () => this.stopNow());
  }

  stopNow(): void {
    if (this.done) return;
    this.cancel();
    this.onStop();
  }

  cancel(): void {
    this.done = true;
    this.cancelTimer?.();
  }
}
