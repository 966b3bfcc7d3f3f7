import { measureMemory } from "node:vm";
import { describe, expect, it, vi } from "vitest";
import { collectWhenIdle } from "./collection.ts";
import { ManualClock } from "./manual-clock.ts";

// V8 also collects on its own, so freed memory alone proves nothing.
vi.mock("node:vm", { spy: true });

const MB = 1024 * 1024;
const usedMb = (): number => process.memoryUsage().arrayBuffers / MB;

describe("collectWhenIdle", () => {
  it("frees memory that is no longer used", async () => {
    const clock = new ManualClock();
    const stop = collectWhenIdle(clock);
    const before = usedMb();
    const buffers = Array.from({ length: 40 }, () => new Uint8Array(MB).fill(1));
    expect(usedMb() - before).toBeGreaterThan(30);
    buffers.length = 0;
    clock.advance(31_000);
    expect(measureMemory).toHaveBeenCalledOnce();
    await expect.poll(() => usedMb() - before).toBeLessThan(10);
    stop();
  });

  it("collects again after some minutes without growth, since memory can expire", () => {
    vi.mocked(measureMemory).mockClear();
    const clock = new ManualClock();
    const stop = collectWhenIdle(clock);
    clock.advance(180_000);
    const earlier = vi.mocked(measureMemory).mock.calls.length;
    clock.advance(180_000);
    expect(measureMemory).toHaveBeenCalledTimes(earlier + 1);
    stop();
  });
});
