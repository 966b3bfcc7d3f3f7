import { describe, expect, it } from "vitest";
import { ManualClock, PingTimeout } from "./index.ts";

/** Returns whether a response after `roundTripMs` is in time. */
async function ping(timeout: PingTimeout, clock: ManualClock, roundTripMs: number): Promise<boolean> {
  const pong = Promise.withResolvers<boolean>();
  const result = timeout.wait(pong.promise);
  clock.advance(roundTripMs);
  await new Promise(setImmediate);
  pong.resolve(true);
  await pong.promise;
  return result;
}

describe("PingTimeout", () => {
  it("grows after a late response, and returns to its minimum later", async () => {
    const clock = new ManualClock();
    const timeout = new PingTimeout(clock, 1000);
    expect(await ping(timeout, clock, 10)).toBe(true);
    expect(await ping(timeout, clock, 1500)).toBe(false);
    expect(await ping(timeout, clock, 1500)).toBe(true);
    expect(await ping(timeout, clock, 60_000)).toBe(false);
    expect(timeout.ms).toBe(8000);
    clock.advance(30_000);
    expect(timeout.ms).toBe(1000);
  });

  it("does not grow without a response", async () => {
    const clock = new ManualClock();
    const timeout = new PingTimeout(clock, 1000);
    const result = timeout.wait(new Promise(() => {}));
    clock.advance(1000);
    expect([await result, timeout.ms]).toEqual([false, 1000]);
  });
});
