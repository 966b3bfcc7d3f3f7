import { setImmediate } from "node:timers/promises";
import { ManualClock } from "@trireme/base";
import { expect, it } from "vitest";
import { ListQueue } from "./list-queue.ts";

it("runs two lists at a time, but delays none for more than a second", async () => {
  const clock = new ManualClock();
  const queue = new ListQueue(clock);
  const started: ((error: Error) => void)[] = [];
  const lists = Array.from({ length: 5 }, () => queue.run(() => new Promise((_, reject) => void started.push(reject))));
  await setImmediate();
  expect(started).toHaveLength(2);
  started[0]!(new Error("failed"));
  await expect(lists[0]).rejects.toThrow("failed");
  await setImmediate();
  expect(started).toHaveLength(3);
  clock.advance(1_000);
  await setImmediate();
  expect(started).toHaveLength(5);
});
