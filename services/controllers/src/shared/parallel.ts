import { type TriremeError, errorFrom } from "@trireme/base";

/** Maximum concurrent writes per reconciled object. Enough to hide commit latency without starving other objects. */
export const MAX_PARALLEL_WRITES = 32;

// Size of the first batch. If all writes are rejected (quota, invalid template), few requests are wasted.
const FIRST_BATCH = 4;

/**
 * Runs a task `count` times: a small batch first and, if it succeeds, the rest with at most {@link MAX_PARALLEL_WRITES}
 * at once. Starts no further task after a failure. Returns the failures.
 */
export async function slowStart(count: number, task: () => Promise<void>): Promise<readonly TriremeError[]> {
  const failures: TriremeError[] = [];
  let left = count;
  const worker = async (tasks: number): Promise<void> => {
    for (let done = 0; done < tasks && left > 0 && failures.length === 0; done++) {
      left -= 1;
      try {
        await task();
      } catch (thrown) {
        failures.push(errorFrom(thrown));
      }
    }
  };
  await Promise.all(Array.from({ length: Math.min(FIRST_BATCH, count) }, () => worker(1)));
  await Promise.all(Array.from({ length: Math.min(MAX_PARALLEL_WRITES, left) }, () => worker(count)));
  return failures;
}

/** Runs `task` for all items, at most {@link MAX_PARALLEL_WRITES} at once. Returns the failures. */
export async function inParallel<T>(items: readonly T[], task: (item: T) => Promise<void>): Promise<TriremeError[]> {
  const failures: TriremeError[] = [];
  const waiting = items.values();
  const worker = async (): Promise<void> => {
    for (const item of waiting) {
      try {
        await task(item);
      } catch (thrown) {
        failures.push(errorFrom(thrown));
      }
    }
  };
  await Promise.all(Array.from({ length: Math.min(MAX_PARALLEL_WRITES, items.length) }, worker));
  return failures;
}
