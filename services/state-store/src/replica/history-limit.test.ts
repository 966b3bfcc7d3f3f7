import { describe, expect, it } from "vitest";
import { HistoryLimit } from "./history-limit.ts";

/**
 * Simulates adding `bytes` of history per revision, compacting on demand. Returns the history size after each write.
 */
function write(limit: HistoryLimit, revisions: number, bytes: number, live = 0): number[] {
  const histories: number[] = [];
  let compacted = 0;
  for (let revision = 1; revision <= revisions; revision++) {
    const old = limit.check({ revision, writtenBytes: revision * bytes }, (revision - compacted) * bytes, live);
    if (old !== undefined) compacted = old;
    histories.push((revision - compacted) * bytes);
  }
  return histories;
}

describe("HistoryLimit", () => {
  it("keeps the history between a minimum and the limit", () => {
    const histories = write(new HistoryLimit(8000), 10_000, 10);
    // The limit can be exceeded by one sampling interval.
    expect(Math.max(...histories)).toBeLessThanOrEqual(9000);
    expect(Math.min(...histories.slice(900))).toBeGreaterThanOrEqual(3000);
  });

  it("allows more history with many live keys", () => {
    expect(Math.max(...write(new HistoryLimit(8000), 10_000, 10, 80_000))).toBeGreaterThan(19_000);
  });

  it("requests no compaction below the limit or without one", () => {
    const limit = new HistoryLimit(8000);
    for (let i = 1; i < 1000; i++) expect(limit.check({ revision: i, writtenBytes: 100 * i }, 7999, 0)).toBeUndefined();
    expect(new HistoryLimit(0).check({ revision: 1, writtenBytes: 1e12 }, 1e12, 0)).toBeUndefined();
  });

  it("keeps a limited number of samples", () => {
    const limit = new HistoryLimit(8000);
    for (let i = 1; i < 100_000; i++) limit.check({ revision: i, writtenBytes: 100 * i }, 0, 0);
    expect(limit.size).toBeLessThanOrEqual(8);
  });
});
