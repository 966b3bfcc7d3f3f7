import type { KubeObject } from "@trireme/api";
import { pack } from "@trireme/bus";
import { expect, it } from "vitest";
import { FORMAT_GZIP, decodeObject, encodeObject, uncompressedBytes } from "./codec.ts";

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

it("limits the size before compression", () => {
  expect(() => encodeObject(objectOf(DEFINITION.kind, 1_500_000), FORMAT_GZIP)).toThrow("too large");
});

it("repairs times in maps and in the metadata of custom resources, and no other text", () => {
  const objects = (time: string) => {
    const metadata = { name: "a", resourceVersion: "7", managedFields: [{ time }] };
    return [
      { apiVersion: "policy/v1", kind: "PodDisruptionBudget", metadata, status: { disruptedPods: { a: time } } },
      { apiVersion: "example.com/v1", kind: "Event", metadata, eventTime: "2026-01-01t00:00:00z" },
    ];
  };
  const read = objects("2026-01-01t00:00:00z").map((object) => decodeObject(encodeObject(object), 7));
  expect(read).toEqual(objects("2026-01-01T00:00:00Z"));
});

it("reads integers of 64 bits, and those that earlier releases stored as floats, as clients send them", () => {
  const read = (spec: unknown[], format?: number) =>
    decodeObject(encodeObject({ ...DEFINITION, spec } as KubeObject, format), 7);
  const exact = [2n ** 53n, -(2n ** 53n), 2n ** 63n - 1n, -(2n ** 63n), 2 ** 53 - 1, 0.5, 1e19];
  expect(read(exact)).toMatchObject({ spec: exact });
  expect(read([1e18])).toMatchObject({ spec: [10n ** 18n] });
  expect(read([0.5, -1e18], FORMAT_GZIP)).toMatchObject({ spec: [0.5, -(10n ** 18n)] });
});

it.each([
  ["the first byte of a float", "\u02c0".repeat(500_000)],
  ["escapes and a long number", `${"\u0001".repeat(1_000_000)} 1234567890123456 `],
])("decodes text with %s about as fast as other text", (_, text) => {
  const cpuMicros = (a: string): number => {
    // The length of `b` is stored as the first two bytes of a large float.
    const data = { a, b: "b".repeat(0xcb43) };
    const value = encodeObject({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "a" }, data } as KubeObject);
    const times = Array.from({ length: 5 }, () => {
      const before = process.threadCpuUsage();
      decodeObject(value, 7);
      const { user, system } = process.threadCpuUsage(before);
      return user + system;
    });
    return Math.min(...times);
  };
  expect(cpuMicros(text)).toBeLessThan(cpuMicros("\u00e9".repeat(500_000)) * 2 + 5000);
});
