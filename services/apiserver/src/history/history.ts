import { type Clock, type Cutoff, errorFrom } from "@trireme/base";
import type { ClusterSettings } from "@trireme/contracts";
import type { Logger, Registry } from "@trireme/telemetry";
import type { LiveCatalog } from "../storage/catalog.ts";
import type { ConsistentReads } from "../storage/consistent-reads.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import type { SealingKeys } from "../trust/sealing/sealing-keys.ts";
import type { ServerPeers } from "../trust/server-peers.ts";
import { Archive } from "./archive.ts";
import { Backfill } from "./backfill.ts";
import { lacksRevisions } from "./coverage.ts";
import { Recorder } from "./recorder.ts";
import { type Segment, diskBytesOf } from "./segments.ts";

/** After a crash, the writes since the last checkpoint are recorded again. */
const CHECKPOINT_MS = 30_000;
/** Without new records, a checkpoint only has to stay within the five minutes of revisions that the store keeps. */
const MAX_SKIPPED_CHECKPOINTS = 3;

/** How long a search waits for the store and for a copy from another server. */
const CATCH_UP_MS = 1500;

const STOPPING = "it is stopping";

interface HistoryParts {
  readonly dir: string | undefined;
  readonly cache: WatchCache;
  readonly reads: ConsistentReads;
  readonly catalog: LiveCatalog;
  readonly settings: () => ClusterSettings;
  readonly keys: Pick<SealingKeys, "sealer" | "whenChanged">;
  readonly servers: Pick<ServerPeers, "others" | "call">;
  readonly registry: Registry;
  readonly clock: Clock;
  readonly cutoff: Cutoff;
  readonly log: Logger;
}

/** This server's copy of the history of changes and events. */
export class History {
  readonly archive: Archive;
  private readonly parts: HistoryParts;
  private readonly recorder: Recorder;
  private readonly backfill: Backfill;
  /** The reason why nothing is recorded. */
  private disabled: string | undefined = "it is starting";
  private checkpointing: Promise<void> | undefined;
  private cancelCheckpoint: (() => void) | undefined;

  constructor(parts: HistoryParts) {
    const { dir = "", cache, catalog, keys, servers, registry, clock, log } = parts;
    const archive = new Archive(
      dir,
      keys.sealer,
      () => (cache.synced ? parts.settings() : undefined),
      clock,
      parts.cutoff,
    );
    const dropped = registry.counter("apiserver_history_dropped_total", "Writes that this server failed to record.");
    this.parts = parts;
    this.archive = archive;
    this.backfill = new Backfill(archive, servers, clock, log);
    this.recorder = new Recorder({
      ...parts,
      archive,
      catalog: () => catalog.current,
      onGap: () => this.backfill.request(),
      onDropped: (writes) => dropped.inc({}, writes),
    });
    const total = (name: string, help: string, sizeOf: (segment: Segment) => number): void => {
      registry.gauge(name, help, ["source"], (gauge) => {
        const sums = { user: 0, system: 0, event: 0 };
        for (const segment of archive.segments.all()) sums[segment.stream.source] += sizeOf(segment);
        for (const [source, sum] of Object.entries(sums)) gauge.set(sum, { source });
      });
    };
    total("apiserver_history_entries", "Entries in this server's history.", ({ extent }) => extent.count);
    total("apiserver_history_bytes", "Disk space of this server's history.", diskBytesOf);
  }

  /** Opens the files. Must be called before the cache starts. A failure disables the history, not the server. */
  async start(): Promise<void> {
    const { dir, cache, keys, log } = this.parts;
    if (dir === undefined) {
      this.disabled = "--history-dir is not set";
      return;
    }
    try {
      await this.archive.open();
    } catch (err) {
      log.error("failed to open history", { dir, err });
      this.disabled = `${errorFrom(err).message}; repair or remove ${dir}, and restart the server`;
      return;
    }
    if (this.disabled === STOPPING) return;
    this.disabled = undefined;
    keys.whenChanged(() => this.archive.keys.save());
    cache.observe(this.recorder);
    if (this.archive.coverage.gaps.length > 0) this.backfill.request();
    this.scheduleCheckpoint();
  }

  /** Must be called after the cache has stopped. */
  async stop(): Promise<void> {
    const wasRecording = this.disabled === undefined;
    this.disabled = STOPPING;
    if (!wasRecording) return;
    this.backfill.stop();
    this.cancelCheckpoint?.();
    await this.checkpointing;
    await this.checkpoint();
  }

  /** Records the writes that the cache has received. */
  async flush(): Promise<void> {
    if (this.disabled === undefined) await this.recorder.flush();
  }

  /** Waits briefly until all acknowledged writes are recorded. Returns the reasons why entries may be missing. */
  async catchUp(): Promise<string[]> {
    const { reads, clock } = this.parts;
    if (this.disabled !== undefined) return [`this server keeps no history: ${this.disabled}`];
    let cancel = (): void => {};
    const timeout = new Promise<false>((resolve) => {
      cancel = clock.after(CATCH_UP_MS, () => resolve(false));
    });
    const isFresh = await Promise.race([reads.fresh().catch(() => false), timeout]);
    await this.recorder.flush();
    await Promise.race([this.backfill.settled(), timeout]);
    cancel();
    const { failure } = this.recorder;
    const isCopying = this.backfill.isPending && lacksRevisions(this.archive.coverage);
    return [
      ...(isFresh ? [] : ["the newest entries may be missing: this server has not caught up with the store"]),
      ...(failure === undefined ? [] : [`this server cannot write its history: ${failure}`]),
      ...(isCopying ? ["this server has not yet copied older entries from all other servers"] : []),
    ];
  }

  private scheduleCheckpoint(skipped = 0): void {
    if (this.disabled !== undefined) return;
    this.cancelCheckpoint = this.parts.clock.after(CHECKPOINT_MS, () => {
      if (this.archive.segments.isSynced && skipped < MAX_SKIPPED_CHECKPOINTS) this.scheduleCheckpoint(skipped + 1);
      else this.checkpointing = this.checkpoint().then(() => this.scheduleCheckpoint());
    });
  }

  private async checkpoint(): Promise<void> {
    await this.recorder.flush();
    await this.archive
      .checkpoint()
      .catch((err: unknown) => this.parts.log.warn("failed to checkpoint history", { err }));
  }
}
