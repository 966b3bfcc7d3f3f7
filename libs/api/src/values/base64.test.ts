import { expect, it } from "vitest";
import { fromBase64, isBase64, toBase64 } from "./base64.ts";

it("accepts exactly the texts of Go's standard encoding", () => {
  const pattern = /^(?:[A/]{4})*(?:[A/]{2}==|[A/]{3}=)?$/;
  let texts = [""];
  for (let length = 0; length <= 5; length++) {
    expect(texts.filter((text) => isBase64(text) !== pattern.test(text))).toEqual([]);
    texts = texts.flatMap((text) => ["A", "/", "=", " ", "-", "é"].map((next) => text + next));
  }
  for (const text of ["AA    ==", "AAAA    ", "AA==AAAA", "AA\tA\fAA="]) expect(isBase64(text), text).toBe(false);
});

it("encodes and decodes more bytes than one call takes", () => {
  const bytes = Uint8Array.from({ length: 20_000 }, (_, at) => at * 7);
  expect(toBase64(bytes)).toBe(Buffer.from(bytes).toString("base64"));
  expect(fromBase64(toBase64(bytes))).toEqual(bytes);
});
