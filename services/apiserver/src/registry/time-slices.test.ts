import { CONFIGMAPS, type Resource } from "@trireme/api";
import { type Clock, systemClock } from "@trireme/base";
import { expect, it } from "vitest";
import { ADMIN, startPipeline } from "../../testing/fixture.ts";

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
