import { BlockAllocator } from "@trireme/base";

/** Maximum bytes of memory that stay referenced for each byte of a value. */
const MAX_AMPLIFICATION = 1.5;

/** Limits the waste that earlier values, which may be compacted by now, allow for later ones. */
const MAX_CREDIT_BYTES = 2 * 1024 * 1024;

/**
 * Memory for the values that were written since the last compaction. A value is a view into a block of log entries,
 * which the log retains for about as long, so a copy would double its memory. But a view retains its whole block, which
 * may consist of failed transactions. Values therefore earn credit, and are copied unless it covers their block.
 */
export class RecentValues {
  private readonly copies = new BlockAllocator();
  private creditBytes = 0;
  /** The block of the last value. Its first value decides: a later one would pay for all of it, and use only a part. */
  private block: ArrayBufferLike | undefined;
  private isCharged = false;

  /** Returns the value or a copy of it. The caller must not change its bytes afterwards. */
  retain(value: Uint8Array): Uint8Array {
    const { buffer, length } = value;
    if (length === 0) return this.copies.copy(value);
    this.creditBytes = Math.min(this.creditBytes, MAX_CREDIT_BYTES) + length * MAX_AMPLIFICATION;
    if (buffer !== this.block) {
      this.block = buffer;
      this.isCharged = buffer.byteLength <= this.creditBytes;
      if (this.isCharged) this.creditBytes -= buffer.byteLength;
    }
    if (this.isCharged) return value;
    this.creditBytes -= length;
    return this.copies.copy(value);
  }
}
