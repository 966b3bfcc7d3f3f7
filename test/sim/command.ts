/** The command line of the simulations of the store and of the control plane. */
import { randomInt } from "node:crypto";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { huntBugs } from "./bug-hunt.ts";
import { printFailure, runCampaign } from "./campaign.ts";
import { plantBug } from "./hooks.ts";
import type { SeedReport, Simulation } from "./seed-report.ts";

/** Time limit in CI, where simulations run at idle priority alongside other suites. */
const CI_SECONDS = 900;

/** The range of a drawn first seed. Lower seeds run in the tiers, and those from 1,000,000 on have a special profile. */
const DRAWN_SEEDS = { min: 1000, max: 900_000 };

export const { values: flags } = parseArgs({
  options: {
    /** Runs these seeds in this process. */
    seed: { type: "string", multiple: true },
    /** Number of seeds to run in worker processes, starting at --first. */
    seeds: { type: "string" },
    /** The first seed of a campaign. By default, it is drawn, or 1 with --ci. */
    first: { type: "string" },
    /** Number of worker processes. */
    jobs: { type: "string", default: String(availableParallelism()) },
    /** Time limit in seconds, after which no new seed is started. */
    within: { type: "string" },
    /** Searches for the quick bugs, and uses the CI time limit and, without --seeds, its seed count. */
    ci: { type: "boolean", default: false },
    /** Searches for all planted bugs, each within 500 seeds. */
    bugs: { type: "boolean", default: false },
    /** With --seed: plants this bug. With --bugs: searches only for the bugs whose name matches this pattern. */
    bug: { type: "string" },
    /** With --seed: prints the logs. */
    log: { type: "boolean", default: false },
    /** Set for worker processes. */
    worker: { type: "boolean", default: false },
  },
});

export const show = flags.log ? (line: string): void => void process.stdout.write(`${line}\n`) : undefined;

/** Runs a campaign in worker processes and exits. With `--worker` or `--seed`, only plants `--bug` and returns. */
export async function dispatch(simulation: Simulation): Promise<void> {
  if (!flags.worker && flags.seed === undefined) process.exit((await runAll(simulation)) ? 0 : 1);
  if (flags.bug === undefined) return;
  const bug = simulation.bugs.find(({ name }) => name === flags.bug);
  const names = simulation.bugs.map(({ name }) => name).join("; ");
  if (bug === undefined) throw new Error(`unknown bug "${flags.bug}", must be one of: ${names}`);
  plantBug(bug);
}

async function runAll(simulation: Simulation): Promise<boolean> {
  const jobs = Number(flags.jobs);
  if (flags.bugs) {
    const bugs = simulation.bugs.filter(({ name }) => new RegExp(flags.bug ?? "").test(name));
    if (bugs.length === 0) throw new Error(`no bug matches "${flags.bug}"`);
    return huntBugs({ ...simulation, bugs }, false, jobs);
  }
  const areFound = (flags.seeds !== undefined && !flags.ci) || (await huntBugs(simulation, true, jobs));
  const isFine = await runCampaign(simulation, {
    first: Number(flags.first ?? (flags.ci ? 1 : randomInt(DRAWN_SEEDS.min, DRAWN_SEEDS.max))),
    seeds: Number(flags.seeds ?? (flags.ci ? simulation.ciSeeds : simulation.seeds)),
    jobs,
    withinSeconds: Number(flags.within ?? (flags.ci ? CI_SECONDS : Infinity)),
  });
  return areFound && isFine;
}

/** Prints the result of a seed, and sets the exit code if it failed. */
export function printSeed(simulation: Simulation, report: SeedReport): void {
  const { seed, failure, steps, trace } = report;
  if (failure === undefined) process.stdout.write(`ok seed ${seed}: no violation (trace ${trace}, ${steps} steps)\n`);
  else {
    printFailure(simulation, report, flags.bug);
    process.exitCode = 1;
  }
}
