import { constants } from "node:fs";
import { type FileHandle, open, readFile, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { TriremeError } from "@trireme/base";
import type { DataKeys } from "./data-keys.ts";
import { EMPTY, type Extent, type Frame, decodeRecords, decodeRows, encodeFrame, framesOf, union } from "./frames.ts";
import { type HistoryRecord, type NewRecord, type Row, lengthOf } from "./records.ts";
import { Summary } from "./summary.ts";

/** A segment is the unit of reading and of eviction. It is closed once it has reached one of these limits. */
export const SEGMENT_RECORDS = 256;
export const SEGMENT_CHARACTERS = 1024 * 1024;
const SEGMENT_SPAN_MS = 6 * 3600_000;

/** Files occupy whole blocks. */
const BLOCK_BYTES = 4096;

/** Size of the JSON of cached rows: about 20,000 of them. */
const MAX_CACHED_CHARACTERS = 8 * 1024 * 1024;

const FILE_NAME = /^(\d+)\.(user|system|event)\.([a-z0-9-]*)$/;

/** Changes by users, changes by components, or events. */
export type Source = "user" | "system" | "event";

/** The segments of one source and namespace. */
export interface Stream {
  readonly source: Source;
  readonly namespace: string;
  /** In the order of their creation. */
  segments: readonly Segment[];
  diskBytes: number;
}

export interface Segment {
  readonly sequence: number;
  readonly stream: Stream;
  /** Length of the complete frames. The next append overwrites anything behind them. */
  bytes: number;
  extent: Extent;
  /** Undefined until a segment of an earlier process is read. */
  summary: Summary | undefined;
}

interface CachedRows {
  readonly rows: readonly Row[];
  readonly bytes: number;
  readonly characters: number;
}

/** The segment files of one server. Reads may run at any time; calls that write must not overlap. */
export class Segments {
  private readonly dir: string;
  private readonly keys: DataKeys;
  private readonly streams = new Map<string, Stream>();
  /** Least recently used first. */
  private readonly cached = new Map<Segment, CachedRows>();
  private cachedCharacters = 0;
  private readonly unsynced = new Set<Segment>();
  private lastSequence = 0;

  constructor(dir: string, keys: DataKeys) {
    this.dir = dir;
    this.keys = keys;
  }

  async load(): Promise<void> {
    const names = (await readdir(this.dir)).map((name) => FILE_NAME.exec(name)).filter((match) => match !== null);
    for (const [name, sequence, source, namespace] of names.toSorted((a, b) => Number(a[1]) - Number(b[1]))) {
      const data = await readFile(join(this.dir, name));
      const segment = this.addSegment(this.streamOf(source as Source, namespace!), Number(sequence));
      for (const frame of framesOf(data)) grow(segment, frame, frame.bytes);
      if (segment.bytes === 0) await this.remove(segment);
    }
  }

  all(): Segment[] {
    return [...this.streams.values()].flatMap(({ segments }) => segments);
  }

  /** Appends the records that the files do not have yet. */
  async append(records: readonly NewRecord[]): Promise<void> {
    for (const [stream, all] of Map.groupBy(records, ({ row }) => this.streamOf(sourceOf(row), row.namespace))) {
      const fresh = await this.withoutKnown(stream, all);
      if (fresh.length === 0) continue;
      const { frame, extent } = await encodeFrame(fresh, this.keys);
      const segment = this.openSegment(stream, extent);
      await this.withFile(segment, constants.O_WRONLY | constants.O_CREAT, async (file) => {
        const { bytesWritten } = await file.writev(frame, segment.bytes);
        if (bytesWritten < lengthOf(frame)) throw new TriremeError("InternalError", "no space left on device");
      });
      grow(segment, extent, lengthOf(frame));
      for (const { row } of fresh) segment.summary?.add(row);
      this.unsynced.add(segment);
    }
  }

  get isSynced(): boolean {
    return this.unsynced.size === 0;
  }

  /** Makes all completed appends durable. */
  async sync(): Promise<void> {
    if (this.isSynced) return;
    for (const segment of [...this.unsynced]) {
      this.unsynced.delete(segment);
      await this.withFile(segment, constants.O_WRONLY, (file) => file.datasync());
    }
    const dir = await open(this.dir);
    await dir.sync().finally(() => dir.close());
  }

  /** Removes the oldest segments of the largest streams until these sources fit into `maxBytes`, and returns them. */
  async evict(sources: readonly Source[], maxBytes: number): Promise<Segment[]> {
    const streams = [...this.streams.values()].filter(({ source }) => sources.includes(source));
    const evicted: Segment[] = [];
    while (streams.reduce((sum, { diskBytes }) => sum + diskBytes, 0) > maxBytes) {
      const largest = streams.reduce((a, b) => (b.diskBytes > a.diskBytes ? b : a));
      const oldest = largest.segments.reduce((a, b) => (b.extent.maxRevision < a.extent.maxRevision ? b : a));
      await this.remove(oldest);
      evicted.push(oldest);
    }
    return evicted;
  }

  async remove(segment: Segment): Promise<void> {
    const { stream } = segment;
    await rm(this.pathOf(segment), { force: true });
    stream.segments = stream.segments.filter((one) => one !== segment);
    stream.diskBytes -= diskBytesOf(segment);
    if (stream.segments.length === 0) this.streams.delete(`${stream.source}.${stream.namespace}`);
    this.uncache(segment);
  }

  /** Returns the rows of a segment. Reads only the frames that are not cached. Throws if the file is damaged. */
  async rows(segment: Segment): Promise<readonly Row[]> {
    const { bytes } = segment;
    const known = this.cached.get(segment) ?? { rows: [], bytes: 0, characters: 0 };
    const added = (await this.frames(segment, known.bytes, bytes)).map((frame) => decodeRows(frame, this.keys));
    const rows = added.length === 0 ? known.rows : [...known.rows, ...added.flatMap((one) => one.rows)];
    if (segment.summary === undefined && segment.bytes === bytes) {
      segment.summary = new Summary();
      for (const row of rows) segment.summary.add(row);
    }
    const characters = added.reduce((sum, one) => sum + one.characters, known.characters);
    this.uncache(segment);
    this.cached.set(segment, { rows, bytes, characters });
    this.cachedCharacters += characters;
    while (this.cachedCharacters > MAX_CACHED_CHARACTERS) this.uncache(this.cached.keys().next().value!);
    return rows;
  }

  /** Returns the records of a segment with revisions in `(after, until]`. Throws if the file is damaged. */
  async records(segment: Segment, after: number, until: number): Promise<HistoryRecord[]> {
    return (await this.frames(segment, 0, segment.bytes))
      .filter(({ minRevision, maxRevision }) => maxRevision > after && minRevision <= until)
      .flatMap((frame) => decodeRecords(frame, this.keys))
      .filter(({ row }) => row.entry.revision > after && row.entry.revision <= until);
  }

  private async frames(segment: Segment, from: number, to: number): Promise<Frame[]> {
    if (from === to) return [];
    const data = Buffer.alloc(to - from);
    const read = await this.withFile(segment, constants.O_RDONLY, (file) => file.read(data, 0, data.length, from));
    const frames = [...framesOf(data)];
    if (read === undefined || frames.reduce((sum, { bytes }) => sum + bytes, 0) === data.length) return frames;
    throw new TriremeError("InternalError", `${this.pathOf(segment)} is damaged`);
  }

  private async withoutKnown(stream: Stream, records: readonly NewRecord[]): Promise<readonly NewRecord[]> {
    const revisions = records.map(({ row }) => row.entry.revision);
    const min = Math.min(...revisions);
    const max = Math.max(...revisions);
    const known = new Set<string>();
    for (const segment of stream.segments) {
      if (segment.extent.maxRevision < min || segment.extent.minRevision > max) continue;
      for (const { entry } of await this.rows(segment)) known.add(entry.id);
    }
    return records.filter(({ row }) => !known.has(row.entry.id));
  }

  private openSegment(stream: Stream, added: Extent): Segment {
    const last = stream.segments.at(-1);
    if (last !== undefined && hasRoom(last.extent, added)) return last;
    const segment = this.addSegment(stream, this.lastSequence + 1);
    segment.summary = new Summary();
    return segment;
  }

  private addSegment(stream: Stream, sequence: number): Segment {
    const segment: Segment = { sequence, stream, bytes: 0, extent: EMPTY, summary: undefined };
    stream.segments = [...stream.segments, segment];
    this.lastSequence = sequence;
    return segment;
  }

  private streamOf(source: Source, namespace: string): Stream {
    const key = `${source}.${namespace}`;
    const stream = this.streams.get(key) ?? { source, namespace, segments: [], diskBytes: 0 };
    this.streams.set(key, stream);
    return stream;
  }

  private uncache(segment: Segment): void {
    this.cachedCharacters -= this.cached.get(segment)?.characters ?? 0;
    this.cached.delete(segment);
  }

  /** Returns undefined if the segment has been removed in the meantime. */
  private async withFile<T>(
    segment: Segment,
    flags: number,
    use: (file: FileHandle) => Promise<T>,
  ): Promise<T | undefined> {
    const file = await open(this.pathOf(segment), flags, 0o600).catch((thrown: NodeJS.ErrnoException) => {
      if (thrown.code !== "ENOENT" || (flags & constants.O_CREAT) !== 0) throw thrown;
    });
    return file === undefined ? undefined : use(file).finally(() => file.close());
  }

  private pathOf({ sequence, stream }: Segment): string {
    return join(this.dir, `${sequence}.${stream.source}.${stream.namespace}`);
  }
}

export function diskBytesOf({ bytes }: Segment): number {
  return Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES;
}

function sourceOf({ entry }: Row): Source {
  if (entry.type === "event") return "event";
  return entry.bySystem ? "system" : "user";
}

function hasRoom(extent: Extent, added: Extent): boolean {
  const { minTime, maxTime } = union(extent, added);
  if (extent.count === 0) return true;
  return (
    extent.count < SEGMENT_RECORDS && extent.characters < SEGMENT_CHARACTERS && maxTime - minTime < SEGMENT_SPAN_MS
  );
}

function grow(segment: Segment, added: Extent, bytes: number): void {
  segment.stream.diskBytes -= diskBytesOf(segment);
  segment.bytes += bytes;
  segment.extent = union(segment.extent, added);
  segment.stream.diskBytes += diskBytesOf(segment);
}
