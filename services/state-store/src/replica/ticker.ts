/** A leader without peers and writes needs ticks only to expire requests. */
const IDLE_MS = 2000;

type Pace = "usual" | "idle";

/** The timer of Raft's ticks. */
export class Ticker {
  private readonly periodMs: number;
  private readonly tick: () => void;
  private pace: Pace | undefined;
  private timer: NodeJS.Timeout | undefined;

  constructor(periodMs: number, tick: () => void) {
    this.periodMs = periodMs;
    this.tick = tick;
  }

  /** Starts the ticks, or changes their period. Keeps their phase if the period is the same. */
  run(pace: Pace): void {
    if (pace === this.pace) return;
    this.stop();
    this.pace = pace;
    this.timer = setInterval(this.tick, pace === "idle" ? IDLE_MS : this.periodMs);
  }

  stop(): void {
    clearInterval(this.timer);
  }
}
