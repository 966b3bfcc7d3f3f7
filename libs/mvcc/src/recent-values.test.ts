import { BlockAllocator } from "@trireme/base";
import { expect, it } from "vitest";
import { RecentValues } from "./recent-values.ts";

/** Retains one value from each entry of a log of 32 MiB. */
function retainAll(entryBytes: number, valueBytes: number) {
  const log = new BlockAllocator();
  const recent = new RecentValues();
  const values = Array.from({ length: (32 * 1024 * 1024) / entryBytes }, (_, i) =>
    log.allocate(entryBytes).fill(i).subarray(0, valueBytes),
  );
  const retained = values.map((value) => recent.retain(value));
  expect(Buffer.concat(retained).equals(Buffer.concat(values))).toBe(true);
  const blocks = new Set(retained.map(({ buffer }) => buffer));
  return {
    sharedFraction: retained.filter((value, i) => value === values[i]).length / values.length,
    amplification: [...blocks].reduce((sum, { byteLength }) => sum + byteLength, 0) / (values.length * valueBytes),
  };
}

it.each([
  [1600, 1300],
  [100_000, 99_000],
])("shares the memory of entries of %i bytes with values of %i", (entryBytes, valueBytes) => {
  expect(retainAll(entryBytes, valueBytes).sharedFraction).toBeGreaterThan(0.9);
});

it.each([
  [1600, 200],
  [1600, 900],
  [100_000, 20_000],
])("limits the memory that is retained of entries of %i bytes with values of %i", (entryBytes, valueBytes) => {
  expect(retainAll(entryBytes, valueBytes).amplification).toBeLessThan(1.6);
});
