import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Clock, ManualClock, msUntilExpired, onClockStep } from "@trireme/base";
import { afterEach, beforeEach, expect, it } from "vitest";
import { RetentionClock } from "./retention-clock.ts";

const HOUR = 3600_000;
const DAY = 24 * HOUR;

let dir: string;
let time: ManualClock;
let skew: number;
const clock: Clock = {
  now: () => time.now() + skew,
  monotonic: () => time.monotonic(),
  after: (ms, callback) => time.after(ms, callback),
};

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "retention-"));
  time = new ManualClock(Date.UTC(2026, 0));
  skew = 0;
});
afterEach(() => rmSync(dir, { recursive: true }));

const boot = (): RetentionClock =>
  new RetentionClock({ file: join(dir, "clock"), clock, log: { warn: (message) => expect.fail(message) } });
const isExpired = ({ cutoff }: RetentionClock, since: number): boolean => msUntilExpired(since, DAY, cutoff) === 0;

it.each([
  ["is right", 0, 0],
  ["is ahead after a boot", 0, 40 * DAY],
  ["is behind after a boot", 0, -40 * DAY],
  ["was behind before a boot", -40 * DAY, 0],
])("keeps data for its period if the clock %s", async (_, before, after) => {
  skew = before;
  const first = boot();
  time.advance(50 * DAY);
  const since = clock.now();
  time.advance(HOUR);
  await first.stop();
  skew = after;
  const second = boot();
  expect(isExpired(second, since)).toBe(false);
  time.advance(23 * HOUR - 1);
  expect(isExpired(second, since)).toBe(false);
  time.advance(1);
  expect(isExpired(second, since)).toBe(after >= before);
});

it("adds up the sessions of a machine that is often switched off", async () => {
  const since = clock.now();
  const expired = [];
  for (let day = 0; day < 3; day++) {
    const session = boot();
    time.advance(8 * HOUR);
    expired.push(isExpired(session, since));
    await session.stop();
    time.advance(16 * HOUR);
  }
  expect(expired).toEqual([false, false, true]);
});

it("keeps data that another machine has dated, whichever clock is wrong", () => {
  const retention = boot();
  time.advance(50 * DAY);
  const since = clock.now() - 40 * DAY;
  retention.observe(since);
  time.advance(DAY - 1);
  expect(isExpired(retention, since)).toBe(false);
  time.advance(1);
  expect(isExpired(retention, since)).toBe(true);
});

it.each(["", '[{"offset":1}]'])("begins all periods anew if its file contains %j", (text) => {
  writeFileSync(join(dir, "clock"), text);
  const since = clock.now() - 40 * DAY;
  const retention = boot();
  expect(isExpired(retention, since)).toBe(false);
  time.advance(DAY);
  expect(isExpired(retention, since)).toBe(true);
});

it("reports a step of the clock once", () => {
  const steps: number[] = [];
  onClockStep(clock, (stepMs) => steps.push(stepMs));
  time.advance(HOUR);
  skew = -40 * DAY;
  time.advance(HOUR);
  expect(steps).toEqual([-40 * DAY]);
});
