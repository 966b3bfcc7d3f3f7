/** Writes gzip (RFC 1952) in independent blocks, and stores those that would hardly shrink. */
import { constants, crc32, createDeflateRaw } from "node:zlib";
import { isCompressible } from "../../storage/compressible.ts";
import { PAUSE } from "./slices.ts";

/** A stored block of deflate has at most 65,535 bytes (RFC 1951, section 3.2.4). */
const STORED_BYTES = 0xffff;

/** A response holds two blocks while its client reads. Each block costs a call of the thread pool. */
const BLOCK_BYTES = 4 * STORED_BYTES;

const HEADER = Buffer.of(0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff);
const LAST_BLOCK = Buffer.of(1, 0, 0, 0xff, 0xff);

/**
 * Level 1 is several times faster than higher ones and compresses nearly as well. The flush ends each block on a whole
 * byte, and keeps the next one from referring to it.
 */
const DEFLATE = { level: 1, flush: constants.Z_FULL_FLUSH };

/**
 * Yields the gzip form of `pieces` in parts. A part is overwritten once the next one is requested. The thread pool
 * compresses a block while the caller sends the previous one.
 */
export async function* gzipOf(pieces: Iterable<Buffer>): AsyncGenerator<readonly Buffer[]> {
  const deflater = createDeflateRaw(DEFLATE);
  const output: Buffer[] = [];
  deflater.on("data", (part: Buffer) => output.push(part));
  // A race with one promise for the error would retain the output of all blocks.
  let settle: ((result: Buffer[] | Error) => void) | undefined;
  deflater.on("error", (error: Error) => settle?.(error));
  const deflate = (block: Buffer): Promise<Buffer[] | Error> =>
    new Promise((resolve) => {
      settle = resolve;
      deflater.write(block, (error) => resolve(error ?? output.splice(0)));
    });
  let checksum = 0;
  let size = 0;
  let pending: Buffer[] | Promise<Buffer[] | Error> = [HEADER];
  const previous = async (): Promise<Buffer[]> => {
    const parts = await pending;
    if (parts instanceof Error) throw parts;
    return parts;
  };
  try {
    for (const block of blocksOf(pieces)) {
      if (block === PAUSE) {
        yield [PAUSE];
        continue;
      }
      const parts = await previous();
      pending = isCompressible(block) ? deflate(block) : stored(block);
      checksum = crc32(block, checksum);
      size += block.length;
      yield parts;
    }
    const trailer = Buffer.alloc(8);
    trailer.writeUInt32LE(checksum);
    trailer.writeUInt32LE(size % 2 ** 32, 4);
    yield [...(await previous()), LAST_BLOCK, trailer];
  } finally {
    deflater.destroy();
  }
}

/** Copies the pieces into two buffers in turn, and yields each when it is full. */
function* blocksOf(pieces: Iterable<Buffer>): Generator<Buffer> {
  let block = Buffer.allocUnsafeSlow(BLOCK_BYTES);
  let other = Buffer.allocUnsafeSlow(BLOCK_BYTES);
  let size = 0;
  for (const piece of pieces) {
    if (piece === PAUSE) yield PAUSE;
    for (let from = 0; from < piece.length;) {
      const copied = piece.copy(block, size, from);
      from += copied;
      size = (size + copied) % BLOCK_BYTES;
      if (size > 0) continue;
      yield block;
      [block, other] = [other, block];
    }
  }
  if (size > 0) yield block.subarray(0, size);
}

function stored(block: Buffer): Buffer[] {
  const parts: Buffer[] = [];
  for (let from = 0; from < block.length; from += STORED_BYTES) {
    const part = block.subarray(from, from + STORED_BYTES);
    const { length } = part;
    parts.push(Buffer.of(0, length, length >> 8, ~length, ~length >> 8), part);
  }
  return parts;
}
