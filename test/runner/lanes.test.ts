import { expect, it } from "vitest";
import { type Show, runStages } from "./lanes.ts";

it("runs lanes concurrently and stages in sequence, and shows the output in order", async () => {
  const ended: string[] = [];
  const { promise: besideStarted, resolve } = Promise.withResolvers<void>();
  const run = async (step: string, show: Show): Promise<string> => {
    if (step === "a1") await besideStarted;
    show(`${step} `);
    if (step === "b2") {
      resolve();
      await new Promise(setImmediate);
    }
    ended.push(step);
    return step;
  };
  let shown = "";
  const lanes = ["a", "b"].map((lane) => [`${lane}1`, `${lane}2`]);
  const results = await runStages([lanes, [["c"]]], run, (text) => (shown += text.toString()));
  expect(ended).toEqual(["b1", "a1", "a2", "b2", "c"]);
  expect(results).toEqual(["a1", "a2", "b1", "b2", "c"]);
  expect(shown).toBe("a1 a2 b1 b2 c ");
});
