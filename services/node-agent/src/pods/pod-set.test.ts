import { setImmediate } from "node:timers/promises";
import { ManualClock } from "@trireme/base";
import { expect, it } from "vitest";
import { PodSet, type PodSetOptions } from "./pod-set.ts";

it("lists the runtime's pods again if a relist is requested during one", async () => {
  const clock = new ManualClock();
  const lists: (() => void)[] = [];
  const index = { relist: () => new Promise((resolve) => lists.push(() => resolve(new Map()))) };
  const pods = new PodSet({ clock, index, metrics: { relist() {} } } as unknown as PodSetOptions);
  for (let requests = 0; requests < 2; requests++) {
    pods.relist();
    clock.advance(1000);
    await setImmediate();
  }
  expect(lists).toHaveLength(1);
  lists[0]!();
  await setImmediate();
  expect(lists).toHaveLength(2);
});
