/** The times at which writes were acknowledged, in ms and in ascending order. */
export type Times = readonly number[];

/** Writes are sent several times a second, so a longer gap is an outage. */
const OUTAGE_MS = 3_000;

const gapBefore = (since: number, times: Times, i: number): number => times[i]! - (times[i - 1] ?? since);

/** Returns the end of the last outage since a fault, which may begin long after it. Without one, the first time. */
export function resumedAt(since: number, times: Times): number {
  return times.findLast((_, i) => i === 0 || gapBefore(since, times, i) > OUTAGE_MS) ?? Infinity;
}

export function longestPause(since: number, times: Times): number {
  return Math.max(...times.map((_, i) => gapBefore(since, times, i)));
}
