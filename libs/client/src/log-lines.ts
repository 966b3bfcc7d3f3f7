/** A log line with the runtime's timestamp. */
export interface LogLine {
  /** RFC 3339 with nanoseconds. */
  readonly time: string;
  readonly text: string;
}

/**
 * Splits a log stream into lines and deduplicates them across reconnects. After a disconnect, request the log again
 * from `resumeFromMs`. Lines that were already returned are skipped, even if several share a timestamp.
 */
export class LogLines {
  private rest: Buffer = Buffer.alloc(0);
  private last = "";
  /** Number of returned lines with the timestamp `last`. */
  private returned = 0;
  /** Number of lines with the timestamp `last` received on the current connection. */
  private seen = 0;
  /** Whether the current connection may still repeat lines. */
  private isRepeating = false;

  /** Adds received data and returns the new complete lines. */
  push(data: Buffer): LogLine[] {
    let bytes = this.rest.length === 0 ? data : Buffer.concat([this.rest, data]);
    const lines: LogLine[] = [];
    for (let at = bytes.indexOf(NEWLINE); at >= 0; at = bytes.indexOf(NEWLINE)) {
      this.take(bytes.toString("utf8", 0, at), lines);
      bytes = bytes.subarray(at + 1);
    }
    if (bytes.length > MAX_LINE_BYTES) {
      this.take(bytes.toString(), lines);
      // The remainder of the line gets the same timestamp.
      bytes = bytes.subarray(0, bytes.indexOf(" ") + 1);
    }
    this.rest = bytes;
    return lines;
  }

  /** Ends the log and returns the last line if it had no newline. */
  end(): LogLine[] {
    const lines: LogLine[] = [];
    if (this.rest.length > 0) this.take(this.rest.toString(), lines);
    this.rest = Buffer.alloc(0);
    return lines;
  }

  /**
   * Call after a disconnect, before pushing data from the new connection. Drops any partial line, which the server will
   * resend.
   */
  restart(): void {
    this.rest = Buffer.alloc(0);
    this.seen = 0;
    this.isRepeating = true;
  }

  /** Time from which to request the log again, in milliseconds since the epoch; undefined if no line was received. */
  resumeFromMs(): number | undefined {
    return this.last === "" ? undefined : Date.parse(`${this.last.slice(0, MILLISECONDS)}Z`);
  }

  private take(line: string, into: LogLine[]): void {
    const space = line.indexOf(" ");
    const time = padded(line.slice(0, space));
    const text = line.slice(space + 1);
    // Older lines are duplicates only during a replay: the runtime timestamps stdout and stderr independently.
    if (time < this.last && this.isRepeating) return;
    if (time === this.last) {
      this.seen += 1;
      if (this.seen <= this.returned) return;
      this.returned = this.seen;
    } else if (time > this.last) {
      this.last = time;
      this.returned = 1;
      this.seen = 1;
    }
    this.isRepeating = false;
    into.push({ time: `${time}Z`, text });
  }
}

/** Longer lines are split, to bound memory. */
const MAX_LINE_BYTES = 4 * 1024 * 1024;
const NEWLINE = 0x0a;
const SECONDS = "2026-01-01T00:00:00".length;
const MILLISECONDS = SECONDS + 4;
const NANOSECONDS = SECONDS + 10;

/** Returns a UTC timestamp padded to nine fractional digits, so that timestamps compare as strings. */
function padded(time: string): string {
  const whole = time.replace(/(Z|\+00:00)$/, "");
  const point = whole.length > SECONDS ? whole : `${whole}.`;
  return point.padEnd(NANOSECONDS, "0");
}
