import { sleep } from "@trireme/base";
import { Violation } from "../guarantees/violation.ts";

/** Generous, since the machine may be busy. */
const TIMEOUT_MS = 40_000;

const POLL_MS = 25;

/** Polls `probe` until it returns something other than undefined or false, and returns that. Retries on errors. */
export async function until<T>(
  what: string,
  probe: () => Promise<T | undefined | false> | T | undefined | false,
  timeoutMs = TIMEOUT_MS,
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  let last: unknown;
  while (performance.now() < deadline) {
    try {
      const value = await probe();
      if (value !== undefined && value !== false) return value;
      last = undefined;
    } catch (error) {
      if (error instanceof Violation) throw error;
      last = error;
    }
    await sleep(POLL_MS);
  }
  const reason = last === undefined ? "" : `: ${(last as Error).message}`;
  throw new Violation(`L1: timed out after ${timeoutMs / 1000} s waiting for ${what}${reason}`);
}
