import type { Bug } from "./bugs.ts";
import { Progress } from "./progress.ts";
import type { SeedReport, Simulation } from "./seed-report.ts";
import { Worker, inParallel } from "./worker.ts";

/** Maximum number of seeds to try per bug. */
const MAX_SEEDS = 500;

interface Hunt {
  readonly bug: Bug<string>;
  readonly found: SeedReport | undefined;
  /** Reason why the seed's failure cannot be attributed to the bug, if any. */
  readonly void?: string;
  readonly tried: number;
}

/** Returns the seeds to try, starting with those that match the bug's profile. */
function seedsFor({ profileOf }: Simulation, { profile }: Bug<string>): number[] {
  const all = Array.from({ length: MAX_SEEDS }, (_, at) => at + 1);
  const isFirst = (seed: number): boolean =>
    profileOf(seed)
      .split(", ")
      .includes(profile ?? "");
  return [...all.filter(isFirst), ...all.filter((seed) => !isFirst(seed))];
}

async function hunt(
  simulation: Simulation,
  bug: Bug<string>,
  { withControl }: { readonly withControl: boolean },
  onProgress: (tried: number) => void,
): Promise<Hunt> {
  const worker = new Worker(simulation, bug.name);
  let found: SeedReport | undefined = undefined;
  let tried: number = 0;
  for (const seed of seedsFor(simulation, bug)) {
    const report = await worker.run(seed);
    tried += 1;
    if (report.failure !== undefined) {
      found = report;
      break;
    }
    onProgress(tried);
  }
  worker.end();
  if (found === undefined) return { bug, found, tried };
  // Do not count a worker that failed to load, or a seed that also fails without the bug.
  if (found.steps === 0) return { bug, found: undefined, void: found.failure!.message, tried };
  if (!withControl) return { bug, found, tried };
  const control = new Worker(simulation);
  const without = await control.run(found.seed);
  control.end();
  if (without.failure === undefined) return { bug, found, tried };
  return { bug, found: undefined, void: `seed ${found.seed} without it: ${without.failure.message}`, tried };
}

/**
 * Searches for all planted bugs or the quick ones, `jobs` at a time. Prints a table and returns whether every bug was
 * found. Quick bugs get as many seeds as the others, since any change of the product changes what a seed does.
 */
export async function huntBugs(simulation: Simulation, quickOnly: boolean, jobs: number): Promise<boolean> {
  const bugs = simulation.bugs.filter((bug) => !quickOnly || bug.quick === true);
  if (bugs.length === 0) return true;
  const width = Math.max(...bugs.map(({ name }) => name.length));
  const progress = new Progress();
  const under = new Map<string, number>();
  const hunts = new Map<Bug<string>, Hunt>();
  await inParallel(jobs, bugs, async (bug) => {
    // Quick mode skips the control run, because CI runs the same seeds without a bug right afterwards.
    const done = await hunt(simulation, bug, { withControl: !quickOnly }, (tried) => {
      under.set(bug.name, tried);
      const now = [...under].map(([name, seeds]) => `${name}, ${seeds} seeds`).join("; ");
      progress.print(`${hunts.size} of ${bugs.length} bugs searched for; running: ${now}`);
    });
    under.delete(bug.name);
    hunts.set(bug, done);
    // Print each row at once, so that an interrupted run has output.
    progress.end();
    process.stdout.write(`${row(done, width)}\n`);
  });
  const missed = [...hunts.values()].filter(({ found }) => found === undefined);
  process.stdout.write(`${hunts.size - missed.length} of ${bugs.length} planted bugs found\n`);
  return missed.length === 0;
}

function row({ bug, found, void: reason = "", tried }: Hunt, width: number): string {
  const name = bug.name.padEnd(width);
  const seeds = `${tried} tried`.padStart(9);
  if (found === undefined) return `not ok ${name}  not found  ${seeds}  ${reason}`;
  return `ok ${name}  seed ${String(found.seed).padStart(3)}  ${seeds}  ${found.failure?.message}`;
}
