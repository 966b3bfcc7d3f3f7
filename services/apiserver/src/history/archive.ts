import { mkdir, readFile, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { type Clock, type Cutoff, ignoring } from "@trireme/base";
import type { ClusterSettings } from "@trireme/contracts";
import { replaceFile } from "@trireme/system";
import type { Sealer } from "../trust/sealing/sealer.ts";
import { type Coverage, NOTHING, rewindTo } from "./coverage.ts";
import { DataKeys } from "./data-keys.ts";
import type { NewRecord } from "./records.ts";
import { type Segment, Segments, type Source } from "./segments.ts";

const DAY_MS = 24 * 3600_000;
const MIB = 1024 * 1024;

/** A stream has lost its records up to `time` to the limit of bytes. */
export interface Eviction {
  readonly source: Source;
  readonly namespace: string;
  readonly time: number;
}

interface Checkpoint {
  readonly coverage: Coverage;
  readonly evictions: readonly Eviction[];
}

/** The history on this server's disk: segments, their keys, their coverage and their bounds. */
export class Archive {
  readonly segments: Segments;
  readonly keys: DataKeys;
  coverage = NOTHING;
  evictions: readonly Eviction[] = [];
  private readonly dir: string;
  private readonly settings: () => ClusterSettings | undefined;
  private readonly clock: Clock;
  private readonly cutoffOf: Cutoff;
  private writing: Promise<unknown> = Promise.resolve();

  /** `settings` returns undefined while they are unknown. Nothing is removed then, since defaults may be stricter. */
  constructor(dir: string, sealer: Sealer, settings: () => ClusterSettings | undefined, clock: Clock, cutoff: Cutoff) {
    this.dir = dir;
    this.settings = settings;
    this.clock = clock;
    this.cutoffOf = cutoff;
    this.keys = new DataKeys(join(dir, "keys.json"), sealer);
    this.segments = new Segments(dir, this.keys);
  }

  /** Entries before this time have expired. */
  get cutoff(): number {
    return Math.max(0, this.cutoffOf((this.settings()?.["history.keep-days"] ?? Infinity) * DAY_MS));
  }

  /** Loads the files. Removes them if they cannot be decrypted, as after the restore of another cluster's backup. */
  async open(): Promise<void> {
    await mkdir(this.dir, { recursive: true, mode: 0o700 });
    // The folder itself is a mount point.
    for (const name of this.keys.load() ? [] : await readdir(this.dir))
      await rm(join(this.dir, name), { recursive: true });
    this.keys.save();
    await this.segments.load();
    const text = await ignoring("ENOENT", readFile(join(this.dir, "checkpoint.json"), "utf8"));
    if (text) ({ coverage: this.coverage, evictions: this.evictions } = JSON.parse(text) as Checkpoint);
  }

  /** Appends records, and evicts others if the files are too large. Idempotent. */
  append(records: readonly NewRecord[]): Promise<void> {
    return this.exclusively(async () => {
      await this.segments.append(records);
      await this.evict();
    });
  }

  /** Removes the segments that have revisions after `revision`. Their earlier revisions are no longer covered. */
  truncate(revision: number): Promise<void> {
    return this.exclusively(async () => {
      this.coverage = rewindTo(this.coverage, revision, this.clock.now());
      for (const segment of this.segments.all()) {
        const { minRevision, maxRevision, minTime } = segment.extent;
        if (maxRevision <= revision) continue;
        this.coverage = rewindTo(this.coverage, minRevision - 1, minTime);
        await this.segments.remove(segment);
      }
    });
  }

  /** Enforces the bounds, and saves the coverage once the records that it covers are durable. */
  async checkpoint(): Promise<void> {
    await this.exclusively(() => this.expire());
    const checkpoint: Checkpoint = { coverage: this.coverage, evictions: this.evictions };
    await this.segments.sync();
    await replaceFile(join(this.dir, "checkpoint.json"), JSON.stringify(checkpoint));
  }

  addEviction(eviction: Eviction): void {
    const isSame = ({ source, namespace }: Eviction): boolean =>
      source === eviction.source && namespace === eviction.namespace;
    if (this.evictions.some((one) => isSame(one) && one.time >= eviction.time)) return;
    this.evictions = [...this.evictions.filter((one) => !isSame(one)), eviction];
  }

  private async expire(): Promise<void> {
    const { cutoff } = this;
    for (const segment of this.segments.all()) if (segment.extent.maxTime < cutoff) await this.segments.remove(segment);
    this.evictions = this.evictions.filter(({ time }) => time >= cutoff);
    this.coverage = { ...this.coverage, gaps: this.coverage.gaps.filter(({ to }) => to >= cutoff) };
    await this.evict();
  }

  private async evict(): Promise<void> {
    const settings = this.settings();
    if (settings === undefined) return;
    const evicted: Segment[] = [
      ...(await this.segments.evict(["user", "system"], settings["history.changes-mib"] * MIB)),
      ...(await this.segments.evict(["event"], settings["history.events-mib"] * MIB)),
    ];
    for (const { stream, extent } of evicted) {
      this.addEviction({ source: stream.source, namespace: stream.namespace, time: extent.maxTime });
    }
  }

  private exclusively(run: () => Promise<void>): Promise<void> {
    const done = this.writing.then(run);
    // The caller receives the error through `done`.
    this.writing = done.catch(() => undefined);
    return done;
  }
}
