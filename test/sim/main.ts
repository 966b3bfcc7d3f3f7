// ./tri test sim: simulates store clusters in virtual time. See DESIGN.md.
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { bugNamed } from "./bugs.ts";
import { huntBugs } from "./bug-hunt.ts";
import { printFailure, runCampaign } from "./campaign.ts";
import { simulateModules } from "./hooks.ts";
import type { SeedReport } from "./seed-report.ts";

/** Default number of seeds. They run after the search for the planted bugs marked `quick`. */
const SEEDS = 200;

/** Seed count and time limit in CI, where the simulation runs at idle priority alongside other suites. */
const CI_SEEDS = 1000;
const CI_SECONDS = 900;

const { values } = parseArgs({
  options: {
    /** Runs these seeds in this process. */
    seed: { type: "string", multiple: true },
    /** Number of seeds to run in worker processes, starting at --first. */
    seeds: { type: "string" },
    first: { type: "string", default: "1" },
    /** Number of worker processes. */
    jobs: { type: "string", default: String(availableParallelism()) },
    /** Time limit in seconds, after which no new seed is started. */
    within: { type: "string" },
    /** Uses the CI seed count and time limit. */
    ci: { type: "boolean", default: false },
    /** Searches for all planted bugs, each within 500 seeds. */
    bugs: { type: "boolean", default: false },
    /** With --seed: plants this bug. */
    bug: { type: "string" },
    /** With --seed: prints the members' logs. */
    log: { type: "boolean", default: false },
    /** Set for worker processes. */
    worker: { type: "boolean", default: false },
  },
});

if (values.worker || values.seed !== undefined) {
  simulateModules(values.bug === undefined ? undefined : bugNamed(values.bug));
  // Import dynamically, after the module hooks are registered.
  const { runSeed, serveSeeds, whenVirtual } = await import("./run-seed.ts");
  if (values.worker) serveSeeds();
  else whenVirtual(() => process.exit(runChosen(values.seed!.map(Number), runSeed) ? 0 : 1));
} else {
  process.exit((await runAll()) ? 0 : 1);
}

async function runAll(): Promise<boolean> {
  const jobs = Number(values.jobs);
  if (values.bugs) return huntBugs(false, jobs);
  const isShort = values.seeds === undefined;
  const areFound = !isShort || (await huntBugs(true, jobs));
  const isFine = await runCampaign({
    first: Number(values.first),
    seeds: Number(values.seeds ?? (values.ci ? CI_SEEDS : SEEDS)),
    jobs,
    withinSeconds: Number(values.within ?? (values.ci ? CI_SECONDS : Infinity)),
  });
  return areFound && isFine;
}

/** Runs the given seeds in this process. Returns whether all passed. */
function runChosen(
  seeds: readonly number[],
  runSeed: (seed: number, show?: (line: string) => void) => SeedReport,
): boolean {
  const show = values.log ? (line: string): void => void process.stdout.write(`${line}\n`) : undefined;
  let isFine = true;
  for (const seed of seeds) {
    const report = runSeed(seed, show);
    const { failure, steps, trace } = report;
    isFine &&= failure === undefined;
    if (failure === undefined) process.stdout.write(`ok seed ${seed}: no violation (trace ${trace}, ${steps} steps)\n`);
    else printFailure(report, values.bug);
  }
  return isFine;
}
