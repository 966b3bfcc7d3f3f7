import { describe, expect, it } from "vitest";
import { BlockAllocator, unshared } from "./block-allocator.ts";

describe("BlockAllocator", () => {
  it("returns separate memory in few blocks, and none for a byte string that would waste a block", () => {
    const memory = new BlockAllocator();
    const sources = Array.from({ length: 1400 }, (_, i) => new Uint8Array(1 + i).fill(i % 251));
    const copies = sources.map((source) => memory.copy(source));
    expect(copies.every((copy, i) => copy.equals(sources[i]!))).toBe(true);
    expect(new Set(copies.map(({ buffer }) => buffer)).size).toBe(2);
    const large = memory.copy(new Uint8Array(100_000));
    expect(large.buffer.byteLength).toBe(100_000);
  });
});

it("copies a view only if it retains much more than itself", () => {
  const block = new Uint8Array(1000).fill(1);
  expect(unshared(block.subarray(10)).buffer).toBe(block.buffer);
  expect(unshared(block.subarray(100)).buffer.byteLength).toBe(900);
});
