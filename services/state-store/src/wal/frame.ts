import { crc32 } from "node:zlib";

/**
 * Format of a frame, little endian: `crc u32 | length u32 | type u8, payload | zeros to the next multiple of 8`.
 * `length` includes type and payload. The CRC covers length, type and payload, and continues the CRC of the previous
 * frame, also across segments, so that missing, duplicated or swapped frames are detected. The alignment keeps a length
 * from being split over two disk sectors.
 */
export const FRAME_HEADER_BYTES = 8;
export const FRAME_ALIGN = 8;

/** Frame types. They are stored on disk: never reuse a number. */
export const FRAME = {
  /** First frame of a segment: format, initial CRC, cluster ID and member ID. */
  segment: 1,
  entry: 2,
  hardState: 3,
  /** Records that a locally taken snapshot is durable. */
  snapshotTaken: 4,
  /** Records that a snapshot from the leader replaced the state and the log. */
  snapshotInstalled: 5,
  /** First frame of a batch: records the segment's synced offset. Can be located without following the CRC chain. */
  batch: 6,
} as const;

/** Size on disk of a frame with this length. */
export function frameBytes(length: number): number {
  return FRAME_HEADER_BYTES + Math.ceil(length / FRAME_ALIGN) * FRAME_ALIGN;
}

/** Encodes frames into one buffer and continues the CRC chain. */
export class FrameWriter {
  crc: number;
  private buffer = Buffer.alloc(256 * 1024);
  private end = 0;

  constructor(crc: number) {
    this.crc = crc;
  }

  get length(): number {
    return this.end;
  }

  /** Appends a frame. `fill` writes exactly `payloadBytes` bytes at the given offset. */
  frame(type: number, payloadBytes: number, fill: (buffer: Buffer, at: number) => void): void {
    const length = payloadBytes + 1;
    const total = frameBytes(length);
    this.reserve(total);
    const { buffer, end } = this;
    buffer.fill(0, end, end + total);
    buffer.writeUInt32LE(length, end + 4);
    buffer[end + 8] = type;
    fill(buffer, end + 9);
    this.crc = crc32(buffer.subarray(end + 4, end + 8 + length), this.crc);
    buffer.writeUInt32LE(this.crc, end);
    this.end += total;
  }

  /** Returns the frames encoded since the last call. The buffer is valid only until the next frame is added. */
  take(): Buffer {
    const taken = this.buffer.subarray(0, this.end);
    this.end = 0;
    return taken;
  }

  private reserve(more: number): void {
    if (this.end + more <= this.buffer.length) return;
    const larger = Buffer.alloc(Math.max(this.buffer.length * 2, this.end + more));
    this.buffer.copy(larger, 0, 0, this.end);
    this.buffer = larger;
  }
}

export interface Frame {
  readonly type: number;
  readonly payload: Buffer;
  /** Offset of the next frame. */
  readonly end: number;
  readonly crc: number;
}

/** The result of reading a frame. `end` means unwritten space; `bad` means a malformed frame or a CRC mismatch. */
export type FrameRead =
  | { readonly kind: "frame"; readonly frame: Frame }
  | { readonly kind: "end" }
  | { readonly kind: "bad"; readonly reason: string };

/**
 * Reads the frame at offset `at` and verifies it against the previous frame's `crc`. Pass undefined to skip the check
 * for the first frame of a segment.
 */
export function readFrame(buffer: Buffer, at: number, crc: number | undefined): FrameRead {
  if (at + FRAME_HEADER_BYTES > buffer.length) return { kind: "end" };
  const length = buffer.readUInt32LE(at + 4);
  if (length === 0) {
    return buffer.readUInt32LE(at) === 0 ? { kind: "end" } : { kind: "bad", reason: "frame without length" };
  }
  const end = at + frameBytes(length);
  if (end > buffer.length) return { kind: "bad", reason: "truncated frame" };
  const stored = buffer.readUInt32LE(at);
  if (crc !== undefined && crc32(buffer.subarray(at + 4, at + FRAME_HEADER_BYTES + length), crc) !== stored) {
    return { kind: "bad", reason: "CRC mismatch" };
  }
  const payload = buffer.subarray(at + FRAME_HEADER_BYTES + 1, at + FRAME_HEADER_BYTES + length);
  return { kind: "frame", frame: { type: buffer[at + FRAME_HEADER_BYTES]!, payload, end, crc: stored } };
}
