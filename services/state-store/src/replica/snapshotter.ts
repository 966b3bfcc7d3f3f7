import path from "node:path";
import { type Clock, TriremeError, errorFrom } from "@trireme/base";
import { type MvccStore, takeSnapshot } from "@trireme/mvcc";
import type { Raft, SnapshotMeta } from "@trireme/raft";
import type { Histogram, Logger } from "@trireme/telemetry";
import { pruneSnapshots } from "../snapshot/snapshot-dir.ts";
import { readSnapshotFile, snapshotName, writeSnapshotFile } from "../snapshot/snapshot-file.ts";
import type { Wal } from "../wal/wal.ts";

/**
 * Number of applied entries that triggers a snapshot; raised to the key count if that is larger. All entries since the
 * last snapshot are held in memory.
 */
const MAX_ENTRIES_BETWEEN = 25_000;

/** Approximate limit for the log kept in memory after a snapshot. */
const MAX_TRAILING_BYTES = 8 * 1024 * 1024;

/**
 * Snapshot age after which the WAL size threshold drops to {@link MAX_TRAILING_BYTES}, so that a mostly idle store does
 * not keep a long log in memory. The history has been compacted by then, so the snapshot is small.
 */
const MAX_AGE_MS = 5 * 60_000;

/** Retry delay after a failed snapshot, for example because the disk is full. */
const RETRY_MS = 30_000;

export interface SnapshotterOptions {
  readonly raft: Raft;
  readonly store: MvccStore;
  readonly wal: Wal;
  readonly dir: string;
  /** The snapshot from which the state was recovered. */
  readonly newest: SnapshotMeta | undefined;
  /** A snapshot is due after this many bytes of WAL, or the size of the state if larger. */
  readonly snapshotBytes: number;
  /** Number of log entries to retain after a snapshot. */
  readonly trailingEntries: number;
  readonly clock: Clock;
  readonly log: Logger;
  readonly metrics: { readonly snapshotSeconds: Histogram };
  readonly schedule: () => void;
}

/** Writes snapshots of the state and deletes the log entries that they cover. */
export class Snapshotter {
  /** The newest durable snapshot. */
  newest: SnapshotMeta | undefined;
  private readonly options: SnapshotterOptions;
  private running: Promise<void> | undefined;
  private bytesAtLast = 0;
  private takenAt: number;
  /** Average entry size, measured when the latest snapshot was taken. */
  private entryBytes = 0;
  private notBefore = 0;
  private stopped = false;
  private requested = false;
  private verifiedAt = -Infinity;

  constructor(options: SnapshotterOptions) {
    this.options = options;
    this.newest = options.newest;
    this.takenAt = options.clock.monotonic();
  }

  /** Starts a snapshot if one is due and none is in progress. */
  maybeTake(): void {
    const { wal, store, snapshotBytes, clock } = this.options;
    if (this.running !== undefined || this.stopped) return;
    const now = clock.monotonic();
    const limit = now - this.takenAt > MAX_AGE_MS ? MAX_TRAILING_BYTES : snapshotBytes;
    const due = wal.writtenBytes - this.bytesAtLast > Math.max(limit, store.sizeBytes);
    const entries = store.appliedIndex - (this.newest?.index ?? 0);
    const many = entries > Math.max(MAX_ENTRIES_BETWEEN, store.keyCount);
    if (!(due || many || this.requested) || now < this.notBefore) return;
    this.requested = false;
    this.entryBytes = (wal.writtenBytes - this.bytesAtLast) / Math.max(1, entries);
    this.bytesAtLast = wal.writtenBytes;
    this.takenAt = now;
    this.running = this.take()
      .catch((error: unknown) => {
        this.notBefore = clock.monotonic() + RETRY_MS;
        this.options.log.error("failed to write snapshot", { err: errorFrom(error) });
      })
      .finally(() => {
        this.running = undefined;
      });
  }

  /** Requests a snapshot because a follower needs one. */
  request(): void {
    this.requested = true;
    this.options.schedule();
  }

  /**
   * Verifies the newest file after a failed transfer, and replaces it if it is damaged: no follower would accept it.
   */
  verify(): void {
    const { newest } = this;
    const { clock, dir, log } = this.options;
    if (newest === undefined || clock.monotonic() < this.verifiedAt + RETRY_MS) return;
    this.verifiedAt = clock.monotonic();
    readSnapshotFile(path.join(dir, snapshotName(newest)), () => undefined).catch((error: unknown) => {
      if (this.newest !== newest) return;
      log.error("failed to read snapshot", { index: newest.index, term: newest.term, err: errorFrom(error) });
      this.request();
    });
  }

  /** Waits for any snapshot in progress, then takes a new snapshot and compacts the log. */
  async takeNow(): Promise<void> {
    await this.running;
    this.request();
    this.maybeTake();
    await this.running;
  }

  /** Records that a snapshot from the leader was installed. */
  installed(meta: SnapshotMeta): void {
    this.newest = meta;
    this.bytesAtLast = this.options.wal.writtenBytes;
    this.takenAt = this.options.clock.monotonic();
  }

  async stop(): Promise<void> {
    this.stopped = true;
    await this.running;
  }

  private async take(): Promise<void> {
    const { raft, store, dir, log, clock, metrics } = this.options;
    const index = store.appliedIndex;
    const term = raft.termAt(index);
    if (term === undefined || index <= (this.newest?.index ?? 0)) return;
    const meta: SnapshotMeta = { index, term, conf: raft.confState() };
    const started = clock.monotonic();
    const snapshot = takeSnapshot(store);
    try {
      const { bytes } = await writeSnapshotFile(dir, meta, () => {
        if (this.stopped) throw new TriremeError("Cancelled", "the member is stopping");
        return snapshot.next();
      });
      const ms = clock.monotonic() - started;
      metrics.snapshotSeconds.observe(ms / 1000);
      log.info("snapshot written", { index, term, bytes, ms: Math.round(ms) });
    } finally {
      snapshot.release();
    }
    await this.activate(meta);
  }

  /** Records a durable snapshot file in the WAL, then deletes the entries that it covers. */
  private async activate(meta: SnapshotMeta): Promise<void> {
    const { wal, raft, dir, schedule, trailingEntries } = this.options;
    // A newer snapshot from the leader may have been installed.
    if (this.stopped || meta.index <= (this.newest?.index ?? 0)) return;
    await new Promise<void>((resolve) => {
      wal.append({ entries: [], snapshot: { meta, installed: false }, mustSync: true, onDurable: resolve });
    });
    if (this.stopped || meta.index <= (this.newest?.index ?? 0)) return;
    this.newest = meta;
    raft.snapshotCreated(meta);
    const keepFrom = meta.index - Math.min(trailingEntries, Math.floor(MAX_TRAILING_BYTES / this.entryBytes));
    if (keepFrom > 0) raft.compact(keepFrom);
    schedule();
    await wal.release(Math.max(0, keepFrom));
    await pruneSnapshots(dir);
  }
}
