import { systemClock } from "@trireme/base";
import { expect, it } from "vitest";
import { nextBacklogTurn } from "./backlog-turn.ts";

it.each([
  [5, []],
  [50, [100]],
  [5000, [250]],
])("after an iteration of %i ms, rests for %j ms", async (tookMs, expected) => {
  const times = [0, tookMs];
  const rests: number[] = [];
  const after = (ms: number, run: () => void): (() => void) => {
    rests.push(ms);
    return systemClock.after(0, run);
  };
  await new Promise<void>((run) => nextBacklogTurn(run, { ...systemClock, cpuTime: () => times.shift()!, after }));
  expect(rests).toEqual(expected);
});
