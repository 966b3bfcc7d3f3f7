import { expect, it } from "vitest";
import { WatchPacer } from "./watch-pacer.ts";

it("does not delay a single watch, even at 1,000 events per second", () => {
  const pacer = new WatchPacer();
  for (let nowMs = 0; nowMs < 1000; nowMs++) expect(pacer.wrote(2, nowMs * 2)).toBe(0);
});

it("spreads the next writes of many watches over at most 250 ms, and then recovers", () => {
  const pacer = new WatchPacer();
  const pauses = Array.from({ length: 1000 }, () => pacer.wrote(2, 0));
  expect([pauses[0], pauses[99], pauses[999]]).toEqual([0, 125, 250]);
  expect(pacer.wrote(2, 250)).toBe(0);
});

it("does not delay watches that keep up with their events", () => {
  const pacer = new WatchPacer();
  for (let watch = 0; watch < 1000; watch++) expect(pacer.wrote(1, 0)).toBe(0);
});
