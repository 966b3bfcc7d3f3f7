import { NAMESPACES, PROJECTS, type Project, type ResourceCatalog } from "@trireme/api";
import { type Clock, errorFrom } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import { projectUser } from "@trireme/contracts";
import type { StoredEvent } from "../request/stored-object.ts";
import type { Author } from "../storage/authors.ts";
import type { CacheObserver, WatchCache } from "../storage/watch-cache.ts";
import type { Archive } from "./archive.ts";
import { skipTo } from "./coverage.ts";
import { type NewRecord, type Write, lengthOf, mayBeRecorded, recordOf } from "./records.ts";
import { SEGMENT_CHARACTERS, SEGMENT_RECORDS } from "./segments.ts";

/** Maximum delay of an append. After a crash, the store or a peer still has the writes. */
const FLUSH_MS = 1000;

/** Limits of the queue, for a stalled disk. At a limit the queue is dropped, which leaves a gap. */
const MAX_QUEUED_WRITES = 20_000;
const MAX_QUEUED_BYTES = 64 * 1024 * 1024;

interface RecorderParts {
  readonly archive: Archive;
  readonly cache: WatchCache;
  readonly catalog: () => ResourceCatalog;
  readonly onGap: () => void;
  readonly onDropped: (writes: number) => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Describes the writes that the watch cache reports, and appends their records in batches. */
export class Recorder implements CacheObserver {
  /** The reason why the last append has failed. */
  failure: string | undefined;
  private readonly parts: RecorderParts;
  private queue: NewRecord[] = [];
  private queuedBytes = 0;
  /** Writes up to this revision are not queued. */
  private skipped = 0;
  /** The store's revision when this history began. Earlier writes without an author have no known time. */
  private began = 0;
  private last = { revision: 0, ordinal: 0 };
  /** Records after this revision must be removed before the next append. */
  private rewind: number | undefined;
  private running: Promise<void> = Promise.resolve();
  private next: Promise<void> | undefined;
  private cancelFlush: (() => void) | undefined;

  constructor(parts: RecorderParts) {
    this.parts = parts;
  }

  position(): number {
    return this.parts.archive.coverage.revision;
  }

  onReset(revision: number, newest: number): void {
    const { archive } = this.parts;
    const recorded = this.position();
    // A restored store may assign revisions again. Old and new records would then have the same ids.
    const isRewound = newest < recorded || archive.segments.all().some(({ extent }) => newest < extent.maxRevision);
    if (isRewound) this.rewind = revision;
    if (recorded === 0) this.began = newest;
    this.dropQueue(isRewound ? revision : Math.max(revision, recorded));
    this.last = { revision: 0, ordinal: 0 };
    void this.flush();
  }

  onEvent(resourceId: string, event: StoredEvent, known: Author | undefined): void {
    const { cache, clock, onDropped } = this.parts;
    const { revision, path } = event;
    const ordinal = revision === this.last.revision ? this.last.ordinal + 1 : 0;
    this.last = { revision, ordinal };
    if (revision <= this.skipped || (known === undefined && revision <= this.began)) return;
    if (!mayBeRecorded(resourceId, event, known)) return;
    const namespace = resourceId === "core/namespaces" ? path : path.slice(0, Math.max(0, path.indexOf("/")));
    const owner =
      resourceId === "core/namespaces" ? (event.current ?? event.previous) : cache.of(NAMESPACES).get(namespace);
    const author = known ?? { user: "", bySystem: false, time: Math.floor(clock.now()) };
    const namespaceUid = owner?.object.metadata.uid ?? "";
    const isRelease = author.bySystem && author.user === projectUser(namespace);
    const project = isRelease ? (cache.of(PROJECTS).get(`${namespace}/${namespace}`)?.object as Project) : undefined;
    // Described now, while the object is decoded for the cache's listeners.
    const record = this.describe({ resourceId, event, ordinal, author, namespace, namespaceUid, project });
    if (record !== undefined) this.queue.push(record);
    this.queuedBytes += lengthOf(record?.objects ?? "");
    if (this.queue.length > MAX_QUEUED_WRITES || this.queuedBytes > MAX_QUEUED_BYTES) {
      onDropped(this.queue.length);
      this.dropQueue(revision);
    }
    if (this.queue.length >= SEGMENT_RECORDS || this.queuedBytes >= SEGMENT_CHARACTERS) void this.flush();
    else this.cancelFlush ??= clock.after(FLUSH_MS, () => void this.flush());
  }

  /** Resolves once the coverage has reached the cache's current revision. Never rejects. */
  flush(): Promise<void> {
    // Invariant: `next` has not taken the queue yet, so it includes the caller's writes.
    this.next ??= this.running.then(() => {
      this.next = undefined;
      this.running = this.writeQueue();
      return this.running;
    });
    return this.next;
  }

  private dropQueue(revision: number): void {
    this.queue = [];
    this.queuedBytes = 0;
    this.skipped = revision;
  }

  private async writeQueue(): Promise<void> {
    const { archive, cache, clock, log, onDropped } = this.parts;
    const { queue, skipped, rewind } = this;
    const revision = cache.revision;
    const time = clock.now();
    this.dropQueue(skipped);
    this.rewind = undefined;
    this.cancelFlush?.();
    this.cancelFlush = undefined;
    try {
      if (rewind !== undefined) await archive.truncate(rewind);
      this.skip(skipped, queue[0]?.row.entry.time ?? time);
      await this.append(queue);
      if (revision > archive.coverage.revision) archive.coverage = { ...archive.coverage, revision, time };
    } catch (err) {
      if (this.failure === undefined) log.error("failed to write history", { err });
      this.failure = errorFrom(err).message;
      onDropped(queue.length);
      this.skip(revision, time);
    }
  }

  private skip(revision: number, time: number): void {
    const { archive, onGap } = this.parts;
    if (revision <= archive.coverage.revision) return;
    archive.coverage = skipTo(archive.coverage, revision, time);
    onGap();
  }

  /** An object that cannot be described must not cost the other records of its batch. */
  private describe(write: Write): NewRecord | undefined {
    const { catalog, log, onDropped } = this.parts;
    try {
      return recordOf(write, catalog);
    } catch (err) {
      log.error("failed to record a write", { resource: write.resourceId, key: write.event.path, err });
      onDropped(1);
      return undefined;
    }
  }

  /** Encodes and appends in slices, so that requests are served in between. */
  private async append(records: readonly NewRecord[]): Promise<void> {
    for (let at = 0; at < records.length;) {
      const start = at;
      const end = Math.min(records.length, at + SEGMENT_RECORDS);
      for (let characters = 0; at < end && characters < SEGMENT_CHARACTERS; at++)
        characters += lengthOf(records[at]!.objects);
      await this.parts.archive.append(records.slice(start, at));
      this.failure = undefined;
    }
  }
}
