// Buffers of the generated code. Each ArrayBuffer costs a call of malloc, and brings a full garbage collection closer.
import { BinaryWriter } from "@bufbuild/protobuf/wire";

/** A writer keeps the buffer of its largest message, so it is not reused after a larger one than this. */
const MAX_REUSED_BYTES = 512 * 1024;

/** The default of all fields of type `bytes`. */
export const NO_BYTES: Buffer = Buffer.alloc(0);

/** Returns a Buffer that shares the memory of `bytes`. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

let idleWriter: BinaryWriter | undefined;

/** Encodes a message with one allocation. A new writer would grow its buffer in several steps. */
export function serialize<T>(type: { encode(message: T, writer: BinaryWriter): BinaryWriter }, message: T): Buffer {
  const writer = idleWriter ?? new BinaryWriter();
  // If encoding throws, the writer holds a partial message.
  idleWriter = undefined;
  const bytes = type.encode(message, writer).finish();
  if (bytes.length <= MAX_REUSED_BYTES) idleWriter = writer;
  return asBuffer(bytes);
}
