import { writeSync } from "node:fs";

/** Pause before the next attempt to write to a full pipe. */
const BUSY_MS = 10;

/**
 * Returns a function that writes log lines synchronously and never throws. A line that cannot be written, for example to
 * a full disk, is dropped. `describeLoss` returns the line that reports this once writing succeeds again.
 */
export function createLineWriter(
  describeLoss: (lines: number, code: string) => string,
  write: (bytes: Buffer) => number = (bytes) => writeSync(1, bytes),
): (line: string) => void {
  let dropped = 0;
  let cause = "";
  let isMidLine = false;
  const writeAll = (text: string): boolean => {
    let rest = Buffer.from(isMidLine ? `\n${text}` : text);
    while (rest.length > 0) {
      try {
        rest = rest.subarray(write(rest));
        isMidLine = rest.length > 0;
      } catch (thrown) {
        const { code = "" } = thrown as NodeJS.ErrnoException;
        if (code !== "EAGAIN") {
          cause = code;
          return false;
        }
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BUSY_MS);
      }
    }
    return true;
  };
  return (line) => {
    if (dropped > 0 && writeAll(describeLoss(dropped, cause))) dropped = 0;
    if (dropped > 0 || !writeAll(line)) dropped += 1;
  };
}
