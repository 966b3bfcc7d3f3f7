import { type FileHandle, open, readFile, readdir, writeFile } from "node:fs/promises";
import path from "node:path";
import { ignoring } from "@trireme/base";
import type { Entry, HardState, SnapshotMeta } from "@trireme/raft";
import { DamageError } from "../errors.ts";
import { FRAME, FRAME_HEADER_BYTES, type Frame, frameBytes, readFrame } from "./frame.ts";
import {
  type LogIdentity,
  initialCrc,
  readEntry,
  readHardState,
  readSegmentHeader,
  readSnapshotRecord,
  wasSynced,
} from "./records.ts";
import { writeAll } from "./write-all.ts";

/** Disks write whole sectors. After a crash, sectors of a torn write that were not written are read as zeros. */
const SECTOR_BYTES = 512;

export interface SegmentInfo {
  readonly sequence: number;
  readonly file: string;
  /** The highest entry index in the segment, or 0 if it has no entries. */
  lastIndex: number;
}

export interface LogContents {
  readonly identity: LogIdentity | undefined;
  readonly hardState: HardState | undefined;
  /** Contiguous log entries, excluding those that were overwritten or replaced by a snapshot. */
  readonly entries: readonly Entry[];
  /** Snapshots recorded in the WAL, oldest first. */
  readonly snapshots: readonly SnapshotMeta[];
  readonly segments: readonly SegmentInfo[];
  /** Offset of the next frame in the last segment, and the CRC to continue from. */
  readonly end: number;
  readonly crc: number;
  /** Number of bytes discarded from a torn record at the end of the log. */
  readonly tornBytes: number;
}

export function segmentName(sequence: number): string {
  return `${sequence.toString(16).padStart(16, "0")}.wal`;
}

/** Reads the cluster and member ID of the WAL in `dir` from its first header; undefined when there is no WAL. */
export async function readIdentity(dir: string): Promise<LogIdentity | undefined> {
  const [first] = segmentsAmong((await ignoring("ENOENT", readdir(dir))) ?? []);
  if (first === undefined) return undefined;
  const handle = await open(path.join(dir, first), "r");
  try {
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(SECTOR_BYTES), 0, SECTOR_BYTES, 0);
    const { clusterId, memberId } = readSegmentHeader(headerFrame(first, buffer.subarray(0, bytesRead)).payload);
    return { clusterId, memberId };
  } finally {
    await handle.close();
  }
}

function segmentsAmong(names: readonly string[]): string[] {
  return names.filter((name) => /^[0-9a-f]{16}\.wal$/.test(name)).sort();
}

/** Returns the first frame of a segment. It contains the initial CRC, with which its own one is checked. */
function headerFrame(file: string, buffer: Buffer): Frame {
  const read = readFrame(buffer, 0, undefined);
  const crc = read.kind === "frame" && read.frame.type === FRAME.segment ? initialCrc(read.frame.payload) : undefined;
  const checked = crc === undefined ? undefined : readFrame(buffer, 0, crc);
  if (checked?.kind !== "frame") throw damaged(file, "no header");
  return checked.frame;
}

/**
 * Reads the WAL. Truncates a torn record at its end, or skips it if `readOnly`. `segmentBytes` is the size with which
 * segments are created. Throws {@link DamageError} on any other inconsistency.
 */
export async function readLog(dir: string, { readOnly = false, segmentBytes = 0 } = {}): Promise<LogContents> {
  const names = segmentsAmong(await readdir(dir));
  const reader = new LogReader(readOnly, segmentBytes);
  for (const [at, name] of names.entries()) {
    const sequence = Number.parseInt(name, 16);
    if (at > 0 && sequence !== reader.segments[at - 1]!.sequence + 1) {
      throw damaged(dir, `segment ${segmentName(reader.segments[at - 1]!.sequence + 1)} is missing`);
    }
    await reader.segment(path.join(dir, name), sequence, at === names.length - 1);
  }
  return reader;
}

function damaged(file: string, what: string): DamageError {
  return new DamageError(`the WAL is damaged: ${file}: ${what}`);
}

class LogReader implements LogContents {
  identity: LogIdentity | undefined;
  hardState: HardState | undefined;
  entries: Entry[] = [];
  snapshots: SnapshotMeta[] = [];
  segments: SegmentInfo[] = [];
  end = 0;
  crc = 0;
  tornBytes = 0;
  private lastIndex = 0;
  private readonly readOnly: boolean;
  private readonly segmentBytes: number;

  constructor(readOnly: boolean, segmentBytes: number) {
    this.segmentBytes = segmentBytes;
    this.readOnly = readOnly;
  }

  async segment(file: string, sequence: number, last: boolean): Promise<void> {
    this.lastIndex = 0;
    const handle = await open(file, "r");
    try {
      const at = await this.readFrames(file, sequence, new SegmentWindow(handle));
      if (last) this.end = at.offset;
      // A crash does not shorten a preallocated file.
      const { size } = await handle.stat();
      if (size < this.segmentBytes && (at.stop !== undefined || at.offset + FRAME_HEADER_BYTES > size)) {
        throw damaged(file, `it is truncated at byte ${size}`);
      }
      if (at.stop !== undefined || (last && !(await isZeroFrom(handle, at.offset)))) {
        // Slow path: read the whole segment to distinguish a torn write from corruption.
        await this.repair(file, await readFile(file), at.offset, at.stop, last);
      }
    } finally {
      await handle.close();
    }
    this.segments.push({ sequence, file, lastIndex: this.lastIndex });
  }

  /** Reads frames until the end, or until the first invalid frame, whose error is returned in `stop`. */
  private async readFrames(
    file: string,
    sequence: number,
    window: SegmentWindow,
  ): Promise<{ offset: number; stop: string | undefined }> {
    for (let offset = 0; ;) {
      await window.advance(offset);
      const { buffer } = window;
      if (offset === 0) this.checkHeader(file, headerFrame(file, buffer).payload, sequence);
      const read = readFrame(buffer, 0, this.crc);
      if (read.kind === "end") return { offset, stop: undefined };
      if (read.kind === "bad") return { offset, stop: read.reason };
      this.crc = read.frame.crc;
      this.handleFrame(file, read.frame.type, read.frame.payload);
      offset += read.frame.end;
    }
  }

  private checkHeader(file: string, payload: Buffer, sequence: number): void {
    const header = readSegmentHeader(payload);
    if (this.segments.length > 0 && header.crc !== this.crc) {
      throw damaged(file, `it does not follow segment ${segmentName(sequence - 1)}`);
    }
    if (this.identity !== undefined && this.identity.memberId !== header.memberId) {
      throw damaged(file, "it belongs to another member");
    }
    this.identity = { clusterId: header.clusterId, memberId: header.memberId };
    this.crc = header.crc;
  }

  private handleFrame(file: string, type: number, payload: Buffer): void {
    switch (type) {
      case FRAME.entry:
        this.addEntry(file, readEntry(payload));
        return;
      case FRAME.hardState:
        this.hardState = readHardState(payload);
        return;
      case FRAME.snapshotTaken:
        this.addSnapshot(readSnapshotRecord(payload));
        return;
      case FRAME.snapshotInstalled:
        this.addSnapshot(readSnapshotRecord(payload));
        this.entries = [];
        return;
      case FRAME.segment:
      case FRAME.batch:
        return;
      default:
        throw damaged(file, `unsupported frame type ${type}`);
    }
  }

  /** Records a snapshot, skipping the duplicate record that each new segment starts with. */
  private addSnapshot(meta: SnapshotMeta): void {
    if (this.snapshots.at(-1)?.index !== meta.index) this.snapshots.push(meta);
  }

  private addEntry(file: string, entry: Entry): void {
    const first = this.entries[0]?.index ?? entry.index;
    const keep = entry.index - first;
    if (keep > this.entries.length) throw damaged(file, `entries before ${entry.index} are missing`);
    // An entry overwrites the log from its index onward. If it precedes the first entry, the whole log is dropped.
    if (keep < 0) this.entries = [];
    else this.entries.length = keep;
    this.entries.push(entry);
    this.lastIndex = Math.max(this.lastIndex, entry.index);
  }

  /**
   * Handles data after the last valid frame at `at`. Truncates it if it can only be a torn write that was never
   * acknowledged, otherwise throws.
   */
  private async repair(
    file: string,
    buffer: Buffer,
    at: number,
    stop: string | undefined,
    last: boolean,
  ): Promise<void> {
    const where = `at byte ${at}: ${stop ?? "data after a gap"}`;
    if (!last) throw damaged(file, where);
    if (wasSynced(buffer, at)) throw damaged(file, `${where}, although it had been synced`);
    if (stop !== undefined) {
      const end = at + FRAME_HEADER_BYTES + buffer.readUInt32LE(at + 4);
      if (end <= buffer.length && !hasZeroSector(buffer, at, end)) throw damaged(file, where);
    }
    if (!this.readOnly) await this.truncate(file, buffer, at);
  }

  private async truncate(file: string, buffer: Buffer, at: number): Promise<void> {
    let used = buffer.length;
    while (used > at && buffer[used - 1] === 0) used -= 1;
    this.tornBytes = used - at;
    // Keep a copy for analysis, then write zeros, so that old data is never read as a frame.
    await writeFile(`${file}.broken`, buffer.subarray(at, used));
    const handle = await open(file, "r+");
    try {
      await writeAll(handle, Buffer.alloc(used - at), at);
      await handle.sync();
    } finally {
      await handle.close();
    }
  }
}

/** Read size. Segments are mostly zeros, and reading them whole would use 64 MiB of memory. */
const PIECE_BYTES = 1024 * 1024;

/** A sliding read buffer over a segment. It starts with a complete frame unless the file ends first. */
class SegmentWindow {
  buffer: Buffer = Buffer.alloc(0);
  private readonly handle: FileHandle;
  private base = 0;

  constructor(handle: FileHandle) {
    this.handle = handle;
  }

  async advance(offset: number): Promise<void> {
    this.buffer = this.buffer.subarray(offset - this.base);
    this.base = offset;
    for (;;) {
      const header = this.buffer.length >= FRAME_HEADER_BYTES;
      const wanted = header ? frameBytes(this.buffer.readUInt32LE(4)) : FRAME_HEADER_BYTES;
      if (this.buffer.length >= wanted) return;
      const piece = Buffer.allocUnsafe(PIECE_BYTES);
      const { bytesRead } = await this.handle.read(piece, 0, PIECE_BYTES, this.base + this.buffer.length);
      if (bytesRead === 0) return;
      this.buffer = Buffer.concat([this.buffer, piece.subarray(0, bytesRead)]);
    }
  }
}

/** Whether no data was written after `offset`. */
async function isZeroFrom(handle: FileHandle, offset: number): Promise<boolean> {
  const { blocks } = await handle.stat();
  const page = 4096;
  // The rest of the file is not allocated and reads as zeros.
  if (blocks * 512 <= Math.ceil(offset / page) * page) return true;
  const zeros = Buffer.alloc(PIECE_BYTES);
  const piece = Buffer.allocUnsafe(PIECE_BYTES);
  for (let at = offset; ;) {
    const { bytesRead } = await handle.read(piece, 0, PIECE_BYTES, at);
    if (bytesRead === 0) return true;
    if (piece.compare(zeros, 0, bytesRead, 0, bytesRead) !== 0) return false;
    at += bytesRead;
  }
}

/** Whether any sector-aligned chunk of the frame is all zeros, which indicates a torn write. */
function hasZeroSector(buffer: Buffer, at: number, end: number): boolean {
  for (let start = at; start < end;) {
    const stop = Math.min(end, (Math.floor(start / SECTOR_BYTES) + 1) * SECTOR_BYTES);
    if (buffer.subarray(start, stop).every((byte) => byte === 0)) return true;
    start = stop;
  }
  return false;
}
