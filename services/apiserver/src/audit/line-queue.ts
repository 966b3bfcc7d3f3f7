import { type Clock, Semaphore, errorFrom } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import { type Charged, ShareTree } from "./shares.ts";

/** Delay after a failed delivery, as on a full disk. */
const RETRY_MS = 5000;

/** Memory for lines that are not delivered yet: about 5,000 events. */
const MAX_QUEUED_BYTES = 4 * 1024 * 1024;

/** An event as JSON. */
export interface Line extends Charged {
  readonly text: string;
  /** Milliseconds since the epoch. */
  readonly time: number;
}

interface LineQueueOptions {
  /** Delivers lines, and calls {@link LineQueue.acknowledge} for each batch. The others are retried if it throws. */
  readonly deliver: (lines: readonly Line[]) => Promise<void>;
  /** The interval of deliveries. A killed process loses the lines of the last one. */
  readonly flushMs: number;
  readonly onDropped: (line: Line) => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The lines on their way to one destination. Adding never blocks: a full queue drops lines of its largest share. */
export class LineQueue {
  /** The error of the last delivery. */
  failure: string | undefined;
  private readonly options: LineQueueOptions;
  private readonly lines = new ShareTree<Line>();
  private readonly delivering = new Semaphore(1);
  private cancelFlush: (() => void) | undefined;
  private isClosed = false;

  constructor(options: LineQueueOptions) {
    this.options = options;
  }

  add(line: Line): void {
    this.lines.add(line);
    while (this.lines.bytes > MAX_QUEUED_BYTES) {
      const victim = this.lines.victim();
      this.lines.delete(victim);
      this.options.onDropped(victim);
    }
    this.schedule();
  }

  acknowledge(lines: readonly Line[]): void {
    for (const line of lines) this.lines.delete(line);
  }

  /** Delivers the queued lines. Never rejects. */
  flush(): Promise<void> {
    const { deliver, log } = this.options;
    return this.delivering.run(async () => {
      try {
        await deliver([...this.lines.items]);
        if (this.failure !== undefined) log.info("resumed delivering audit events");
        this.failure = undefined;
      } catch (err) {
        if (this.failure === undefined) log.error("failed to deliver audit events, retrying", { err });
        this.failure = errorFrom(err).message;
      }
    });
  }

  close(): Promise<void> {
    this.isClosed = true;
    this.cancelFlush?.();
    return this.flush();
  }

  private schedule(): void {
    if (this.isClosed || this.lines.bytes === 0) return;
    const { clock, flushMs } = this.options;
    this.cancelFlush ??= clock.after(this.failure === undefined ? flushMs : RETRY_MS, () => void this.flushAndRepeat());
  }

  private async flushAndRepeat(): Promise<void> {
    await this.flush();
    this.cancelFlush = undefined;
    this.schedule();
  }
}
