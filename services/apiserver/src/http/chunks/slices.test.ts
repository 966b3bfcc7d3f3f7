import { expect, it } from "vitest";
import { SLICE_BYTES, slicesOf } from "./slices.ts";

const piecesOf = (fill: string): Buffer[] =>
  [10, 5000, 200_000, 1, 30_000].map((size, i) => Buffer.alloc(size, fill + i));

it("reuses the memory of a slice only after its release", () => {
  const held = [...slicesOf(piecesOf("held"))].map(({ bytes }) => bytes);
  const sent: Buffer[] = [];
  const blocks = new Set<ArrayBufferLike>();
  for (const { bytes, release } of slicesOf(piecesOf("sent"))) {
    expect(bytes.length).toBeLessThanOrEqual(SLICE_BYTES);
    sent.push(Buffer.from(bytes));
    if (release !== undefined) blocks.add(bytes.buffer);
    release?.();
  }
  expect(blocks.size).toBe(1);
  expect(Buffer.concat(held).equals(Buffer.concat(piecesOf("held")))).toBe(true);
  expect(Buffer.concat(sent).equals(Buffer.concat(piecesOf("sent")))).toBe(true);
});
