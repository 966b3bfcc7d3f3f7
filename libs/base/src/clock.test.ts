import { expect, it, vi } from "vitest";
import { type Clock, ManualClock, afterIterations } from "./index.ts";

it("afterIterations expires on time, unless it is cancelled", () => {
  const clock = new ManualClock();
  const [kept, cancelled] = [vi.fn(), vi.fn()];
  afterIterations(clock, 1000, kept);
  const cancel = afterIterations(clock, 1000, cancelled);
  clock.advance(999);
  cancel();
  expect(kept).not.toHaveBeenCalled();
  clock.advance(1);
  expect([kept.mock.calls.length, cancelled.mock.calls.length]).toEqual([1, 0]);
});

it("afterIterations does not expire during one stall of the process", () => {
  const manual = new ManualClock();
  let stallMs = 5000;
  const stalling: Clock = {
    now: () => manual.now(),
    monotonic: () => manual.monotonic(),
    after: (ms, callback) => manual.after(Math.max(ms, stallMs), callback),
  };
  const onTimeout = vi.fn();
  afterIterations(stalling, 1000, onTimeout);
  stallMs = 0;
  manual.advance(5500);
  expect(onTimeout).not.toHaveBeenCalled();
  manual.advance(500);
  expect(onTimeout).toHaveBeenCalledOnce();
});
