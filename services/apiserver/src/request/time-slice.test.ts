import { setImmediate } from "node:timers/promises";
import { CONFIGMAPS, type Resource } from "@trireme/api";
import { type Clock, ManualClock, systemClock } from "@trireme/base";
import { expect, it } from "vitest";
import { ADMIN, startPipeline } from "../../testing/fixture.ts";
import { TimeSlice } from "./time-slice.ts";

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

it("leaves as much time to others as a slice has taken", async () => {
  const clock = new SteppingClock();
  const slice = new TimeSlice(clock, { ...ADMIN.user, name: "alone" });
  clock.step = 19;
  expect(slice.pause()).toBeUndefined();
  await slice.pause();
  clock.step = 1000;
  await slice.pause();
  clock.step = 19;
  slice.restart();
  expect(slice.pause()).toBeUndefined();
  expect(clock.timers).toEqual([38, 200]);
});

it("does not pause a small request because the process was preempted", () => {
  const clock = new SteppingClock();
  clock.step = 1000;
  const slice = new TimeSlice(Object.assign(clock, { cpuTime: () => 1 }), ADMIN.user);
  expect(slice.pause()).toBeUndefined();
});

it("does not charge a request for the steps of concurrent ones", () => {
  const clock = new ManualClock();
  const slices = Array.from({ length: 16 }, () => new TimeSlice(clock, ADMIN.user));
  for (const slice of [...slices, ...slices]) {
    clock.advance(5);
    expect(slice.pause()).toBeUndefined();
  }
});

it("runs one slice of a user at a time, independently of other users", async () => {
  const clock = new ManualClock();
  const resumed: string[] = [];
  for (const name of ["tenant", "tenant", "tenant", "other"]) {
    void new TimeSlice(clock, { ...ADMIN.user, name }).next(30).then(() => resumed.push(name));
  }
  const advance = async (ms: number): Promise<string[]> => {
    clock.advance(ms);
    await setImmediate();
    return resumed.splice(0);
  };
  expect(await advance(29)).toEqual([]);
  expect(await advance(1)).toEqual(["tenant", "other"]);
  expect(await advance(1)).toEqual(["tenant"]);
  expect(await advance(1)).toEqual(["tenant"]);
});

it("interrupts each kind of write", async () => {
  const clock = new SteppingClock();
  const { pipeline, stop } = await startPipeline(undefined, clock);
  const target = { resource: CONFIGMAPS as Resource, namespace: "default", name: "a" };
  const object = (value: string) => ({ metadata: { name: "a" }, data: { value } });
  const apply = { type: "apply", fieldManager: "m", force: true } as const;
  const writes = [
    () => pipeline.create(ADMIN, target, object("created"), {}),
    () => pipeline.update(ADMIN, target, object("updated"), {}),
    () => pipeline.patch(ADMIN, target, { type: "merge", body: object("patched") }),
    () => pipeline.patch(ADMIN, target, { ...apply, body: object("applied") }),
  ];
  clock.step = 20;
  for (const write of writes) {
    clock.timers.length = 0;
    await write();
    expect(clock.timers.length).toBeGreaterThan(3);
  }
  await stop();
});
