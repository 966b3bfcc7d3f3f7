import { type Clock, errorFrom } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import { HistoryLimit, type HistorySample } from "./history-limit.ts";
import type { Replica } from "./replica.ts";

/** Number of age checks per retention period. History is therefore retained for 1 to 1.1 periods. */
const CHECKS_PER_PERIOD = 10;

/** Delay after a failed compaction. */
const RETRY_MS = 1000;

/**
 * Compacts history that is older than the retention period or exceeds the size limit. The leader proposes compactions
 * through the log, so all members compact at the same revision.
 */
export class Compactor {
  private readonly replica: Replica;
  private readonly self: bigint;
  private readonly periodMs: number;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly samples: { at: number; revision: number }[] = [];
  private readonly limit: HistoryLimit;
  private timer: NodeJS.Timeout | undefined;
  private compacting = false;
  private notBefore = 0;

  /** A value of 0 for `periodMs` or `historyBytes` disables that limit. */
  constructor(options: {
    replica: Replica;
    self: bigint;
    periodMs: number;
    historyBytes: number;
    clock: Clock;
    log: Logger;
  }) {
    this.replica = options.replica;
    this.self = options.self;
    this.periodMs = options.periodMs;
    this.clock = options.clock;
    this.log = options.log;
    this.limit = new HistoryLimit(options.historyBytes);
  }

  start(): void {
    if (this.periodMs === 0) return;
    this.timer = setInterval(() => this.checkAge(), this.periodMs / CHECKS_PER_PERIOD);
  }

  stop(): void {
    clearInterval(this.timer);
  }

  /** Checks the size of the history after an applied command. Cheap enough to call for each command. */
  applied(): void {
    const { store } = this.replica;
    const now: HistorySample = { revision: store.revision, writtenBytes: store.writtenBytes };
    const revision = this.limit.check(now, store.sizeBytes - store.liveBytes, store.liveBytes);
    if (revision !== undefined) void this.compact(revision);
  }

  private checkAge(): void {
    const now = this.clock.monotonic();
    this.samples.push({ at: now, revision: this.replica.store.revision });
    let revision: number | undefined;
    while (this.samples.length > 0 && this.samples[0]!.at <= now - this.periodMs)
      revision = this.samples.shift()!.revision;
    if (revision !== undefined) void this.compact(revision);
  }

  private async compact(revision: number): Promise<void> {
    const { store, currentLeader } = this.replica;
    if (revision <= store.compactRevision || currentLeader !== this.self) return;
    if (this.compacting || this.clock.monotonic() < this.notBefore) return;
    this.compacting = true;
    try {
      const value = { revision: BigInt(revision), physical: false };
      const outcome = await this.replica.propose({ $case: "compact", value }, true);
      if (outcome.error === undefined) this.log.info("compacted history", { revision });
    } catch (error) {
      this.notBefore = this.clock.monotonic() + RETRY_MS;
      this.log.warn("failed to compact history", { revision, err: errorFrom(error) });
    } finally {
      this.compacting = false;
    }
  }
}
