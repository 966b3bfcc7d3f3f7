/**
 * Writes gzip (RFC 1952) in independent blocks, and stores those that would hardly shrink. zlib needs 35 ms for each MB
 * of such data, like the releases of helm, and saves only the quarter that base64 has added.
 */
import { promisify } from "node:util";
import { constants, crc32, deflateRaw, deflateRawSync } from "node:zlib";

/** A stored block of deflate has at most 65,535 bytes (RFC 1951, section 3.2.4). */
const STORED_BYTES = 0xffff;

/** A response holds this much while its client reads. Each block costs a call of the thread pool. */
const BLOCK_BYTES = 4 * STORED_BYTES;
const SAMPLE_BYTES = 4096;

const HEADER = Buffer.of(0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff);
const LAST_BLOCK = Buffer.of(1, 0, 0, 0xff, 0xff);

/** Level 1 is several times faster than higher ones and compresses nearly as well. The flush ends on a whole byte. */
const DEFLATE = { level: 1, finishFlush: constants.Z_SYNC_FLUSH, chunkSize: 64 * 1024 };
const deflate = promisify(deflateRaw);

/** Yields the gzip form of `pieces` in parts. A part is overwritten once the next one is requested. */
export async function* gzipOf(pieces: Iterable<Buffer>): AsyncGenerator<readonly Buffer[]> {
  let [head, checksum, size] = [[HEADER], 0, 0];
  for (const block of blocksOf(pieces)) {
    checksum = crc32(block, checksum);
    size += block.length;
    yield [...head, ...(isCompressible(block) ? [await deflate(block, DEFLATE)] : stored(block))];
    head = [];
  }
  const trailer = Buffer.alloc(8);
  trailer.writeUInt32LE(checksum);
  trailer.writeUInt32LE(size % 2 ** 32, 4);
  yield [...head, LAST_BLOCK, trailer];
}

/** Copies the pieces into one buffer, and yields it whenever it is full. */
function* blocksOf(pieces: Iterable<Buffer>): Generator<Buffer> {
  const block = Buffer.allocUnsafeSlow(BLOCK_BYTES);
  let size = 0;
  for (const piece of pieces) {
    for (let from = 0; from < piece.length;) {
      const copied = piece.copy(block, size, from);
      from += copied;
      size = (size + copied) % BLOCK_BYTES;
      if (size === 0) yield block;
    }
  }
  if (size > 0) yield block.subarray(0, size);
}

/** Whether a sample from the middle shrinks by half. */
function isCompressible(block: Buffer): boolean {
  const sample = block.subarray(block.length >> 1).subarray(0, SAMPLE_BYTES);
  return deflateRawSync(sample, { level: 1, windowBits: 12, memLevel: 5 }).length < sample.length / 2;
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
