import { type Hash, createHash } from "node:crypto";
// oxlint-disable-next-line no-restricted-imports -- writes through an open file, also on the simulation's disk
import { type FileHandle, open, rename, rm } from "node:fs/promises";
import path from "node:path";
import { TriremeError, collectAfter } from "@trireme/base";
import type { SnapshotMeta } from "@trireme/raft";
import { decodeSnapshotMeta, encodeSnapshotMeta } from "../wal/records.ts";
import { syncDirectory } from "../wal/wal.ts";
import { writeAll } from "../wal/write-all.ts";

// Format, little endian: magic 8 | length u32, metadata as JSON | (length u32, frame)* | 0 u32 | SHA-256 of all
// previous bytes. A file gets its final name only once it is complete and durable.
const MAGIC = Buffer.from("TRISNAP\x01", "latin1");
const HASH_BYTES = 32;
/** Maximum frame size. Frames are normally about 64 KiB, but can be far larger since a key's history is never split. */
const MAX_FRAME_BYTES = 1024 * 1024 * 1024;
/** Read size in bytes. */
const READ_BYTES = 256 * 1024;

export function snapshotName(meta: Pick<SnapshotMeta, "index" | "term">): string {
  const hex = (value: number): string => value.toString(16).padStart(16, "0");
  return `${hex(meta.index)}-${hex(meta.term)}.snap`;
}

/** Writes a snapshot file, calling `next` for frames until it returns undefined. Resolves once the file is durable. */
export async function writeSnapshotFile(
  dir: string,
  meta: SnapshotMeta,
  next: () => Uint8Array | undefined,
): Promise<{ file: string; bytes: number }> {
  const file = path.join(dir, snapshotName(meta));
  const handle = await open(`${file}.tmp`, "w", 0o600);
  const hash = createHash("sha256");
  let bytes = 0;
  const write = async (piece: Uint8Array): Promise<void> => {
    hash.update(piece);
    await writeAll(handle, piece);
    bytes += piece.length;
    collectAfter(piece.length);
  };
  try {
    await write(snapshotHead(meta));
    for (let frame = next(); frame !== undefined; frame = next()) await write(snapshotPiece(frame));
    await write(snapshotEnd());
    await writeAll(handle, hash.digest());
    await handle.sync();
    await rename(`${file}.tmp`, file);
  } catch (error) {
    await rm(`${file}.tmp`, { force: true });
    throw error;
  } finally {
    await handle.close();
  }
  await syncDirectory(dir);
  return { file, bytes: bytes + HASH_BYTES };
}

/** Returns the file header: the magic bytes and the metadata. */
export function snapshotHead(meta: SnapshotMeta): Buffer {
  return Buffer.concat([MAGIC, snapshotPiece(Buffer.from(encodeSnapshotMeta(meta), "utf8"))]);
}

/** Returns the terminator between the last frame and the hash. */
export function snapshotEnd(): Buffer {
  return Buffer.alloc(4);
}

/** Encodes a length-prefixed frame. */
export function snapshotPiece(bytes: Uint8Array): Buffer {
  const all = Buffer.allocUnsafe(bytes.length + 4);
  all.writeUInt32LE(bytes.length, 0);
  all.set(bytes, 4);
  return all;
}

/** Parses and verifies a snapshot file from chunks of any size. Used for files on disk and for received data. */
export class SnapshotParser {
  meta: SnapshotMeta | undefined;
  private readonly onFrame: (frame: Buffer) => void;
  private readonly hash: Hash = createHash("sha256");
  private rest: Buffer = Buffer.alloc(0);
  private stage: "magic" | "meta" | "frames" | "hash" | "done" = "magic";

  constructor(onFrame: (frame: Buffer) => void) {
    this.onFrame = onFrame;
  }

  push(piece: Uint8Array): void {
    this.rest = this.rest.length === 0 ? Buffer.from(piece) : Buffer.concat([this.rest, piece]);
    while (this.advance());
  }

  /** Returns the metadata. Throws when the snapshot is incomplete. `padded` accepts trailing zeros, as in a backup. */
  finish(padded = false): SnapshotMeta {
    const clean = this.rest.length === 0 || (padded && this.rest.every((byte) => byte === 0));
    if (this.stage !== "done" || this.meta === undefined || !clean) {
      throw new TriremeError("Invalid", "incomplete snapshot");
    }
    return this.meta;
  }

  private advance(): boolean {
    switch (this.stage) {
      case "magic":
        if (this.rest.length < MAGIC.length) return false;
        if (!this.consume(MAGIC.length).equals(MAGIC)) throw new TriremeError("Invalid", "not a snapshot file");
        this.stage = "meta";
        return true;
      case "meta":
      case "frames": {
        if (this.rest.length < 4) return false;
        const length = this.rest.readUInt32LE(0);
        if (length > MAX_FRAME_BYTES) throw new TriremeError("Invalid", "snapshot frame too large");
        if (this.rest.length < 4 + length) return false;
        const body = this.consume(4 + length).subarray(4);
        if (this.stage === "meta") {
          this.meta = decodeSnapshotMeta(body.toString("utf8"));
          this.stage = "frames";
        } else if (length === 0) {
          this.stage = "hash";
        } else {
          this.onFrame(body);
        }
        return true;
      }
      case "hash": {
        if (this.rest.length < HASH_BYTES) return false;
        const expected = this.rest.subarray(0, HASH_BYTES);
        if (!this.hash.digest().equals(expected)) throw new TriremeError("Invalid", "snapshot hash mismatch");
        this.rest = this.rest.subarray(HASH_BYTES);
        this.stage = "done";
        return false;
      }
      case "done":
        return false;
    }
  }

  private consume(length: number): Buffer {
    const consumed = this.rest.subarray(0, length);
    this.hash.update(consumed);
    this.rest = this.rest.subarray(length);
    return consumed;
  }
}

/** Reads a snapshot file. Throws when it is incomplete. */
export async function readSnapshotFile(file: string, onFrame: (frame: Buffer) => void): Promise<SnapshotMeta> {
  const parser = new SnapshotParser(onFrame);
  for await (const piece of filePieces(file)) parser.push(piece);
  return parser.finish();
}

export async function* filePieces(file: string): AsyncGenerator<Buffer> {
  const handle = await open(file, "r");
  try {
    for (;;) {
      const { bytesRead, buffer } = await handle.read(Buffer.allocUnsafe(READ_BYTES), 0, READ_BYTES);
      if (bytesRead === 0) return;
      yield buffer.subarray(0, bytesRead);
    }
  } finally {
    await handle.close();
  }
}

/** Writes a received snapshot to a temporary file and renames it once it is verified. */
export class SnapshotReceiver {
  private readonly dir: string;
  private readonly temporary: string;
  private readonly handle: FileHandle;
  private readonly parser: SnapshotParser;

  private constructor(dir: string, temporary: string, handle: FileHandle, onFrame: (frame: Buffer) => void) {
    this.dir = dir;
    this.temporary = temporary;
    this.handle = handle;
    this.parser = new SnapshotParser(onFrame);
  }

  static async create(dir: string, name: string, onFrame: (frame: Buffer) => void): Promise<SnapshotReceiver> {
    const temporary = path.join(dir, `${name}.tmp`);
    return new SnapshotReceiver(dir, temporary, await open(temporary, "w", 0o600), onFrame);
  }

  async push(piece: Uint8Array): Promise<void> {
    this.parser.push(piece);
    await writeAll(this.handle, piece);
  }

  /** Resolves when the file is durable under its final name. */
  async finish(): Promise<SnapshotMeta> {
    const meta = this.parser.finish();
    await this.handle.sync();
    await this.handle.close();
    await rename(this.temporary, path.join(this.dir, snapshotName(meta)));
    await syncDirectory(this.dir);
    return meta;
  }

  async abort(): Promise<void> {
    await this.handle.close();
    await rm(this.temporary, { force: true });
  }
}
