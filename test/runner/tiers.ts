import { isAbsolute, normalize, relative } from "node:path";
import { parseArgs } from "node:util";
import { TriremeError } from "@trireme/base";
import { parseCLI } from "vitest/node";
import { PURGE } from "../e2e/schedule.ts";
import { AFTER_FULL, BEFORE_RELEASE, IN_ROTATION, MATRICES, MISSION } from "./campaigns.ts";
import { ROOT, testFiles } from "./files.ts";
import type { Stages } from "./lanes.ts";
import { type Result, hasFailed } from "./results.ts";
import { type Suite, suiteOf } from "./suites.ts";

/** A suite and its arguments, as on the command line. */
type Command = readonly [suite: string, ...args: string[]];

const files = (suite: string, ...names: string[]): Command => [
  suite,
  ...names.map((name) => `test/${suite}/${name}.test.ts`),
];

/**
 * The slow component tests that the short tier leaves to `full`: those of tools, protocols, and limits under load. A test
 * that guards data or access does not belong here. The exception is Patroni's kit, whose test downloads and builds it.
 */
const SLOW_COMPONENTS = [
  "deploy/bundles/loader",
  "deploy/patroni/kit",
  "deploy/release/npm",
  "deploy/release/workflow",
  "deploy/runtime/renew",
  "libs/api-machinery/src/cost",
  "libs/api-machinery/src/custom-schema/hostile",
  "libs/compose/src/hostile",
  "services/apiserver/src/grpc/list",
  "services/apiserver/src/http/floods",
  "services/apiserver/src/http/integers",
  "services/apiserver/src/http/overload",
  "services/apiserver/src/yaml/yaml-process",
  "services/balancer/src/health",
  "services/cli/src/checkout/setup",
  "services/cli/src/lab/docker/forwarder",
  "services/cli/src/lab/docker/tunnel",
  "services/controllers/src/network/acme/client",
  "services/node-agent/src/traffic/ingress/haproxy",
  "services/node-agent/src/traffic/ingress/traffic-reader",
  "services/node-agent/src/traffic/relay/port-relay",
  "services/simulator/src/forecast",
  "services/state-store/testing/etcd-script",
  "test/differential/hosts",
  "test/faults/aborted-requests",
  "test/protos/deploy-compose",
  "test/runner/main",
  "test/runner/reporter",
].map((name) => `${name}.component.test.ts`);

/** The tests that need no cluster. */
const WITHOUT_CLUSTER: readonly Command[] = [["check"], ["tidy"], ["unit"]];

/**
 * `tri test`, which contributors and CI run: the tests beside the code, and the main paths of a real cluster. A new file
 * of `integration` or `e2e` belongs to the full tier only.
 */
const SHORT: Stages<Command> = [
  [
    [
      ...WITHOUT_CLUSTER,
      ["sim", "--first=1", "--seeds=10", "--jobs=1"],
      ["sim-control", "--first=1", "--seeds=2", "--jobs=1"],
      ["sim-projects", "--first=1", "--seeds=2", "--jobs=1"],
      // These seeds begin with a failover, a recovery and a restore of the cluster.
      ["sim-data", "--ci", "--first=8", "--jobs=1"],
    ],
    [
      ["component"],
      files("integration", "encryption", "sources"),
      files(
        "e2e",
        "clients/grpc",
        "compose/keeps-data",
        "local-cluster/purge",
        "observability/scrape",
        "operations/as-typed",
      ),
      [...files("containers", "checks", "containers"), "--fault", "kill the leader"],
    ],
  ],
];

/** `tri test full`. Nothing runs beside a cluster, whose tests would fail under that load. */
const FULL: Stages<Command> = [
  [WITHOUT_CLUSTER, [["component"]]],
  [
    [
      ["sim", "--ci", "--seeds=100"],
      ["sim-control", "--ci"],
      ["sim-projects", "--ci"],
      ["sim-data", "--first=1"],
      ["sim-year", "--ci"],
    ],
  ],
  [[["integration"], ["e2e"], [...files("containers", "checks", "containers"), "--fault", "kill the leader"]]],
];

/** `tri test release`: the mission, one real case of each fault, and the installation. New seeds run while clusters wait. */
const RELEASE: Stages<Command> = [
  [
    [
      ["faults", "--ci"],
      ["e2e", ...MISSION, ...BEFORE_RELEASE.e2e, ...MATRICES, PURGE],
      ["machines", ...BEFORE_RELEASE.machines],
    ],
    [["sim-data", "--seeds=2000"]],
  ],
];

/** `tri test rotation`, which blocks no release. No tier has `fuzz`, or `conformance`, which needs Kubernetes' programs. */
const ROTATION: readonly Command[] = [
  ["guards"],
  ["bounds"],
  ["fresh"],
  ["sim", "--seeds=1000"],
  ["sim-projects"],
  ["sim-data", "--bugs"],
  ["sim-year"],
  ["sim-year", "--bugs"],
  ["integration", ...IN_ROTATION.integration],
  ["e2e", ...IN_ROTATION.e2e, PURGE],
  ["e2e", ...MATRICES, PURGE, "--exhaustive"],
  files("containers", "compose", "containers"),
  ["differential"],
  ["machines", ...IN_ROTATION.machines],
  ["applications"],
  ["chaos", "--seed=1", "--rounds=28"],
  ["soak"],
  ["month"],
];

/** The stages of each tier, and the items that it leaves to another tier. */
const TIERS: Readonly<Record<string, { readonly stages: Stages<Command>; readonly except?: readonly string[] }>> = {
  "": { stages: SHORT, except: SLOW_COMPONENTS },
  full: { stages: FULL, except: AFTER_FULL },
  release: { stages: RELEASE },
  rotation: { stages: [[ROTATION]] },
};

/** The limits for the committed times of the tiers that block a release. */
export const BUDGET_MINUTES = { full: 60, release: 180 } as const;

/** Returns the steps whose times are committed. */
export function timedSteps(): Step[] {
  return ["full", "release", "rotation"].flatMap((tier) => select([tier]).stages.flat(2));
}

/** A suite, or a part of one. */
export interface Step {
  readonly suite: Suite;
  /** The test files, or the name of a suite that is one script. */
  readonly items: readonly string[];
  /** The arguments, without those that select files. */
  readonly args: readonly string[];
}

export interface Selection {
  readonly stages: Stages<Step>;
  readonly isStrict: boolean;
  readonly resumes: boolean;
  readonly savesTimes: boolean;
}

/** Returns the tests that `tri test WORDS...` runs. Throws if the words are invalid or name no test. */
export function select(words: readonly string[]): Selection {
  const flags = {
    isStrict: words.includes("--strict"),
    resumes: words.includes("--resume"),
    savesTimes: words.includes("--save-times"),
  };
  const rest = words.filter((word) => !["--strict", "--resume", "--save-times"].includes(word));
  const [name = "-", ...args] = rest;
  const tier = TIERS[name.startsWith("-") ? "" : name];
  if (tier === undefined) return { ...flags, stages: [[[createStep([name, ...args])]]] };
  const { values } = parseArgs({ args: name.startsWith("-") ? rest : args, options: { shard: { type: "string" } } });
  const [, shard = 0, shards = 0] = /^(\d+)\/(\d+)$/.exec(values.shard ?? "1/1")?.map(Number) ?? [];
  if (shard < 1 || shard > shards) {
    throw new TriremeError("BadRequest", `--shard must be K/N with K from 1 to N, got "${values.shard}"`);
  }
  let count = 0;
  const isDue = (item: string): boolean => tier.except?.includes(item) !== true && count++ % shards === shard - 1;
  const toSteps = (lane: readonly Command[]): Step[] =>
    lane.map((command) => narrow(createStep(command), isDue)).filter(({ items }) => items.length > 0);
  return { ...flags, stages: tier.stages.map((lanes) => lanes.map(toSteps)) };
}

function createStep([name, ...words]: Command): Step {
  const suite = suiteOf(name);
  if (suite.hasFiles !== true) return { suite, items: [name], args: words };
  // vitest would take the word after an unknown option for its value.
  const known = words.filter((word) => word !== "--exhaustive");
  const { filter: filters } = parseCLI(["vitest", "run", ...known], { allowUnknownOptions: true });
  const all = testFiles(name);
  const args = [...words];
  const matches = filters.flatMap((filter) => {
    args.splice(args.indexOf(filter), 1);
    const found = all.filter((file) => file.includes(isAbsolute(filter) ? relative(ROOT, filter) : normalize(filter)));
    if (found.length === 0) throw new TriremeError("NotFound", `no file of the suite "${name}" matches "${filter}"`);
    return found;
  });
  return { suite, items: filters.length === 0 ? all : [...new Set(matches)], args };
}

/** Keeps the items that are due, and with them the file that removes their cluster. */
function narrow(step: Step, isDue: (item: string) => boolean): Step {
  const items = step.items.filter(isDue);
  const lacksPurge = items.length > 0 && step.items.includes(PURGE) && !items.includes(PURGE);
  return { ...step, items: lacksPurge ? [...items, PURGE] : items };
}

/** Splits a step into the items that must run, and the earlier results that stand: all that are not repeatable. */
export function resume(
  step: Step,
  earlier: (item: string) => Result | undefined,
): Step & { readonly kept: readonly Result[] } {
  const standing = step.items.flatMap((item) => earlier(item) ?? []).filter(({ isRepeatable }) => !isRepeatable);
  const due = narrow(step, (item) => !standing.some((result) => result.item === item));
  // The purge may be due despite its result.
  return { ...due, kept: standing.filter((result) => hasFailed(result) || !due.items.includes(result.item)) };
}

/** With more failures than this, the cause is not a busy machine. */
const MAX_REPEATS = 8;

/** Returns one step for each file that may be repeated, and then one that removes their cluster. */
export function repeatsOf(step: Step, results: readonly Result[]): Step[] {
  const failed = new Set(results.filter(({ isRepeatable }) => isRepeatable).map(({ item }) => item));
  if (step.suite.hasFiles !== true || failed.size > MAX_REPEATS) return [];
  const { items } = narrow(step, (item) => failed.has(item));
  return items
    .toSorted((a, b) => Number(a === PURGE) - Number(b === PURGE))
    .map((item) => ({ ...step, items: [item] }));
}

/** Says whether each item of a tier has passed with its present inputs, at once and without a skipped test. */
export function verdictOf(tier: string, outcome: (step: Step, item: string) => Result | undefined): string {
  const steps = select([tier]).stages.flat(2);
  const outcomes = steps.flatMap((step) => step.items.map((item) => outcome(step, item)));
  const results = outcomes.filter((result) => result !== undefined);
  const missing = outcomes.length - results.length;
  const problems = results.flatMap((result) => [
    ...(hasFailed(result) ? [`failed: ${result.item}`] : []),
    ...(result.flaky === undefined ? [] : [`flaky: ${result.item}`]),
    ...result.skipped.map((test) => `skipped in ${result.item}: ${test}`),
  ]);
  if (missing > 0) problems.push(`${missing} of ${outcomes.length} items did not run`);
  if (problems.length === 0) return `the tier ${tier} has passed on these sources: ${outcomes.length} items`;
  if (missing > 0 || results.some(({ isRepeatable }) => isRepeatable))
    problems.push(`fix: ./tri test ${tier} --resume`);
  return [`warning: the tier ${tier} has not passed on these sources`, ...problems].join("\n  ");
}
