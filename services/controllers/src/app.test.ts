import { ActorSystem } from "@trireme/actor";
import { ManualClock, assert } from "@trireme/base";
import { createRegistry } from "@trireme/telemetry";
import { expect, it, vi } from "vitest";
import { type ControllersOptions, createControllers } from "./app.ts";

it("retries a key after a failed assertion, and keeps the other keys going", async () => {
  const clock = new ManualClock();
  const registry = createRegistry({ processMetrics: false });
  const onEscalate = vi.fn();
  const system = new ActorSystem({ component: "controllers", clock, registry, schedule: queueMicrotask, onEscalate });
  const errors: string[] = [];
  const ignore = (): void => {};
  const log = {
    debug: ignore,
    info: ignore,
    warn: ignore,
    error: (text: string) => errors.push(text),
    child: () => log,
  };
  const done: string[] = [];
  const reconciler = {
    name: "volumes",
    workers: 1,
    watch(enqueue: (key: string) => void) {
      for (const key of ["broken", "other"]) enqueue(key);
      return ignore;
    },
    async reconcile(key: string) {
      assert(key !== "broken" || errors.length > 0, "a rule holds");
      done.push(key);
    },
  };
  const options = { clock, registry, log: log as unknown as ControllersOptions["log"] };
  createControllers([reconciler], Promise.resolve(), { system, onFenced: ignore }, options)[0]!.start();
  await expect.poll(() => done).toEqual(["other"]);
  clock.advance(1000);
  await expect.poll(() => done).toEqual(["other", "broken"]);
  expect(errors).toContain("reconcile refused");
  expect(onEscalate).not.toHaveBeenCalled();
});
