import { ManualClock } from "@trireme/base";
import { RetentionClock } from "@trireme/system";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { expiredSnapshots, isNewestCopy, onlyFresh, policyOf } from "./retention.ts";

const MINUTE = 60_000;
const DAY = 1440 * MINUTE;
const snapshot = (at: number, arrivedAt = at, tags = ["scheduled"]) => ({ at, arrivedAt, tags });
type Volume = ReturnType<typeof snapshot>[];

function kept(volumes: Volume[], now: number, keepDays = 30): Volume[] {
  const expired = new Set(
    expiredSnapshots(
      volumes,
      policyOf(keepDays, (ms) => now - ms),
    ).flat(),
  );
  return volumes.map((all) => all.filter((one) => !expired.has(one)));
}

it("thins a backup per minute to about a hundred, with one for each day", () => {
  let all: Volume = [];
  for (let now = 0; now <= 40 * DAY; now += MINUTE) {
    all.push(snapshot(now));
    if (now % (240 * MINUTE) === 0) all = kept([all], now)[0]!;
  }
  expect(all.length).toBeLessThan(105);
  expect(new Set(all.map(({ at }) => Math.floor(at / DAY))).size).toBe(32);
  expect(all.slice(-30).map(({ at }) => (40 * DAY - at) / MINUTE)).toEqual([...Array(30).keys()].toReversed());
});

it("keeps the newest backup at any age, and no old draft", () => {
  const all = [snapshot(0), snapshot(MINUTE), snapshot(DAY, DAY, ["draft"])];
  expect(kept([all], 5 * DAY)).toEqual([all.slice(0, 2)]);
  expect(kept([all], 500 * DAY)).toEqual([[all[1]]]);
  expect(kept([all], 500 * DAY, -1)).toEqual([all.slice(0, 2)]);
});

it("keeps the newest backup and the last arrival of a copy, in which they have arrived in any order", () => {
  const all = [0, 3, 2, 1].map((minute, order) => snapshot(minute * MINUTE, 5 * DAY + order));
  expect(kept([all], 6 * DAY)).toEqual([[all[0], all[1], all[3]]]);
});

it("deletes and thins nothing after a start with the clock 40 days ahead", () => {
  const { cutoff } = new RetentionClock({ file: undefined, clock: new ManualClock(41 * DAY), log: silentLogger });
  const all = [snapshot(DAY), snapshot(DAY + MINUTE), snapshot(DAY + 2 * MINUTE), snapshot(DAY, DAY, ["draft"])];
  expect(expiredSnapshots([all], policyOf(30, cutoff))).toEqual([[]]);
});

it("does not thin requested backups", () => {
  const all = [0, 1, 2].map((n) => snapshot(n * MINUTE, n * MINUTE, []));
  expect(kept([all], 29 * DAY)).toEqual([all]);
});

it("keeps a whole set, although each volume has missed a backup", () => {
  const volumes = [
    [0, 2, 3, 4],
    [1, 2, 3, 5],
  ].map((all) => all.map((n) => snapshot(n * MINUTE)));
  expect(kept(volumes, 5 * DAY).map((all) => all.map(({ at }) => at / MINUTE))).toEqual([
    [0, 2, 4],
    [1, 2, 5],
  ]);
});

it("snapshots with false times displace no good one", () => {
  const now = 100 * DAY;
  const good = [10, 80, 90, 99].map((day) => snapshot(day * DAY + 500 * MINUTE));
  const flood = Array.from({ length: 2000 }, (_, n) => snapshot((n * DAY) / 10, now));
  expect(kept([[...flood, ...good], flood], now)[0]).toEqual(expect.arrayContaining(good));
});

it("a draft on another node does not supersede a repository", () => {
  expect(isNewestCopy([snapshot(1)], [[snapshot(2, 2, ["draft"])], []])).toBe(true);
  expect(isNewestCopy([snapshot(1)], [[snapshot(2)]])).toBe(false);
});

it("keeps the copy that a volume with max_loss names, and lets no copy displace a backup", () => {
  const copies = [1, 2, 59].map((minute) => ({
    ...snapshot(minute * MINUTE),
    tags: ["draft", "fresh"],
    id: `${minute}`,
  }));
  const backups = [snapshot(3 * MINUTE), snapshot(4 * MINUTE), snapshot(5 * MINUTE)];
  const policy = policyOf(30, (ms) => 60 * MINUTE - ms, ["1"]);
  expect(expiredSnapshots([[...copies, ...backups]], policy)).toEqual([[copies[1], backups[1]]]);
  expect(expiredSnapshots([[...copies, ...backups]], onlyFresh(policy))).toEqual([[copies[1]]]);
});
