import { ManualClock } from "@trireme/base";
import { expect, it } from "vitest";
import { WriteWindow } from "./write-window.ts";

function setup() {
  const clock = new ManualClock();
  const opened: number[] = [];
  const window = new WriteWindow(clock, () => opened.push(clock.monotonic()));
  window.sent([1n, 2n]);
  return { clock, opened, window };
}

it("opens once, with the last response of the batch", () => {
  const { clock, opened, window } = setup();
  for (const id of [1n, 3n]) window.received(id);
  expect(window.isOpen).toBe(false);
  window.received(2n);
  clock.advance(1000);
  expect([window.isOpen, opened.length]).toEqual([true, 1]);
});

it("opens after 50 ms without a response, and ignores the late responses", () => {
  const { clock, opened, window } = setup();
  clock.advance(50);
  window.sent([3n]);
  for (const id of [1n, 2n]) window.received(id);
  expect([window.isOpen, opened.length]).toEqual([false, 1]);
});
