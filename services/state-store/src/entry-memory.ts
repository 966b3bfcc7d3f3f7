import { BlockAllocator } from "@trireme/base";

/**
 * Allocator for log entry payloads, which are retained past the next snapshot. Payloads decoded from messages or files
 * must be copied here, since they would otherwise pin much larger buffers.
 */
export const entryMemory = new BlockAllocator();
