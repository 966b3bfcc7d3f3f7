/** Prints whether the tiers `full` and `release` have passed on the present sources. `tri dev release` ends with it. */
import { ROOT } from "./files.ts";
import { TestRecord } from "./record.ts";
import { outcomeOf } from "./results.ts";
import { verdictOf } from "./tiers.ts";

const record = new TestRecord(ROOT);
for (const tier of ["full", "release"]) {
  console.log(verdictOf(tier, (step, item) => outcomeOf(record.runsOf(step, item))));
}
