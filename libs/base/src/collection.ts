/** Garbage collections that V8 does not start by itself. Blocking ones require the flag `--expose-gc`. */
import { getHeapStatistics } from "node:v8";
import { measureMemory } from "node:vm";
import { type Clock, cpuTime, systemClock } from "./clock.ts";

const CHECK_MS = 30_000;
/** The first collection is early, since most garbage of a quiet process is that of its start. */
const FIRST_CHECK_MS = 8000;
const FIRST_RETRY_MS = 3000;

/** The thread is considered idle if it uses less than this share of a CPU between checks. */
const IDLE_CPU_SHARE = 0.1;

/** Work may have just begun, so the whole process must also stay below {@link QUIET_CPU_MS} for this long. */
const QUIET_MS = 1000;
const QUIET_CPU_MS = 200;

/** Minimum growth of the thread's memory since the last garbage collection before another is triggered. */
const MIN_GROWTH_BYTES = 8 * 1024 * 1024;

/** The longest time between two collections of an idle thread. Histories and caches expire minutes after a burst. */
const MAX_INTERVAL_MS = 240_000;

/** Compaction blocks the thread for about 10 ms per MiB, so a larger heap is only collected incrementally. */
const MAX_COMPACTED_BYTES = 48 * 1024 * 1024;

/**
 * Collects garbage when this thread is idle, after growth and otherwise every few minutes. V8 collects only on
 * allocation, so a process that goes idle after a burst of work would retain its unused memory. With `mayBlock`, it also
 * compacts a heap that has grown, and returns free pages to the kernel. Returns a function that stops the checks.
 */
export function collectWhenIdle(clock: Clock, { mayBlock = true } = {}): () => void {
  let baseline = 0;
  let cpuMs = cpuTime(systemClock);
  let collected = false;
  let collectedAt = clock.monotonic();
  let periodMs = FIRST_CHECK_MS;
  const check = (): void => {
    const before = cpuMs;
    cpuMs = cpuTime(systemClock);
    const heap = getHeapStatistics();
    const bytes = heap.total_physical_size + heap.external_memory;
    baseline = collected ? bytes : Math.min(baseline, bytes);
    const hasGrown = bytes - baseline > MIN_GROWTH_BYTES;
    const isIdle = cpuMs - before < periodMs * IDLE_CPU_SHARE;
    const isDue = isIdle && (hasGrown || clock.monotonic() - collectedAt >= MAX_INTERVAL_MS - QUIET_MS);
    const usage = process.cpuUsage();
    cancel = clock.after(QUIET_MS, () => {
      const { user, system } = process.cpuUsage(usage);
      collected = isDue && (user + system) / 1000 < QUIET_CPU_MS;
      if (collected) {
        periodMs = CHECK_MS;
        collectedAt = clock.monotonic();
        void collect(mayBlock && hasGrown);
      } else if (periodMs === FIRST_CHECK_MS) {
        periodMs = FIRST_RETRY_MS;
      }
      cancel = clock.after(periodMs - QUIET_MS, check);
    });
  };
  let cancel = clock.after(periodMs, check);
  return () => cancel();
}

async function collect(mayBlock: boolean): Promise<void> {
  // Measuring memory triggers a garbage collection; it is the only way to request an incremental one.
  await measureMemory({ mode: "summary", execution: "eager" });
  if (mayBlock && getHeapStatistics().used_heap_size <= MAX_COMPACTED_BYTES)
    globalThis.gc?.({ type: "major", flavor: "last-resort" });
}

/** A payload is copied about ten times on its way through a process. */
const YOUNG_PAYLOAD_BYTES = 2 * 1024 * 1024;

let payloadBytes = 0;

/**
 * Reports a payload that this thread has handled, and collects the young generation after every 2 MiB. Buffers lie
 * outside of V8's heap and do not fill that generation, so each 10 MB of them would otherwise cause a full collection.
 */
export function collectAfter(bytes: number): void {
  payloadBytes += bytes;
  if (payloadBytes < YOUNG_PAYLOAD_BYTES) return;
  payloadBytes = 0;
  globalThis.gc?.({ type: "minor" });
}
