import { execFileSync } from "node:child_process";
import { Coverage, USUAL_FROM_SEEDS } from "./coverage.ts";
import { Progress } from "./progress.ts";
import { real } from "./real-time.ts";
import type { SeedReport, Simulation } from "./seed-report.ts";
import { Worker, inParallel } from "./worker.ts";

export interface CampaignOptions {
  readonly first: number;
  readonly seeds: number;
  /** Number of seeds to run in parallel, each in its own process. */
  readonly jobs: number;
  /** Time limit after which no new seed is started. */
  readonly withinSeconds: number;
}

interface CampaignResult {
  readonly ran: number;
  readonly failed: readonly SeedReport[];
  readonly coverage: Coverage<string>;
  readonly undecided: number;
  readonly steps: number;
  readonly seconds: number;
  readonly cpuSeconds: number;
  /** Reports from running the first seed in two processes, to check determinism. */
  readonly replay: readonly [SeedReport, SeedReport] | undefined;
}

/** Returns the commit under test, for reproducing a failure. */
export function gitHash(): string {
  try {
    return execFileSync("git", ["describe", "--always", "--dirty"], {
      encoding: "utf8",
      stdio: ["ignore", "pipe", "ignore"],
    }).trim();
  } catch {
    return "unknown (no git)";
  }
}

/** Runs seeds until one fails, all have passed or the time limit is reached. Returns whether the campaign passed. */
export async function runCampaign(simulation: Simulation, options: CampaignOptions): Promise<boolean> {
  const { first, seeds, jobs, withinSeconds } = options;
  write(`seeds ${first} to ${first + seeds - 1}; to repeat them: --first ${first} --seeds ${seeds}`);
  const started = real.monotonic();
  const seconds = (): number => (real.monotonic() - started) / 1000;
  const progress = new Progress();
  const coverage = new Coverage(simulation.counted);
  const failed: SeedReport[] = [];
  let ran = 0;
  let undecided = 0;
  let steps = 0;
  let cpuSeconds = 0;
  let firstReport: SeedReport | undefined;
  const workers = Array.from({ length: jobs }, () => new Worker(simulation));
  const idle = [...workers];
  function* wanted(): Generator<number> {
    for (let seed = first; seed < first + seeds && failed.length === 0; seed++) {
      if (seed > first && seconds() > withinSeconds) return;
      yield seed;
    }
  }
  await inParallel(jobs, wanted(), async (seed) => {
    const worker = idle.pop()!;
    const report = await worker.run(seed);
    idle.push(worker);
    if (seed === first) firstReport = report;
    ran += 1;
    undecided += report.undecided;
    steps += report.steps;
    cpuSeconds += report.cpuSeconds;
    coverage.addAll(report.counts);
    if (report.failure !== undefined) failed.push(report);
    const left = ((seeds - ran) * seconds()) / ran;
    progress.print(
      `${ran} of ${seeds} seeds, ${seconds().toFixed(0)} s, about ${left.toFixed(0)} s left, last seed ${seed}`,
    );
  });
  for (const worker of workers) worker.end();
  let replay: CampaignResult["replay"];
  if (firstReport !== undefined && failed.length === 0) {
    const another = new Worker(simulation);
    replay = [firstReport, await another.run(first)];
    another.end();
  }
  progress.end();
  return printReport(simulation, first, {
    ran,
    failed,
    coverage,
    undecided,
    steps,
    seconds: seconds(),
    cpuSeconds,
    replay,
  });
}

/** Prints the result in lines that `tri test` counts. Returns whether the campaign passed. */
function printReport(simulation: Simulation, first: number, result: CampaignResult): boolean {
  const { ran, failed, coverage, undecided, steps, seconds, cpuSeconds, replay } = result;
  const each = (cpuSeconds / Math.max(1, ran)).toFixed(2);
  write(`${ran} seeds, ${seconds.toFixed(1)} s, ${each} s of CPU each, ${steps} steps`);
  write(coverage.describe());
  if (undecided > 0) write(`${undecided} key histories were too concurrent to check`);
  for (const seed of [...failed].sort((a, b) => a.seed - b.seed)) printFailure(simulation, seed);
  if (failed.length > 0) return false;
  write(`ok ${ran} seeds from ${first} without a violation (at ${gitHash()})`);
  // No single profile has all events.
  const profiles = new Set(Array.from({ length: ran }, (_, at) => simulation.profileOf(first + at)));
  return checkReplay(replay) && (profiles.size === 1 || checkCoverage(ran, coverage));
}

/** Prints a failure and the command that reproduces it. */
export function printFailure({ suite }: Simulation, { seed, failure, trace }: SeedReport, bug?: string): void {
  if (failure === undefined) return;
  for (const line of failure.lines) write(`  ${line}`);
  write(failure.stack);
  const planted = bug === undefined ? "" : ` --bug "${bug}"`;
  write(`reproduce: ./tri test ${suite}${planted} --seed ${seed}   (at ${gitHash()}, trace ${trace})`);
  write(`not ok seed ${seed}: ${failure.message}`);
}

/** Checks that both runs of the first seed have the same trace: otherwise failures could not be reproduced. */
function checkReplay(replay: CampaignResult["replay"]): boolean {
  if (replay === undefined) return true;
  const [before, again] = replay;
  const same = before.trace === again.trace && before.steps === again.steps;
  write(`${same ? "ok" : "not ok"} seed ${before.seed} is reproducible (traces ${before.trace}, ${again.trace})`);
  return same;
}

function checkCoverage(ran: number, coverage: Coverage<string>): boolean {
  if (ran < USUAL_FROM_SEEDS) return true;
  const missing = coverage.missing(ran);
  if (missing.length > 0) write(`not ok not covered in ${ran} seeds: ${missing.join(", ")}`);
  else write("ok every expected event happened");
  return missing.length === 0;
}

function write(line: string): void {
  process.stdout.write(`${line}\n`);
}
