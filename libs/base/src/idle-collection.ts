import { setFlagsFromString } from "node:v8";
import { measureMemory } from "node:vm";
import { type Clock, cpuTime, systemClock } from "./clock.ts";

const CHECK_MS = 30_000;

/** The thread is considered idle if it uses less CPU time than this between checks (10% of a CPU). */
const IDLE_CPU_MS = CHECK_MS / 10;

/** Minimum RSS growth since the last garbage collection before another is triggered. */
const MIN_GROWTH_BYTES = 8 * 1024 * 1024;

/**
 * Triggers an incremental garbage collection when this thread is idle and RSS has grown. V8 collects only on
 * allocation, so a process that goes idle after a burst of work would otherwise retain its unused memory. Returns a
 * function that stops the checks.
 */
export function collectWhenIdle(clock: Clock): () => void {
  let baseline = 0;
  let cpuMs = cpuTime(systemClock);
  let collected = false;
  const check = (): void => {
    const before = cpuMs;
    cpuMs = cpuTime(systemClock);
    // Use RSS rather than heap size: V8 retains the pages of freed objects until an idle collection runs.
    const bytes = process.memoryUsage.rss();
    baseline = collected ? bytes : Math.min(baseline, bytes);
    const wasCollected = collected;
    collected = cpuMs - before < IDLE_CPU_MS && bytes - baseline > MIN_GROWTH_BYTES;
    // This flag makes V8 run two more collections after about ten seconds, which return free pages to the kernel. Under
    // load it would make collections more frequent. The flag is process-wide, so a thread clears it only if that thread
    // set it.
    if (collected) setFlagsFromString("--optimize-for-size");
    else if (wasCollected) setFlagsFromString("--no-optimize-for-size");
    // Measuring memory triggers a garbage collection; it is the only way to request an incremental one.
    if (collected) void measureMemory({ mode: "summary", execution: "eager" });
    cancel = clock.after(CHECK_MS, check);
  };
  let cancel = clock.after(CHECK_MS, check);
  return () => cancel();
}
