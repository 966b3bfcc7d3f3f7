import { isAbsolute, normalize, relative } from "node:path";
import { isDeepStrictEqual, parseArgs } from "node:util";
import { TriremeError } from "@trireme/base";
import { parseCLI } from "vitest/node";
import { PURGE, ROOT, testFiles } from "./files.ts";
import type { Stages } from "./lanes.ts";
import { type Result, hasFailed } from "./results.ts";
import { SUITES, type Suite, suiteOf } from "./suites.ts";

/** A suite and its arguments, as on the command line. */
type Command = readonly [suite: string, ...args: string[]];

const files = (suite: string, ...names: string[]): Command => [
  suite,
  ...names.map((name) => `test/${suite}/${name}.test.ts`),
];

/** It has one worker, since each spends seconds on compiling. */
const SIM_CONTROL: Command = ["sim-control", "--ci", "--jobs=1"];

/**
 * `tri test`, which CI runs: every test that needs no real process, and the main paths of a real cluster. A new file of
 * `integration`, `e2e` or `machines` belongs to the full tier only.
 */
const SHORT: Stages<Command> = [
  [
    [
      ["check"],
      ["tidy"],
      ["unit"],
      files("integration", "control-plane", "loopback", "proxy", "store-etcdctl"),
      files(
        "e2e",
        "clients/grpc",
        "clients/kubectl",
        "compose/keeps-data",
        "control-plane/raft",
        "local-cluster/purge",
        "local-cluster/up",
        "observability/scrape",
        "operations/as-typed",
        "security/privileges",
      ),
      ["chaos", "--fault", "kill the leader"],
    ],
    [SIM_CONTROL, ["sim-projects", "--ci", "--jobs=1"], ["sim", "--ci", "--seeds=100"]],
  ],
];

const IN_CONTAINERS = testFiles("machines").filter((file) => !file.includes("/virtual-"));

/**
 * `tri test full`: every test but `soak` and `fuzz`, which take about an hour each, `conformance`, which needs
 * Kubernetes' programs, and `machines/virtual-laptop`, which repeats `e2e/operations/as-typed` under emulation.
 * A file runs in the first step that selects it. DESIGN.md explains which suites can run at the same time.
 */
const FULL: Stages<Command> = [
  [[["check"], ["tidy"], ["unit"], ["guards"], ["bounds"]]],
  [[["integration"], ["fresh"], ["faults", "--ci"], ["e2e", "test/e2e/operations/"]], [["machines", ...IN_CONTAINERS]]],
  [
    [["e2e"], ["chaos"], ["differential"]],
    [files("machines", "virtual-machine"), SIM_CONTROL, ["sim-projects", "--jobs=1"], ["sim", "--ci"]],
  ],
];

export const HELP = `Usage: tri test [full] [--strict] [--resume] [--shard K/N]
       tri test SUITE [--strict] [--resume] [ARGS...]

Runs the tests of CI, the full tier, or one suite. Arguments go to the suite, such as a file name.
As root on Debian, it installs the programs that these tests need. Tests that cannot run are left out and listed.

Options:
  --strict     fail if a test is left out or skipped
  --resume     run only the files that have not passed on these sources
  --shard K/N  run the Kth of N parts

Suites:
${SUITES.map(({ name, help }) => `  ${name.padEnd(12)} ${help}\n`).join("")}`;

/** A suite, or a part of one. */
export interface Step {
  readonly suite: Suite;
  /** The test files, or the name of a suite that is one script. */
  readonly items: readonly string[];
  /** The arguments, without those that select files. */
  readonly args: readonly string[];
  /** Whether the items run as in the full tier, so that their results belong in the record. */
  readonly isRecorded: boolean;
}

export interface Selection {
  readonly stages: Stages<Step>;
  readonly isStrict: boolean;
  readonly resumes: boolean;
}

/** Returns the tests that `tri test WORDS...` runs. Throws if the words are invalid or name no test. */
export function select(words: readonly string[]): Selection {
  const flags = { isStrict: words.includes("--strict"), resumes: words.includes("--resume") };
  const rest = words.filter((word) => word !== "--strict" && word !== "--resume");
  const [name = "-", ...args] = rest;
  if (name !== "full" && !name.startsWith("-")) return { ...flags, stages: [[[createStep([name, ...args])]]] };
  const { values } = parseArgs({ args: name === "full" ? args : rest, options: { shard: { type: "string" } } });
  const [, shard = 0, shards = 0] = /^(\d+)\/(\d+)$/.exec(values.shard ?? "1/1")?.map(Number) ?? [];
  if (shard < 1 || shard > shards) {
    throw new TriremeError("BadRequest", `--shard must be K/N with K from 1 to N, got "${values.shard}"`);
  }
  const seen = new Set<string>();
  const isDue = (item: string): boolean => !seen.has(item) && (seen.add(item).size - 1) % shards === shard - 1;
  const toSteps = (lane: readonly Command[]): Step[] =>
    lane.map((command) => narrow(createStep(command), isDue)).filter(({ items }) => items.length > 0);
  return { ...flags, stages: (name === "full" ? FULL : SHORT).map((lanes) => lanes.map(toSteps)) };
}

function createStep([name, ...words]: Command): Step {
  const suite = suiteOf(name);
  if (suite.hasFiles !== true) {
    const isRecorded = FULL.flat(2).some((command) => isDeepStrictEqual(command, [name, ...words]));
    return { suite, items: [name], args: words, isRecorded };
  }
  const { filter: filters } = parseCLI(["vitest", "run", ...words], { allowUnknownOptions: true });
  const all = testFiles(name);
  const args = [...words];
  const matches = filters.flatMap((filter) => {
    args.splice(args.indexOf(filter), 1);
    const found = all.filter((file) => file.includes(isAbsolute(filter) ? relative(ROOT, filter) : normalize(filter)));
    if (found.length === 0) throw new TriremeError("NotFound", `no file of the suite "${name}" matches "${filter}"`);
    return found;
  });
  return { suite, items: filters.length === 0 ? all : [...new Set(matches)], args, isRecorded: args.length === 0 };
}

/** Keeps the items that are due, and with them the file that removes their cluster. */
function narrow(step: Step, isDue: (item: string) => boolean): Step {
  const items = step.items.filter(isDue);
  const lacksPurge = items.length > 0 && step.items.includes(PURGE) && !items.includes(PURGE);
  return { ...step, items: lacksPurge ? [...items, PURGE] : items };
}

/** Splits a step into the items that must run, and the results of those whose last run passed. */
export function resume(step: Step, earlier: readonly Result[]): Step & { readonly kept: readonly Result[] } {
  const last = new Map(step.isRecorded ? earlier.map((result) => [result.item, result]) : []);
  const due = narrow(step, (item) => !last.has(item) || hasFailed(last.get(item)!));
  return { ...due, kept: step.items.filter((item) => !due.items.includes(item)).map((item) => last.get(item)!) };
}

/** Says whether a record is whole and green: the last run of each item of the full tier has passed, without a skip. */
export function verdictOf(sources: string, record: readonly Result[]): string {
  const last = new Map(record.map((result) => [result.item, result]));
  const items = new Set(
    select(["full"])
      .stages.flat(2)
      .flatMap((step) => step.items),
  );
  const results = [...items].flatMap((item) => last.get(item) ?? []);
  const counts = Object.entries({
    failed: results.filter(hasFailed).length,
    "skipped a test": results.filter(({ skipped }) => skipped.length > 0).length,
    "did not run": items.size - results.length,
  }).filter(([, count]) => count > 0);
  if (counts.length === 0) return `the full tier has passed on these sources (${sources}): ${items.size} items`;
  const problems = counts.map(([what, count]) => `${count} ${what}`).join(", ");
  return [
    `warning: the full tier has not passed on these sources (${sources}): of ${items.size} items, ${problems}`,
    ...results.flatMap(({ item, skipped }) => skipped.map((test) => `skipped in ${item}: ${test}`)),
    // `--resume` does not repeat a skipped test.
    ...(results.some(hasFailed) || results.length < items.size ? ["fix: ./tri test full --resume"] : []),
  ].join("\n");
}
