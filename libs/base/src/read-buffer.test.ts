import { Readable } from "node:stream";
import { expect, it } from "vitest";
import { ReadBuffer, createPrng } from "./index.ts";
import { readAtMost } from "./read-buffer.ts";

it("returns each byte once and in order, and does not overwrite those that it has returned", () => {
  const random = createPrng(1);
  const sent = Buffer.from(Array.from({ length: 5000 }, (_, i) => i % 251));
  const buffer = new ReadBuffer();
  const taken: Buffer[] = [];
  for (let at = 0; at < sent.length;) {
    buffer.append(Buffer.from(sent.subarray(at, (at += random.int(0, 20)))));
    taken.push(buffer.take(random.int(0, 20)));
  }
  expect(Buffer.concat([...taken, buffer.take()])).toEqual(sent);
  expect(buffer.bytes).toHaveLength(0);
});

it("copies a message that arrives byte by byte only a few times", () => {
  const buffer = new ReadBuffer();
  const copies = new Set(Array.from({ length: 65_536 }, () => buffer.append(Buffer.of(1)).buffer));
  expect(copies.size).toBeLessThan(20);
});

it("readAtMost reads a stream up to its limit, and rejects a longer stream", async () => {
  const stream = (): Readable => Readable.from([Buffer.from("ab"), Buffer.from("cd")]);
  expect(String(await readAtMost(stream(), 4))).toBe("abcd");
  await expect(readAtMost(stream(), 3)).rejects.toThrow("the response is too large");
});
