import { describe, expect, it, vi } from "vitest";
import {
  type Clock,
  ManualClock,
  TriremeError,
  afterIterations,
  pollUntil,
  repeat,
  retryUntil,
  within,
} from "./index.ts";

it("afterIterations expires on time, unless it is cancelled", () => {
  const clock = new ManualClock();
  const kept = vi.fn();
  const cancelled = vi.fn();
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

describe("pollUntil", () => {
  /** Returns options with a clock that skips each wait. */
  function instant() {
    const clock = new ManualClock();
    clock.after = (ms, callback) => {
      clock.advance(ms);
      callback();
      return () => undefined;
    };
    return { intervalMs: 10, timeoutMs: 25, clock };
  }

  it("returns the first result that is neither false nor undefined", async () => {
    const results = [false, undefined, 0, 1];
    expect(await pollUntil(() => results.shift(), instant())).toBe(0);
  });

  it("checks at once, and once more after the timeout", async () => {
    const options = instant();
    const times: number[] = [];
    expect(await pollUntil(() => void times.push(options.clock.monotonic()), options)).toBeUndefined();
    expect(times).toEqual([0, 10, 20, 30]);
  });

  it("throws Timeout with the message", async () => {
    const polling = pollUntil(() => false, { ...instant(), message: () => "late" });
    await expect(polling).rejects.toMatchObject({ code: "Timeout", message: "late" });
  });

  it.each([{}, { clock: new ManualClock() }])("throws the reason of an abort", async (options) => {
    const abort = new AbortController();
    const wait = { intervalMs: 60_000, timeoutMs: Infinity, signal: abort.signal, ...options };
    await expect(pollUntil(() => abort.abort(new Error("stop")), wait)).rejects.toThrow("stop");
  });

  it.each([
    ["ServiceUnavailable", 4],
    ["Forbidden", 1],
  ] as const)("throws %s after %i attempts", async (code, attempts) => {
    const request = vi.fn(() => Promise.reject(new TriremeError(code, "no")));
    await expect(retryUntil(request, { ...instant(), retryIf: (error) => error.retryable })).rejects.toMatchObject({
      code,
    });
    expect(request).toHaveBeenCalledTimes(attempts);
  });
});

it("repeat starts the next delay when the task has ended, and stops at an abort", async () => {
  const clock = new ManualClock();
  const stopping = new AbortController();
  const first = Promise.withResolvers<void>();
  const task = vi.fn(() => first.promise);
  const runsAfter = async (ms: number): Promise<number> => {
    clock.advance(ms);
    await new Promise(setImmediate);
    return task.mock.calls.length;
  };
  repeat(clock, stopping.signal, () => 10, task);
  expect([await runsAfter(9), await runsAfter(1), await runsAfter(50)]).toEqual([0, 1, 1]);
  first.resolve();
  expect([await runsAfter(0), await runsAfter(10)]).toEqual([1, 2]);
  stopping.abort();
  expect(await runsAfter(50)).toBe(2);
});

it("within returns the result, or undefined after the timeout", async () => {
  const clock = new ManualClock();
  expect(await within(clock, 10, Promise.resolve(1))).toBe(1);
  const late = within(clock, 10, new Promise(() => {}));
  clock.advance(10);
  expect(await late).toBeUndefined();
});
