import { randomBytes } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import { queryObjects } from "node:v8";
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

it("does not retain the parts that it has yielded, while a client reads the rest slowly", async () => {
  const response = gzipOf([text(20 * 262_140)]);
  const sent: WeakRef<Buffer>[] = [];
  for (let i = 0; i < 10; i++) sent.push(new WeakRef((await response.next()).value[0]));
  await setImmediate();
  // Runs a full garbage collection, which needs a new process to be quick.
  queryObjects(WeakRef);
  expect(sent.slice(1, 8).filter((part) => part.deref() !== undefined).length).toBe(0);
  await response.return(undefined);
});
