import { describe, expect, it } from "vitest";
import { streamCodec } from "./messages.ts";
import { StreamKey, StreamSigner } from "./stream-proof.ts";

const NOW = 1_800_000_000_000;
const signer = new StreamSigner();
const key = new StreamKey(signer.publicKey);
const bookmark = (seq: number) => ({ v: 1, kind: "bookmark", epoch: "1", seq, revision: 1 }) as const;
const batchOf = (length: number) =>
  Array.from({ length }, (_, i) => ({ subject: `s${i}`, payload: streamCodec.encode(bookmark(i)) }));

describe("stream proofs", () => {
  it.each([1, 2, 5, 64, 65])("verify each of %i messages alone, which a consumer without proofs decodes", (count) => {
    const signed = signer.sign(batchOf(count), NOW);
    expect(signed).toHaveLength(count);
    for (const [i, { payload }] of signed.entries()) {
      expect(key.verifies(`s${i}`, payload, NOW)).toBe(true);
      expect(streamCodec.decode(payload)).toMatchObject(bookmark(i));
    }
  });

  it("reject any other byte, length, subject, key or time, also after the original was verified", () => {
    const { payload } = signer.sign(batchOf(3), NOW)[0]!;
    expect(key.verifies("s0", payload, NOW)).toBe(true);
    for (const [i, byte] of payload.entries()) {
      for (const changed of [payload.with(i, byte ^ 1), payload.subarray(0, i), payload.subarray(i + 1)]) {
        expect(key.verifies("s0", changed, NOW)).toBe(false);
      }
    }
    expect(key.verifies("s1", payload, NOW)).toBe(false);
    expect(new StreamKey(new StreamSigner().publicKey).verifies("s0", payload, NOW)).toBe(false);
    for (const offset of [-30_001, 30_001]) expect(key.verifies("s0", payload, NOW + offset)).toBe(false);
  });
});
