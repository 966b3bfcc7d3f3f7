import { real } from "./real-time.ts";

/** Progress update intervals: on a terminal, where the line is redrawn, and for other outputs. */
const TERMINAL_MS = 250;
const ELSEWHERE_MS = 20_000;

/** Prints progress to stderr, which `tri test` does not parse. */
export class Progress {
  private readonly isTerminal = process.stderr.isTTY === true;
  private last = real.monotonic();

  print(text: string): void {
    const now = real.monotonic();
    if (now - this.last < (this.isTerminal ? TERMINAL_MS : ELSEWHERE_MS)) return;
    this.last = now;
    process.stderr.write(this.isTerminal ? `\r\u001B[K${text}` : `${text}\n`);
  }

  /** Clears the progress line. */
  end(): void {
    if (this.isTerminal) process.stderr.write("\r\u001B[K");
  }
}
