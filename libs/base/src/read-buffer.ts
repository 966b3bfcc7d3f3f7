import { TriremeError } from "./error.ts";

const EMPTY = Buffer.alloc(0);

/**
 * The unparsed bytes of a stream. Appending takes amortized linear time, whereas a `Buffer.concat` for each chunk takes
 * quadratic time if a peer sends a large message byte by byte. Returned bytes are never overwritten.
 */
export class ReadBuffer {
  private space: Buffer = EMPTY;
  private size = 0;

  /** The bytes that have not been taken. */
  get bytes(): Buffer {
    return this.space.subarray(0, this.size);
  }

  /** Adds a chunk, which the caller must not change afterwards. Returns {@link bytes}. */
  append(chunk: Buffer): Buffer {
    const size = this.size + chunk.length;
    if (this.size === 0) this.space = chunk;
    else if (size > this.space.length) this.space = Buffer.concat([this.bytes, chunk], size + this.size);
    else chunk.copy(this.space, this.size);
    this.size = size;
    return this.bytes;
  }

  /** Removes and returns the first `count` bytes, or all if there are fewer. */
  take(count = this.size): Buffer {
    const taken = this.bytes.subarray(0, count);
    this.size -= taken.length;
    this.space = this.size === 0 ? EMPTY : this.space.subarray(taken.length);
    return taken;
  }
}

/** Reads a stream to its end. Throws the error of `tooLarge` once it exceeds `maxBytes`. */
export async function readAtMost(
  stream: AsyncIterable<Uint8Array>,
  maxBytes: number,
  tooLarge = (): Error => new TriremeError("BadGateway", "the response is too large"),
): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of stream) {
    size += chunk.length;
    if (size > maxBytes) throw tooLarge();
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}
