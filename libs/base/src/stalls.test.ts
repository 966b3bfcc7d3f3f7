import { setImmediate } from "node:timers/promises";
import { describe, expect, it, vi } from "vitest";
import { type Clock, Keepalive, ManualClock, RunningClock } from "./index.ts";

/** Returns the clock of a process, and functions that let time pass while it runs or is stalled. */
function stallable(): { clock: Clock; run(ms: number): Promise<void>; stall(ms: number): void } {
  const manual = new ManualClock();
  let overdue: (() => void)[] | undefined;
  return {
    clock: {
      now: () => manual.now(),
      monotonic: () => manual.monotonic(),
      after(ms, callback) {
        let isCancelled = false;
        const fire = (): void => (isCancelled ? undefined : callback());
        manual.after(ms, () => (overdue === undefined ? fire() : overdue.push(fire)));
        return () => {
          isCancelled = true;
        };
      },
    },
    async run(ms) {
      for (let passed = 0; passed < ms; passed += 100) {
        manual.advance(100);
        await setImmediate();
      }
      await setImmediate();
    },
    stall(ms) {
      const due: (() => void)[] = (overdue = []);
      manual.advance(ms);
      overdue = undefined;
      for (const fire of due) fire();
    },
  };
}

describe("RunningClock", () => {
  it.each([0, 60_000])("expires a timeout after its running time, with a stall of %d ms", async (stallMs) => {
    const { clock, run, stall } = stallable();
    const running = new RunningClock(clock);
    running.start();
    const onTimeout = vi.fn();
    running.after(5000, onTimeout);
    stall(stallMs);
    await run(3900);
    expect(onTimeout).not.toHaveBeenCalled();
    await run(1100);
    expect(onTimeout).toHaveBeenCalledOnce();
    expect(running.monotonic()).toBeLessThan(6100);
  });
});

describe("Keepalive", () => {
  function silentPeer() {
    const observer = stallable();
    const ping = vi.fn(() => new Promise<boolean>(() => {}));
    const onTimeout = vi.fn();
    const keepalive = new Keepalive({ clock: observer.clock, ping, onTimeout });
    keepalive.sent();
    return { ...observer, keepalive, ping, onTimeout };
  }

  it("reports a silent peer after 1.5 s", async () => {
    const { run, onTimeout } = silentPeer();
    await run(1400);
    expect(onTimeout).not.toHaveBeenCalled();
    await run(100);
    expect(onTimeout).toHaveBeenCalledOnce();
  });

  it("does not count a stall of the observer", async () => {
    const { run, stall, keepalive, onTimeout } = silentPeer();
    await run(600);
    stall(60_000);
    await run(500);
    keepalive.received();
    await run(5000);
    expect(onTimeout).not.toHaveBeenCalled();
  });

  it("does not ping a peer that has responded", async () => {
    const { run, keepalive, ping } = silentPeer();
    await run(100);
    keepalive.received();
    await run(5000);
    expect(ping).not.toHaveBeenCalled();
  });
});
