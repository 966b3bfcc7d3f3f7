import type { Counters } from "./cgroup-files.ts";

/** CPU usage is averaged over at most this many intervals. */
const INTERVALS = 3;

interface Reading extends Counters {
  readonly atMs: number;
}

/** Average usage over the last readings. */
export interface Rate {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  readonly windowMs: number;
}

/** Converts periodic counter readings to rates. Performs no I/O. */
export class Rates {
  private readonly readings = new Map<string, Reading[]>();

  /** Adds a reading at the monotonic time `atMs`. Returns the rate, or undefined for the first reading. */
  add(id: string, counters: Counters, atMs: number): Rate | undefined {
    const known = this.readings.get(id) ?? [];
    const last = known.at(-1);
    // A counter reset means that the cgroup was recreated, so discard earlier readings.
    const kept = last !== undefined && last.cpuMicros > counters.cpuMicros ? [] : known.slice(-INTERVALS);
    this.readings.set(id, [...kept, { ...counters, atMs }]);
    const [first] = kept;
    if (first === undefined || atMs <= first.atMs) return undefined;
    const windowMs = atMs - first.atMs;
    const cpuMillis = Math.round((counters.cpuMicros - first.cpuMicros) / windowMs);
    return { cpuMillis, memoryBytes: Math.round(counters.memoryBytes), windowMs: Math.round(windowMs) };
  }

  /** Drops the readings of every ID not in `ids`. */
  keep(ids: ReadonlySet<string>): void {
    for (const id of this.readings.keys()) if (!ids.has(id)) this.readings.delete(id);
  }
}
