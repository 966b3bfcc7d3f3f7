// oxlint-disable-next-line no-restricted-imports -- writes through an open file, also on the simulation's disk
import { type FileHandle, mkdir, open, rename, unlink } from "node:fs/promises";
import path from "node:path";
import { assert } from "@trireme/base";
import type { Entry, HardState, SnapshotMeta } from "@trireme/raft";
import { FrameWriter } from "./frame.ts";
import { type LogContents, type SegmentInfo, readLog, segmentName } from "./read.ts";
import {
  type LogIdentity,
  writeBatch,
  writeEntry,
  writeHardState,
  writeSegmentHeader,
  writeSnapshotRecord,
} from "./records.ts";
import { isNoSpace } from "./reserve.ts";
import { writeAll } from "./write-all.ts";

/** Maximum size of a batch, so that one sync takes at most a few heartbeat intervals. */
const MAX_BATCH_BYTES = 8 * 1024 * 1024;

/** A write to the WAL. `onDurable` callbacks run in write order, after the covering sync. */
export interface WalWrite {
  readonly entries: readonly Entry[];
  readonly hardState?: HardState | undefined;
  /** Records a snapshot whose file is durable. */
  readonly snapshot?: { readonly meta: SnapshotMeta; readonly installed: boolean } | undefined;
  readonly mustSync: boolean;
  readonly onDurable: () => void;
}

export interface WalOptions {
  readonly dir: string;
  readonly identity: LogIdentity;
  /** Preallocated size of each segment. A new segment is started when the current one is full. */
  readonly segmentBytes: number;
  /** Called with the duration of each sync. */
  readonly onSync: (seconds: number) => void;
  /** Called when a write of `bytes` found the disk full. The write is then repeated. If unset, the write is fatal. */
  readonly makeRoom?: (bytes: number) => Promise<void>;
  /**
   * Called when a write or sync failed. Must exit the process: after a failed fsync the kernel may have dropped the
   * dirty pages, and the next fsync would succeed without writing them.
   */
  readonly onFatal: (error: unknown) => void;
}

/**
 * The write-ahead log, with group commit: writes that are queued while a batch is being written are synced together in
 * the next one.
 */
export class Wal {
  private readonly options: WalOptions;
  private readonly writer: FrameWriter;
  private segments: SegmentInfo[];
  private handle: FileHandle;
  private position: number;
  private synced: number;
  private queue: WalWrite[] = [];
  private running = false;
  private closed = false;
  private lastHardState: HardState | undefined;
  /** Whether the latest hard state has yet to be written. */
  private deferred = false;
  private lastSnapshot: SnapshotMeta | undefined;
  private idle: (() => void)[] = [];
  /** Bytes written since the process started. Determines when a snapshot is due. */
  writtenBytes = 0;

  private constructor(options: WalOptions, contents: LogContents, handle: FileHandle) {
    this.options = options;
    this.writer = new FrameWriter(contents.crc);
    this.segments = [...contents.segments];
    this.handle = handle;
    this.position = contents.end;
    this.synced = contents.end;
    this.lastHardState = contents.hardState;
    this.lastSnapshot = contents.snapshots.at(-1);
  }

  /** Opens or creates the WAL and returns its contents. */
  static async open(options: WalOptions): Promise<{ wal: Wal; contents: LogContents }> {
    await mkdir(options.dir, { recursive: true, mode: 0o700 });
    let contents = await readLog(options.dir, { segmentBytes: options.segmentBytes });
    if (contents.segments.length === 0) {
      const writer = new FrameWriter(0);
      writeSegmentHeader(writer, { ...options.identity, crc: 0 });
      const file = await createSegment(options.dir, 1, writer.take(), options.segmentBytes);
      await file.close();
      contents = await readLog(options.dir);
    }
    assert(contents.identity?.memberId === options.identity.memberId, "the WAL belongs to another member");
    assert(contents.identity.clusterId === options.identity.clusterId, "the WAL belongs to another cluster");
    const handle = await open(contents.segments.at(-1)!.file, "r+");
    // Sync what was read before relying on it, including the directory: an earlier process may have crashed between
    // renaming a segment and syncing its directory.
    await handle.datasync();
    await syncDirectory(options.dir);
    return { wal: new Wal(options, contents, handle), contents };
  }

  append(write: WalWrite): void {
    assert(!this.closed, "append to a closed WAL");
    this.queue.push(write);
    if (!this.running) void this.run();
  }

  /** Number of writes waiting to be written to disk. */
  get queued(): number {
    return this.queue.length;
  }

  /** Deletes segments whose entries are all at or below `index`. A durable snapshot must cover them. */
  async release(index: number): Promise<void> {
    while (this.segments.length > 1 && this.segments[0]!.lastIndex <= index) {
      await unlink(this.segments.shift()!.file);
    }
  }

  /** Completes the queued writes, then closes the file. */
  async close(): Promise<void> {
    this.closed = true;
    if (this.running) await new Promise<void>((resolve) => this.idle.push(resolve));
    if (this.deferred) {
      writeBatch(this.writer, this.synced);
      this.encodeDeferred();
      await this.write(this.writer.take(), false);
    }
    await this.handle.close();
  }

  private async run(): Promise<void> {
    this.running = true;
    try {
      while (this.queue.length > 0) {
        if (this.queue.every(canDefer)) {
          await this.defer();
          continue;
        }
        const batch = this.encode();
        await this.write(
          this.writer.take(),
          batch.some((write) => write.mustSync),
        );
        for (const write of batch) write.onDurable();
        if (this.position >= this.options.segmentBytes) await this.startSegment();
      }
    } catch (error) {
      this.options.onFatal(error);
      return;
    }
    this.running = false;
    for (const resolve of this.idle.splice(0)) resolve();
  }

  /** Defers writes that only change the commit index to the next batch, which saves a write per commit. */
  private async defer(): Promise<void> {
    const writes = this.queue.splice(0);
    // Complete asynchronously. Writes queued in the meantime are not part of this batch.
    await Promise.resolve();
    for (const write of writes) {
      this.lastHardState = write.hardState ?? this.lastHardState;
      this.deferred = true;
      write.onDurable();
    }
  }

  private encode(): WalWrite[] {
    writeBatch(this.writer, this.synced);
    const segment = this.segments.at(-1)!;
    let taken = 0;
    while (taken < this.queue.length && (taken === 0 || this.writer.length < MAX_BATCH_BYTES)) {
      const write = this.queue[taken++]!;
      if (write.snapshot !== undefined) {
        writeSnapshotRecord(this.writer, write.snapshot.meta, write.snapshot.installed);
        this.lastSnapshot = write.snapshot.meta;
      }
      for (const entry of write.entries) {
        writeEntry(this.writer, entry);
        segment.lastIndex = Math.max(segment.lastIndex, entry.index);
      }
      if (write.hardState !== undefined) {
        writeHardState(this.writer, write.hardState);
        this.lastHardState = write.hardState;
        this.deferred = false;
      }
    }
    this.encodeDeferred();
    return this.queue.splice(0, taken);
  }

  private encodeDeferred(): void {
    if (this.deferred && this.lastHardState !== undefined) writeHardState(this.writer, this.lastHardState);
    this.deferred = false;
  }

  private async write(bytes: Buffer, sync: boolean): Promise<void> {
    for (let done = 0; done < bytes.length;) {
      const left = bytes.length - done;
      done += (await this.withRoom(left, () => this.handle.write(bytes, done, left, this.position + done)))
        .bytesWritten;
    }
    this.position += bytes.length;
    this.writtenBytes += bytes.length;
    if (!sync) return;
    const started = performance.now();
    await this.handle.datasync();
    this.options.onSync((performance.now() - started) / 1000);
    this.synced = this.position;
  }

  /** Repeats a write until the disk has room for it, or the WAL is closed. A sync of entries must never be repeated. */
  private async withRoom<T>(bytes: number, write: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await write();
      } catch (error) {
        if (!isNoSpace(error) || this.options.makeRoom === undefined || this.closed) throw error;
        await this.options.makeRoom(bytes);
      }
    }
  }

  /** Cuts a new segment. It repeats the latest snapshot record and hard state, so older segments can be deleted. */
  private async startSegment(): Promise<void> {
    await this.handle.datasync();
    const { crc } = this.writer;
    const sequence = this.segments.at(-1)!.sequence + 1;
    writeSegmentHeader(this.writer, { ...this.options.identity, crc });
    if (this.lastSnapshot !== undefined) writeSnapshotRecord(this.writer, this.lastSnapshot, false);
    if (this.lastHardState !== undefined) writeHardState(this.writer, this.lastHardState);
    const header = this.writer.take();
    const length = header.length;
    const { dir, segmentBytes } = this.options;
    const next = await this.withRoom(length, () => createSegment(dir, sequence, header, segmentBytes));
    await this.handle.close();
    this.handle = next;
    this.segments.push({ sequence, file: path.join(dir, segmentName(sequence)), lastIndex: 0 });
    this.position = length;
    this.synced = length;
  }
}

/** Whether the write only changes the commit index, which a member can learn again from any leader. */
function canDefer(write: WalWrite): boolean {
  return !write.mustSync && write.entries.length === 0 && write.snapshot === undefined;
}

/** Creates a segment atomically: written under a temporary name, synced, renamed, directory synced. */
async function createSegment(dir: string, sequence: number, header: Buffer, bytes: number): Promise<FileHandle> {
  const name = path.join(dir, segmentName(sequence));
  const handle = await open(`${name}.tmp`, "w+", 0o600);
  try {
    await handle.truncate(bytes);
    await writeAll(handle, header, 0);
    await handle.sync();
    await rename(`${name}.tmp`, name);
    await syncDirectory(dir);
  } catch (error) {
    await handle.close();
    throw error;
  }
  return handle;
}

/** Makes created and renamed files in a directory durable. */
export async function syncDirectory(dir: string): Promise<void> {
  const handle = await open(dir, "r");
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}
