import * as fc from "fast-check";
import { expect, it } from "vitest";
import { canonicalTime, formatMicroTime, formatTime, parseTime } from "./time.ts";

it("formats and parses dates like the Date class", async () => {
  await fc.assert(
    fc.property(fc.integer({ min: -62_135_596_800, max: 253_402_300_799 }), (seconds) => {
      const text = new Date(seconds * 1000).toISOString().replace(".000Z", "Z");
      expect(formatTime(seconds * 1000)).toBe(text);
      expect(parseTime(text)).toBe(seconds * 1000);
    }),
  );
});

it("parses offsets and fractions, and rejects invalid times", () => {
  expect(parseTime("2026-11-22T12:30:00.25+02:30")).toBe(Date.UTC(2026, 10, 22, 10, 0, 0, 250));
  expect(formatMicroTime(Date.UTC(2026, 10, 22, 10, 0, 0, 250))).toBe("2026-11-22T10:00:00.250000Z");
  for (const bad of ["", "2026-02-29T00:00:00Z", "2026-13-01T00:00:00Z", "2026-11-22", "2026-11-22T10:00:00"]) {
    expect(parseTime(bad), bad).toBeUndefined();
  }
});

// Compared with Go's time.Parse. It accepts the last two, but cannot parse its own encoding of them.
it.each([
  ["2026-01-01t00:00:00z", undefined, undefined],
  ["2026-01-01T00:00:60Z", undefined, undefined],
  ["2026-01-01T24:00:00Z", undefined, undefined],
  ["2026-01-01T01:00:00.Z", undefined, undefined],
  ["2026-01-01T01:00:00+25:00", undefined, undefined],
  ["2026-01-01T01:00:00+24:60", "2025-12-31T00:00:00Z", undefined],
  ["2026-01-01T1:00:00Z", "2026-01-01T01:00:00Z", undefined],
  ["2026-01-01T01:00:00.123Z", "2026-01-01T01:00:00Z", undefined],
  ["2026-01-01T01:00:00.1234567891234Z", "2026-01-01T01:00:00Z", undefined],
  ["2026-01-01T01:00:00,123456Z", "2026-01-01T01:00:00Z", "2026-01-01T01:00:00.123456Z"],
  ["0000-01-01T00:00:00+01:00", undefined, undefined],
  ["9999-12-31T23:59:59-01:00", undefined, undefined],
])("reads %s as the Time %s and the MicroTime %s", (text, time, microTime) => {
  expect([canonicalTime("time", text), canonicalTime("microTime", text)]).toEqual([time, microTime]);
});
