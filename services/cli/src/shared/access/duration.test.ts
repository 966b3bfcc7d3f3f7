import { expect, it, onTestFinished, vi } from "vitest";
import { parseMoment } from "./duration.ts";

it.each([
  ["8:30", "2027-01-01T08:30"],
  ["23:00:05", "2026-12-31T23:00:05"],
])("takes %s for the last such time", (text, time) => {
  vi.setSystemTime("2027-01-01T09:00");
  onTestFinished(() => void vi.useRealTimers());
  expect(parseMoment(text)).toBe(Date.parse(time));
});
