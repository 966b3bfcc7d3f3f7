/** Messages up to this size are copied into one buffer. */
const SMALL_BYTES = 64 * 1024;

/**
 * An encoded message held as chunks. grpc-js expects a Buffer, but uses only `byteLength` and `copy` to place it after
 * the 5-byte frame header. This avoids an extra copy, which for large lists would block the event loop for as long as
 * encoding does.
 */
export class ChunkedMessage {
  readonly byteLength: number;
  private readonly chunks: readonly Uint8Array[];

  constructor(chunks: readonly Uint8Array[]) {
    this.chunks = chunks;
    this.byteLength = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
  }

  /** Same as Buffer.copy. */
  copy(target: Uint8Array, targetStart: number): number {
    let at = targetStart;
    for (const chunk of this.chunks) {
      target.set(chunk, at);
      at += chunk.length;
    }
    return at - targetStart;
  }

  /** Returns a value for a grpc-js serializer: a real Buffer for small messages, and this object for large ones. */
  toBuffer(): Buffer {
    if (this.byteLength > SMALL_BYTES) return this as unknown as Buffer;
    const whole = Buffer.allocUnsafe(this.byteLength);
    this.copy(whole, 0);
    return whole;
  }
}
