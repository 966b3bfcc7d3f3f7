/**
 * Reports broken exec and attach streams over SPDY/3.1. SPDY clients treat a closed connection as the end of its
 * streams, and an error stream without data as success: kubectl would exit with 0. So the frames are parsed as they
 * pass, and when the connection to the runtime breaks, a status is written to the error stream.
 *
 * Headers are not decompressed: in all versions of the protocol the client's first stream is the error stream.
 */
import { ReadBuffer } from "@trireme/base";
import type { TunnelOpened } from "@trireme/proto/trireme/node/v1/node";

const HEADER_BYTES = 8;
const CONTROL = 0x80;
const SYN_STREAM = 1;
const SYN_REPLY = 2;
const RST_STREAM = 3;
const FIN = 0x01;

/** Maximum size of a buffered frame. Runtimes write about 10 KB at once. */
const MAX_HELD_BYTES = 1024 * 1024;

/** First protocol version that sends a Status instead of plain text on the error stream. */
const STATUS_SINCE = 4;

interface Frame {
  readonly control: boolean;
  readonly type: number;
  readonly flags: number;
  readonly length: number;
  readonly streamId: number;
}

/** Tracks the frames of an exec or attach stream. */
export class SpdyStatus {
  private readonly usesStatus: boolean;
  private errorStream: number | undefined;
  private isReported = false;
  private isDisabled = false;
  private readonly fromClient = new ReadBuffer();
  private readonly fromRuntime = new ReadBuffer();

  constructor(version: number) {
    this.usesStatus = version >= STATUS_SINCE;
  }

  /** Parses data from the client until it opens its first stream, the error stream. */
  client(data: Buffer): void {
    if (this.errorStream !== undefined || this.isDisabled) return;
    const bytes = this.fromClient.append(data);
    let at = 0;
    for (let frame = frameAt(bytes, at); frame !== undefined; frame = frameAt(bytes, at)) {
      if (frame.control && frame.type === SYN_STREAM) {
        this.errorStream = frame.streamId;
        this.fromClient.take();
        return;
      }
      at += HEADER_BYTES + frame.length;
    }
    this.fromClient.take(at);
    if (at > bytes.length) this.isDisabled = true;
  }

  /** Parses data from the runtime. Returns only complete frames, so that a status frame can always be appended. */
  runtime(data: Buffer): Buffer {
    const bytes = this.fromRuntime.append(data);
    if (this.isDisabled) return this.fromRuntime.take();
    let at = 0;
    for (let frame = frameAt(bytes, at); frame !== undefined; frame = frameAt(bytes, at)) {
      const end = at + HEADER_BYTES + frame.length;
      if (end > bytes.length) break;
      this.track(frame);
      at = end;
    }
    this.isDisabled = bytes.length - at > MAX_HELD_BYTES;
    return this.fromRuntime.take(this.isDisabled ? bytes.length : at);
  }

  /** Returns the frame that reports a failure, or undefined if the error stream has already ended or is unknown. */
  failure(message: string): Buffer | undefined {
    if (this.isDisabled || this.isReported || this.errorStream === undefined) return undefined;
    this.isReported = true;
    const status = { kind: "Status", apiVersion: "v1", metadata: {}, status: "Failure", message };
    const text = this.usesStatus ? JSON.stringify({ ...status, reason: "InternalError", code: 500 }) : message;
    const body = Buffer.from(text);
    const head = Buffer.alloc(HEADER_BYTES);
    head.writeUInt32BE(this.errorStream, 0);
    head.writeUInt32BE(body.length, 4);
    head.writeUInt8(FIN, 4);
    return Buffer.concat([head, body]);
  }

  private track(frame: Frame): void {
    if (frame.streamId !== this.errorStream) return;
    if (!frame.control) this.isReported ||= frame.length > 0 || (frame.flags & FIN) !== 0;
    else if (frame.type === RST_STREAM) this.isReported = true;
    else if (frame.type === SYN_REPLY) this.isReported ||= (frame.flags & FIN) !== 0;
  }
}

/** Parses the frame at an offset. Returns undefined if its header is incomplete. */
function frameAt(bytes: Buffer, at: number): Frame | undefined {
  if (bytes.length < at + HEADER_BYTES) return undefined;
  const control = (bytes.readUInt8(at) & CONTROL) !== 0;
  const length = bytes.readUIntBE(at + 5, 3);
  const flags = bytes.readUInt8(at + 4);
  if (!control) return { control, type: 0, flags, length, streamId: bytes.readUInt32BE(at) };
  // The payload of a per-stream control frame starts with the stream ID.
  if (length >= 4 && bytes.length < at + HEADER_BYTES + 4) return undefined;
  const streamId = length >= 4 ? bytes.readUInt32BE(at + HEADER_BYTES) & 0x7f_ff_ff_ff : 0;
  return { control, type: bytes.readUInt16BE(at + 2), flags, length, streamId };
}

/** Returns the stream protocol version negotiated by the runtime. */
export function versionOf(opened: TunnelOpened): number {
  const value = opened.headers.find(({ name }) => name.toLowerCase() === "x-stream-protocol-version")?.value ?? "";
  return Number(/^v(\d+)\.channel\.k8s\.io$/.exec(value)?.[1] ?? 1);
}
