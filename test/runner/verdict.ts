/** Prints whether the full tier has passed on the present sources. `tri dev release` ends with it. */
import { ROOT } from "./files.ts";
import { TestRecord } from "./record.ts";
import { verdictOf } from "./tiers.ts";

const record = new TestRecord(ROOT);
console.log(verdictOf(record.hash, record.read()));
