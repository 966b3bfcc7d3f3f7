import type { Usage } from "@trireme/bus";
import type { UsageGrid } from "@trireme/history";

/** The usage of one pod or node at one resolution. A step is stored at its number modulo the length, NaN if unmeasured. */
export interface UsageRing {
  readonly stepMs: number;
  /** The mean of each step. */
  readonly cpuMillis: Float32Array;
  /** The maximum of each step, since a limit applies to the peak. */
  readonly memoryBytes: Float32Array;
  /** Number of the newest step since the epoch. */
  newest: number;
  /** Number of samples in the newest step. */
  samples: number;
}

export function createRing({ stepMs, steps }: Omit<UsageGrid, "start">): UsageRing {
  const values = (): Float32Array => new Float32Array(steps).fill(Number.NaN);
  return { stepMs, cpuMillis: values(), memoryBytes: values(), newest: 0, samples: 0 };
}

export function addToRing(ring: UsageRing, atMs: number, usage: Usage): void {
  const { cpuMillis, memoryBytes } = ring;
  const { length } = cpuMillis;
  const step = Math.floor(atMs / ring.stepMs);
  if (step !== ring.newest) {
    // Clears the steps without samples. If the clock was set back, these are the steps that now lie in the future.
    const [from, to] = [Math.min(step, ring.newest), Math.max(step, ring.newest)];
    for (let n = Math.max(from, to - length) + 1; n <= to; n++) cpuMillis[n % length] = memoryBytes[n % length] = NaN;
    ring.newest = step;
    ring.samples = 0;
  }
  const at = step % length;
  const [mean, peak] = ring.samples === 0 ? [0, 0] : [cpuMillis[at]!, memoryBytes[at]!];
  ring.samples += 1;
  cpuMillis[at] = mean + (usage.cpuMillis - mean) / ring.samples;
  memoryBytes[at] = Math.max(peak, usage.memoryBytes);
}

/** Returns the rounded values of a ring at the times of a grid with the same step. */
export function readRing(ring: UsageRing, values: Float32Array, { start, steps }: UsageGrid): (number | null)[] {
  return Array.from({ length: steps }, (_, index) => {
    const step = start / ring.stepMs + index;
    const value = step > ring.newest || step <= ring.newest - values.length ? NaN : values[step % values.length]!;
    return Number.isNaN(value) ? null : Math.round(value);
  });
}
