import { randomBytes } from "node:crypto";
import type { KubeObject } from "@trireme/api";
import { pack } from "@trireme/bus";
import { expect, it } from "vitest";
import { FORMAT_BYTES, FORMAT_GZIP, decodeObject, encodeObject, uncompressedBytes } from "./codec.ts";

const objectOf = (kind: string, bytes = 50_000) => ({ kind, metadata: { name: "a" }, spec: "x".repeat(bytes) });
const DEFINITION = objectOf("CustomResourceDefinition");
const DECODED = { ...DEFINITION, metadata: { name: "a", resourceVersion: "7" } };
const UNCOMPRESSED = Buffer.concat([Buffer.from([1, 0]), pack(DEFINITION)]);

it("compresses definitions, and reports their size without compression", () => {
  // Values arrive as views into larger messages.
  const value = Buffer.concat([Buffer.alloc(3), encodeObject(DEFINITION, FORMAT_GZIP), Buffer.alloc(3)]).subarray(
    3,
    -3,
  );
  expect(value.length).toBeLessThan(1000);
  expect(uncompressedBytes(value)).toBe(UNCOMPRESSED.length - 2);
  expect(decodeObject(value, 7)).toEqual(DECODED);
});

it("reads definitions that were stored without compression", () => {
  expect(decodeObject(UNCOMPRESSED, 7)).toEqual(DECODED);
});

it("uses the format of the first release by default", () => {
  expect(encodeObject(objectOf("ConfigMap"))[0]).toBe(1);
});

it("stores the long values of a Secret as bytes, and returns the texts that were written", () => {
  // A byte order mark and the start of a large float take other paths of the decoder.
  const marks = Buffer.of(0xef, 0xbb, 0xbf, 0xcb, 0x43);
  const long = Buffer.concat([marks, randomBytes(30_000)]).toString("base64");
  const data = { long, short: "eA==", odd: "QR==".padStart(2000, "A") };
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "a", resourceVersion: "7" }, data };
  const value = encodeObject(secret, FORMAT_BYTES);
  expect(value.length).toBeLessThan(33_000);
  expect(JSON.stringify(decodeObject(value, 7))).toBe(JSON.stringify(secret));
});

it("limits the size before compression", () => {
  expect(() => encodeObject(objectOf(DEFINITION.kind, 1_500_000), FORMAT_GZIP)).toThrow("too large");
});

it("reads integers of 64 bits", () => {
  const read = (spec: unknown[], format?: number) =>
    decodeObject(encodeObject({ ...DEFINITION, spec } as KubeObject, format), 7);
  const exact = [2n ** 53n, -(2n ** 53n), 2n ** 63n - 1n, -(2n ** 63n), 2 ** 53 - 1, 0.5, 1e19];
  expect(read(exact)).toMatchObject({ spec: exact });
  expect(read(exact, FORMAT_GZIP)).toMatchObject({ spec: exact });
});
