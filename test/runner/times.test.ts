import { expect, it } from "vitest";
import { PURGE, SIDE_BY_SIDE } from "../e2e/schedule.ts";
import { EMPTY, type Result } from "./results.ts";
import { BUDGET_MINUTES, type Step, select, timedSteps } from "./tiers.ts";
import { UNMEASURED, addUp, measure, readTimes, timeKeys } from "./times.ts";

const step = (...words: string[]): Step => select(words).stages.flat(2)[0]!;
const passed = (item: string): Result => ({ ...EMPTY, item, passed: 1, seconds: 1.5 });

it("has an entry for each item of the tiers, and no other", () => {
  expect(Object.keys(readTimes()), "fix: ./tri test SUITE FILE --save-times").toEqual(timeKeys(timedSteps()));
});

it.each(Object.entries(BUDGET_MINUTES))("keeps the tier %s within %i minutes", (tier, budget) => {
  const { minutes, unmeasured } = addUp(select([tier]).stages, readTimes());
  expect(unmeasured, "fix: ./tri test SUITE FILE --save-times").toBe(0);
  expect(minutes).toBeLessThanOrEqual(budget);
});

it("adds stages, takes the longest lane, and counts the items without a time", () => {
  const stages = [[[step("check"), step("tidy")], [step("sim")]], [[step("e2e", PURGE), step("soak")]]];
  const times = { check: 60, tidy: 60, sim: 90, [PURGE]: 60, soak: UNMEASURED } as const;
  expect(addUp(stages, times)).toEqual({ minutes: 3, unmeasured: 1 });
});

it.each([
  [1, 1],
  [6, 2],
])("counts %i files of a minute that run side by side as %i minutes", (count, minutes) => {
  const files = SIDE_BY_SIDE.slice(0, count);
  const times = Object.fromEntries(files.map((file) => [file, 60]));
  expect(addUp([[[step("e2e", ...files)]]], times).minutes).toBe(minutes);
});

it("measures only the items that have passed, with their arguments", () => {
  const results = [passed("good"), { ...passed("bad"), failures: ["timeout"] }, { ...EMPTY, item: "left out" }];
  expect(measure(step("e2e", "--exhaustive"), results, 9)).toEqual({ "good --exhaustive": 2 });
});

it("measures a suite beside the code only if all of its files have run", () => {
  const tidy = step("tidy");
  const results = tidy.items.map(passed);
  expect(measure(tidy, results, 9)).toEqual({ tidy: 9 });
  expect(measure(tidy, results.slice(1), 9)).toEqual({});
  expect(measure(step("tidy", tidy.items[0]!), results.slice(0, 1), 9)).toEqual({});
});
