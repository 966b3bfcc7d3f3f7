// This file needs a new process: a pause depends on all requests in flight, also on those that other tests left.
import { setImmediate } from "node:timers/promises";
import { type Clock, ManualClock, systemClock } from "@trireme/base";
import { expect, it } from "vitest";
import type { Flow } from "./flow.ts";
import { InFlightLimits } from "./in-flight-limits.ts";
import { TimeSlice } from "./time-slice.ts";

const flowOf = (key: string): Flow => ({ key, level: "system", user: key, isAnonymous: false });

/** A clock that advances on every read. Its timers fire in the next event loop iteration. */
class SteppingClock implements Clock {
  step = 0;
  /** The delay of every timer scheduled so far. */
  readonly timers: number[] = [];
  private elapsed = 0;
  readonly now = systemClock.now;
  readonly monotonic = (): number => (this.elapsed += this.step);

  after(ms: number, run: () => void): () => void {
    this.timers.push(ms);
    return systemClock.after(0, run);
  }
}

it("pauses once a slice is used up", async () => {
  const clock = new SteppingClock();
  const slice = new TimeSlice(clock, flowOf("alone"));
  clock.step = 19;
  expect(slice.pause()).toBeUndefined();
  await slice.pause();
  clock.step = 1000;
  await slice.pause();
  clock.step = 19;
  slice.restart();
  expect(slice.pause()).toBeUndefined();
  expect(clock.timers).toEqual([38 / 4, 200 / 4]);
});

it("does not pause a small request because the process was preempted", () => {
  const clock = new SteppingClock();
  clock.step = 1000;
  const slice = new TimeSlice(Object.assign(clock, { cpuTime: () => 1 }), flowOf("admin"));
  expect(slice.pause()).toBeUndefined();
});

it("does not charge a request for the steps of concurrent ones", () => {
  const clock = new ManualClock();
  const slices = Array.from({ length: 16 }, () => new TimeSlice(clock, flowOf("admin")));
  for (const slice of [...slices, ...slices]) {
    clock.advance(5);
    expect(slice.pause()).toBeUndefined();
  }
});

it("runs one slice of a user at a time, independently of other users", async () => {
  const clock = new ManualClock();
  const resumed: string[] = [];
  for (const name of ["tenant", "tenant", "tenant", "other"]) {
    void new TimeSlice(clock, flowOf(name)).next(30).then(() => resumed.push(name));
  }
  const advance = async (ms: number): Promise<string[]> => {
    clock.advance(ms);
    await setImmediate();
    return resumed.splice(0);
  };
  expect(await advance(7)).toEqual([]);
  expect(await advance(1)).toEqual(["tenant", "other"]);
  expect(await advance(1)).toEqual(["tenant"]);
  expect(await advance(1)).toEqual(["tenant"]);
});

it.each([
  { by: "self", endsAtMs: 100, pauseMs: 10 },
  { by: "other", endsAtMs: 20, pauseMs: 20 },
  { by: "other", endsAtMs: 100, pauseMs: 40 },
])("pauses $pauseMs ms beside a request of $by that ends after $endsAtMs ms", async ({ by, endsAtMs, pauseMs }) => {
  const clock = new ManualClock();
  const release = new InFlightLimits().admit(flowOf(by), "readOnly");
  clock.after(endsAtMs - 1, release);
  const startedAt = clock.monotonic();
  const slice = new TimeSlice(clock, flowOf("self"));
  let resumedAt = 0;
  void slice.next(40).then(() => (resumedAt = clock.monotonic()));
  for (let ms = 0; ms < 110; ms++) {
    clock.advance(1);
    await setImmediate();
  }
  expect(resumedAt - startedAt).toBe(pauseMs);
});
