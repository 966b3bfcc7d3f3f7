import { type Block, formatBlock } from "./ipv4.ts";

/** Number of addresses in a /24. */
const BLOCK_SIZE = 256;

/**
 * The default pod range. Its first 256 nodes get a /24 and the others a /25, which holds 125 pods. That makes room for
 * 1,792 nodes instead of 1,024. A wider range would include 10.240.0.0/16, a common network of cloud machines.
 */
const SPLIT_RANGE = "10.244.0.0/14";
const UNSPLIT_BLOCKS = 256;

/** Yields the nodes' pod CIDRs in the order of allocation, each with the /24 that contains it. */
export function* nodeBlocks(range: Block): Generator<{ readonly value: string; readonly enclosing: string }> {
  const splitFrom = formatBlock(range) === SPLIT_RANGE ? UNSPLIT_BLOCKS * BLOCK_SIZE : Infinity;
  for (let offset = 0; offset + BLOCK_SIZE <= range.size; offset += BLOCK_SIZE) {
    const first = range.first + offset;
    const enclosing = formatBlock({ first, size: BLOCK_SIZE });
    const size = offset < splitFrom ? BLOCK_SIZE : BLOCK_SIZE / 2;
    for (let at = first; at < first + BLOCK_SIZE; at += size)
      yield { value: formatBlock({ first: at, size }), enclosing };
  }
}
