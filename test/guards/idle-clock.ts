import { ManualClock } from "@trireme/base";

const TICK_MS = 4;
/** Not a jump to the next timer, since the thread may be waiting for the disk or for a child process. */
const STEP_MS = 25;

/**
 * Virtual time for code with real sockets. It stands still while the thread has work, and passes about six times as fast
 * while the thread waits. So pauses are short, and a busy machine causes neither timeouts nor more periodic work.
 */
export class IdleClock extends ManualClock {
  private idleMs = 0;
  private readonly timer = setInterval(() => this.tick(), TICK_MS);

  /** Never lags the system's time, from which certificates and commands take theirs. */
  override now(): number {
    return Date.now() + this.monotonic();
  }

  stop(): void {
    clearInterval(this.timer);
  }

  private tick(): void {
    const { idle } = performance.eventLoopUtilization();
    if (idle - this.idleMs > TICK_MS / 2) this.advance(STEP_MS);
    this.idleMs = idle;
  }
}
