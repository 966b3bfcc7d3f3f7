import { setFlagsFromString } from "node:v8";
import { measureMemory } from "node:vm";
import type { Clock } from "./clock.ts";

const CHECK_MS = 30_000;

/** CPU time of the thread per check below which it counts as idle: a tenth of a CPU. */
const IDLE_CPU_MS = CHECK_MS / 10;

/** Growth of the process since the last collection that makes another one worthwhile. */
const MIN_GROWTH_BYTES = 8 * 1024 * 1024;

/**
 * Collects garbage when this thread is idle and the process has grown. V8 collects only when a process allocates, so after a
 * burst of work an idle process would keep all memory that it no longer uses. The collection is incremental. Returns a
 * function that stops the checks.
 */
export function collectWhenIdle(clock: Clock): () => void {
  let baseline = 0;
  let cpuMs = threadCpuMs();
  let collected = false;
  const check = (): void => {
    const before = cpuMs;
    cpuMs = threadCpuMs();
    // Not the size of the heap: V8 keeps the pages of objects that it has freed until such a collection.
    const bytes = process.memoryUsage.rss();
    baseline = collected ? bytes : Math.min(baseline, bytes);
    const wasCollected = collected;
    collected = cpuMs - before < IDLE_CPU_MS && bytes - baseline > MIN_GROWTH_BYTES;
    // With this flag V8 starts two more collections after about ten seconds, which return free pages to the kernel. Under load
    // it would make collections more frequent. All threads share it, so a thread resets only what it has set.
    if (collected) setFlagsFromString("--optimize-for-size");
    else if (wasCollected) setFlagsFromString("--no-optimize-for-size");
    // Measuring memory triggers a garbage collection; it is the only way to request an incremental one.
    if (collected) void measureMemory({ mode: "summary", execution: "eager" });
    cancel = clock.after(CHECK_MS, check);
  };
  let cancel = clock.after(CHECK_MS, check);
  return () => cancel();
}

function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}
