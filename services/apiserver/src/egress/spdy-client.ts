/**
 * Minimal SPDY/3.1 client for the streaming servers of container runtimes. Flow control is not implemented. Headers are
 * sent as stored (uncompressed) deflate blocks.
 */
import { ReadBuffer } from "@trireme/base";

const HEADER_BYTES = 8;
const CONTROL = 0x80;
/** SPDY version 3, with the control bit set. */
const VERSION = 0x80_03;
const SYN_STREAM = 1;
const RST_STREAM = 3;
const PING = 6;
const FIN = 0x01;
const NO_HEADERS = Buffer.alloc(0);

/** Maximum frame size. Runtimes write about 10 KB at once. */
const MAX_FRAME_BYTES = 1024 * 1024;

/** RFC 1950: deflate with the smallest window and no dictionary. Precedes the first header block. */
const ZLIB_HEADER = Buffer.from([0x78, 0x01]);
/** RFC 1951: an empty stored block, which flushes the decompressor. */
const FLUSH = Buffer.from([0x00, 0x00, 0x00, 0xff, 0xff]);

export type SpdyEvent =
  | { readonly type: "data"; readonly stream: number; readonly data: Buffer }
  /** The server has ended the stream. */
  | { readonly type: "end"; readonly stream: number }
  | { readonly type: "reset"; readonly stream: number }
  /** Bytes to send to the server. */
  | { readonly type: "reply"; readonly bytes: Buffer };

export class SpdyClient {
  private nextStream = 1;
  private hasHeader = false;
  private readonly received = new ReadBuffer();

  /** Returns the id of a new stream, and the bytes that open it. Header names must be lower-case. */
  open(headers: Readonly<Record<string, string>>): { readonly stream: number; readonly bytes: Buffer } {
    const stream = this.nextStream;
    this.nextStream += 2;
    const pairs = Object.entries(headers);
    const parts = [uint32(pairs.length)];
    for (const text of pairs.flat()) parts.push(uint32(Buffer.byteLength(text)), Buffer.from(text));
    const block = Buffer.concat(parts);
    const stored = Buffer.alloc(5);
    stored.writeUInt16LE(block.length, 1);
    stored.writeUInt16LE(~block.length & 0xff_ff, 3);
    const compressed = Buffer.concat([this.hasHeader ? NO_HEADERS : ZLIB_HEADER, stored, block, FLUSH]);
    this.hasHeader = true;
    // Stream id, associated stream 0, priority and slot.
    const body = Buffer.concat([uint32(stream), Buffer.alloc(6), compressed]);
    return { stream, bytes: Buffer.concat([controlHead(SYN_STREAM, body.length), body]) };
  }

  /** Returns a data frame. `end` ends the stream. */
  data(stream: number, data: Buffer, end = false): Buffer {
    const head = Buffer.alloc(HEADER_BYTES);
    head.writeUInt32BE(stream, 0);
    head.writeUInt32BE(data.length, 4);
    head.writeUInt8(end ? FIN : 0, 4);
    return Buffer.concat([head, data]);
  }

  /** Parses data from the server. Throws for frames that are too large. */
  push(piece: Buffer): SpdyEvent[] {
    const bytes = this.received.append(piece);
    const events: SpdyEvent[] = [];
    let at = 0;
    while (bytes.length >= at + HEADER_BYTES) {
      const length = bytes.readUIntBE(at + 5, 3);
      if (length > MAX_FRAME_BYTES) throw new Error(`a frame of ${length} bytes exceeds the limit`);
      const end = at + HEADER_BYTES + length;
      if (bytes.length < end) break;
      read(bytes.subarray(at, end), events);
      at = end;
    }
    this.received.take(at);
    return events;
  }
}

function read(frame: Buffer, events: SpdyEvent[]): void {
  const body = frame.subarray(HEADER_BYTES);
  const isLast = (frame.readUInt8(4) & FIN) !== 0;
  if ((frame.readUInt8(0) & CONTROL) === 0) {
    const stream = frame.readUInt32BE(0);
    if (body.length > 0) events.push({ type: "data", stream, data: body });
    if (isLast) events.push({ type: "end", stream });
    return;
  }
  const type = frame.readUInt16BE(2);
  if (type === PING) events.push({ type: "reply", bytes: Buffer.from(frame) });
  if (type === RST_STREAM && body.length >= 4) events.push({ type: "reset", stream: body.readUInt32BE(0) });
}

function controlHead(type: number, length: number): Buffer {
  const head = Buffer.alloc(HEADER_BYTES);
  head.writeUInt16BE(VERSION, 0);
  head.writeUInt16BE(type, 2);
  head.writeUInt32BE(length, 4);
  return head;
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value, 0);
  return bytes;
}
