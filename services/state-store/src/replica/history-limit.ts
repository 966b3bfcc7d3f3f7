/** The total bytes written up to a revision. */
export interface HistorySample {
  readonly revision: number;
  readonly writtenBytes: number;
}

/** The limit is raised to this fraction of the live data size, if that is larger. */
const LIVE_FRACTION = 1 / 4;

/** Number of samples per `limitBytes` written. Compaction shrinks the history to between 3/8 and 1/2 of the limit. */
const SAMPLES_PER_LIMIT = 8;

/** Selects the revision to compact at when the history exceeds its size limit. */
export class HistoryLimit {
  private readonly limitBytes: number;
  private samples: HistorySample[] = [];

  /** 0 disables the limit. */
  constructor(limitBytes: number) {
    this.limitBytes = limitBytes;
  }

  get size(): number {
    return this.samples.length;
  }

  /** Takes a sample. Returns the revision to compact at if `historyBytes` exceeds the limit. */
  check(now: HistorySample, historyBytes: number, liveBytes: number): number | undefined {
    if (this.limitBytes === 0) return undefined;
    const newest = this.samples.at(-1);
    const interval = this.limitBytes / SAMPLES_PER_LIMIT;
    if (newest !== undefined && now.writtenBytes - newest.writtenBytes < interval) return undefined;
    this.samples.push(now);
    const limit = Math.max(this.limitBytes, liveBytes * LIVE_FRACTION);
    // Find the oldest sample that would leave at most half the limit after compaction.
    const target = this.samples.findIndex(({ writtenBytes }) => now.writtenBytes - writtenBytes <= limit / 2);
    if (historyBytes <= limit) {
      // Drop samples that are too old to be a target.
      if (target > 0) this.samples = this.samples.slice(target - 1);
      return undefined;
    }
    this.samples = this.samples.slice(target);
    return this.samples[0]!.revision;
  }
}
