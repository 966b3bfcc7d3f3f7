/** Size of a block. malloc maps blocks of this size separately, and returns them to the kernel when they are freed. */
const BLOCK_BYTES = 512 * 1024;

/** Larger buffers are allocated separately, since they would leave much of a block unused. */
const MAX_SHARED_BYTES = 16 * 1024;

/**
 * Arena allocator for buffers that are released in roughly FIFO order, such as log entries. A block is freed once all
 * its buffers are released. Individual allocations would fragment the heap and prevent malloc from returning memory to
 * the kernel.
 */
export class BlockAllocator {
  private block = Buffer.alloc(0);
  private used = 0;

  /** Returns uninitialized memory. */
  allocate(bytes: number): Buffer {
    if (bytes > MAX_SHARED_BYTES) return Buffer.allocUnsafeSlow(bytes);
    if (this.used + bytes > this.block.length) {
      this.block = Buffer.allocUnsafeSlow(BLOCK_BYTES);
      this.used = 0;
    }
    const start = this.used;
    this.used += bytes;
    return this.block.subarray(start, this.used);
  }

  copy(bytes: Uint8Array): Buffer {
    const copy = this.allocate(bytes.length);
    copy.set(bytes);
    return copy;
  }
}

/** Returns bytes that retain at most a sixteenth more memory than their own. Copies them out of a larger buffer. */
export function unshared(bytes: Uint8Array): Uint8Array {
  return bytes.buffer.byteLength - bytes.length <= bytes.length / 16 ? bytes : new Uint8Array(bytes);
}
