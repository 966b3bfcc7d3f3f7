/** The committed times of the tests, and the duration of a tier that follows from them. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { replaceFile } from "@trireme/system";
import { parse, stringify } from "yaml";
import { FILES_AT_ONCE, runsSideBySide, testFiles } from "./files.ts";
import type { Stages } from "./lanes.ts";
import { type Result, hasFailed, sum } from "./results.ts";
import type { Step } from "./tiers.ts";

const PATH = join(import.meta.dirname, "times.yaml");
const HEADER = "# Seconds on two cores, from runs that passed. `./tri test ... --save-times` writes this file.\n";

export const UNMEASURED = "unmeasured";

/** Seconds, by an item and its arguments. */
export type Times = Readonly<Record<string, number | typeof UNMEASURED>>;

/** The files of these suites share processes, so only a whole suite has a time. */
const TIMED_AS_WHOLE = ["tidy", "unit", "component"];

const timedItems = ({ suite, items }: Step): readonly string[] =>
  TIMED_AS_WHOLE.includes(suite.name) ? [suite.name] : items;

const timeKey = ({ args }: Step, item: string): string => [item, ...args].join(" ");

/** Returns the keys that these steps have in the table, sorted. */
export function timeKeys(steps: readonly Step[]): string[] {
  const keys = steps.flatMap((step) => timedItems(step).map((item) => timeKey(step, item)));
  return [...new Set(keys)].toSorted();
}

export interface Duration {
  /** Of the measured items alone. */
  readonly minutes: number;
  /** The number of items without a time. */
  readonly unmeasured: number;
}

function stepSeconds(step: Step, times: Times): number {
  const measured = (items: readonly string[]): number[] =>
    items.map((item) => times[timeKey(step, item)]).filter((time) => typeof time === "number");
  const alone = measured(timedItems(step).filter((item) => !runsSideBySide(item)));
  const sideBySide = measured(timedItems(step).filter(runsSideBySide));
  return sum(alone) + Math.max(sum(sideBySide) / FILES_AT_ONCE, ...sideBySide);
}

/** Adds up the times of a tier. A stage takes as long as its longest lane. */
export function addUp(stages: Stages<Step>, times: Times): Duration {
  const laneSeconds = (steps: readonly Step[]): number => sum(steps.map((step) => stepSeconds(step, times)));
  return {
    minutes: sum(stages.map((lanes) => Math.max(...lanes.map(laneSeconds)))) / 60,
    unmeasured: timeKeys(stages.flat(2)).filter((key) => typeof times[key] !== "number").length,
  };
}

/** Returns the times of the items that have passed. `seconds` is the duration of the whole step. */
export function measure(step: Step, results: readonly Result[], seconds: number): Times {
  const passed = results.filter((result) => result.passed > 0 && !hasFailed(result));
  const { name } = step.suite;
  if (!TIMED_AS_WHOLE.includes(name)) {
    return Object.fromEntries(passed.map((result) => [timeKey(step, result.item), Math.ceil(result.seconds)]));
  }
  const isWhole = step.items.length === testFiles(name).length && passed.length === step.items.length;
  return isWhole ? { [timeKey(step, name)]: Math.ceil(seconds) } : {};
}

export function readTimes(): Times {
  return parse(readFileSync(PATH, "utf8")) as Times;
}

/** Rewrites the table with one entry for each item of `steps`. An item without a new time keeps its old time. */
export async function saveTimes(steps: readonly Step[], measured: Times): Promise<void> {
  const times = { ...readTimes(), ...measured };
  const entries = timeKeys(steps).map((key) => [key, times[key] ?? UNMEASURED]);
  await replaceFile(PATH, HEADER + stringify(Object.fromEntries(entries)), { mode: 0o644 });
}
