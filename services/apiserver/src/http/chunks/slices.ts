/**
 * Maximum size of a single write. The next write waits for the connection to drain, which bounds the memory held for a
 * slow client. With its HTTP framing, a slice fits into four TLS records.
 */
export const SLICE_BYTES = 63 * 1024;

/** Shorter slices would waste most of a block, for each of the watches that send an event at once. */
const MIN_REUSED_BYTES = SLICE_BYTES / 2;
const MAX_FREE_BLOCKS = 32;

/** Without reuse, a list would allocate its whole size, and cause a full garbage collection every few lists. */
const freeBlocks: Buffer[] = [];

/** An empty piece after which the writer yields to other requests, although its slice is not full. */
export const PAUSE = Buffer.alloc(0);

export interface Slice {
  readonly bytes: Buffer;
  /** Lets a later slice overwrite `bytes`. Optional; call it at most once. */
  readonly release?: () => void;
}

/** Coalesces small chunks and splits large ones into slices of {@link SLICE_BYTES}. */
export function* slicesOf(pieces: Iterable<Buffer>): Generator<Slice> {
  let parts: Buffer[] = [];
  let size = 0;
  for (const piece of pieces) {
    if (piece === PAUSE) yield { bytes: PAUSE };
    for (let from = 0; from < piece.length;) {
      const room = SLICE_BYTES - size;
      const part = from === 0 && piece.length <= room ? piece : piece.subarray(from, from + room);
      parts.push(part);
      size += part.length;
      from += part.length;
      if (size < SLICE_BYTES) continue;
      yield join(parts, size);
      parts = [];
      size = 0;
    }
  }
  if (size > 0) yield join(parts, size);
}

function join(parts: readonly Buffer[], size: number): Slice {
  if (parts.length === 1) return { bytes: parts[0]! };
  if (size < MIN_REUSED_BYTES) return { bytes: Buffer.concat(parts, size) };
  const block = freeBlocks.pop() ?? Buffer.allocUnsafeSlow(SLICE_BYTES);
  let at = 0;
  for (const part of parts) {
    block.set(part, at);
    at += part.length;
  }
  const release = (): void => void (freeBlocks.length < MAX_FREE_BLOCKS && freeBlocks.push(block));
  return { bytes: block.subarray(0, size), release };
}
