import { type Clock, errorFrom } from "@trireme/base";
import type { MvccStore } from "@trireme/mvcc";
import { AlarmRequest_AlarmAction, AlarmType } from "@trireme/proto/etcdserverpb/rpc";
import type { Logger } from "@trireme/telemetry";
import { HistoryLimit, type HistorySample } from "./history-limit.ts";
import type { Replica } from "./replica.ts";

/** Number of age checks per retention period. History is therefore retained for 1 to 1.1 periods. */
const CHECKS_PER_PERIOD = 10;

/** Delay after a failed compaction. */
const RETRY_MS = 1000;

const QUOTA_CHECK_MS = 1000;

/**
 * Whether the store must reject writes that add data. History does not count, since the Compactor makes it fit. The
 * second limit bounds the memory while a snapshot keeps compacted history from being freed.
 */
export function isOverQuota({ liveBytes, sizeBytes }: MvccStore, quotaBytes: number): boolean {
  return liveBytes >= quotaBytes || sizeBytes >= 2 * quotaBytes;
}

/**
 * Compacts history that is older than the retention period, exceeds the size limit or does not fit into the quota, and
 * disarms NOSPACE once there is room. The leader proposes both through the log, so all members act at the same entry.
 */
export class Compactor {
  private readonly replica: Replica;
  private readonly self: bigint;
  private readonly periodMs: number;
  private readonly quotaBytes: number;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly samples: { at: number; revision: number }[] = [];
  private readonly limit: HistoryLimit;
  private timer: NodeJS.Timeout | undefined;
  private quotaTimer: NodeJS.Timeout | undefined;
  /** The revision at the previous check of the quota. */
  private checkedRevision = 0;
  private compacting = false;
  private notBefore = 0;

  /** A value of 0 for `periodMs` or `historyBytes` disables that limit. */
  constructor(options: {
    replica: Replica;
    self: bigint;
    periodMs: number;
    historyBytes: number;
    quotaBytes: number;
    clock: Clock;
    log: Logger;
  }) {
    this.replica = options.replica;
    this.self = options.self;
    this.periodMs = options.periodMs;
    this.quotaBytes = options.quotaBytes;
    this.clock = options.clock;
    this.log = options.log;
    this.limit = new HistoryLimit(options.historyBytes);
  }

  start(): void {
    this.quotaTimer = setInterval(() => this.checkQuota(), QUOTA_CHECK_MS);
    if (this.periodMs === 0) return;
    this.timer = setInterval(() => this.checkAge(), this.periodMs / CHECKS_PER_PERIOD);
  }

  stop(): void {
    clearInterval(this.timer);
    clearInterval(this.quotaTimer);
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

  private checkQuota(): void {
    const { store, currentLeader } = this.replica;
    // The history of the last second stays, so that watches can resume.
    if (store.sizeBytes >= this.quotaBytes) void this.compact(this.checkedRevision);
    this.checkedRevision = store.revision;
    if (currentLeader !== this.self || !store.alarms.isOn("noSpace") || isOverQuota(store, this.quotaBytes)) return;
    for (const { id } of store.members.list())
      if (store.alarms.has({ member: id, type: "noSpace" })) void this.disarm(id);
  }

  private async disarm(memberID: bigint): Promise<void> {
    try {
      const value = { action: AlarmRequest_AlarmAction.DEACTIVATE, memberID, alarm: AlarmType.NOSPACE };
      await this.replica.propose({ $case: "alarm", value }, true);
      this.log.info("disarmed NOSPACE alarm");
    } catch (error) {
      this.log.warn("failed to disarm NOSPACE alarm", { err: errorFrom(error) });
    }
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
