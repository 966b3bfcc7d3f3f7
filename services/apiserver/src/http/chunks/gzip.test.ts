import { randomBytes } from "node:crypto";
import { measureMemory } from "node:vm";
import { gunzipSync } from "node:zlib";
import { expect, it } from "vitest";
import { gzipOf } from "./gzip.ts";

async function compress(pieces: readonly Buffer[]): Promise<Buffer> {
  const parts: Buffer[] = [];
  for await (const part of gzipOf(pieces)) parts.push(Buffer.concat(part));
  return Buffer.concat(parts);
}

const text = (bytes: number): Buffer => Buffer.alloc(bytes, '{"name":"web"},');
const noise = (bytes: number): Buffer => Buffer.from(randomBytes(bytes).toString("base64").slice(0, bytes));

it.each([0, 1, 65_535, 65_536, 262_139, 262_140, 262_141, 1_000_000])("keeps %i bytes of each sort", async (bytes) => {
  for (const pieces of [[text(bytes)], [noise(bytes)], [text(bytes), Buffer.of(), noise(bytes), text(bytes)]]) {
    expect(gunzipSync(await compress(pieces)).equals(Buffer.concat(pieces))).toBe(true);
  }
});

it("compresses the text of a response, and stores its random data", async () => {
  const { length } = await compress([noise(4 * 262_140), text(4 * 262_140)]);
  expect(length - 4 * 262_140).toBeGreaterThan(0);
  expect(length - 4 * 262_140).toBeLessThan(20_000);
});

it("retains no part that was sent", async () => {
  const blocks = gzipOf([text(8 * 262_140)]);
  const next = async () => new WeakRef((await blocks.next()).value as object);
  await next();
  const sent = await next();
  for (let i = 0; i < 4; i++) await next();
  await measureMemory({ execution: "eager" });
  expect(sent.deref() === undefined).toBe(true);
  await blocks.return(undefined);
});
