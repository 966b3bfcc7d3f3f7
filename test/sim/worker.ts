import { type ChildProcess, fork } from "node:child_process";
import { real } from "./real-time.ts";
import type { SeedReport, Simulation } from "./seed-report.ts";

/** Per-seed timeout. A seed usually takes about a second, but the machine may be busy. */
const SEED_TIMEOUT_SECONDS = 600;

/** A process that runs seeds. A planted bug is part of the loaded modules, so each bug needs its own workers. */
export class Worker {
  private readonly child: ChildProcess;
  private readonly ready: Promise<unknown>;

  constructor({ main }: Simulation, bug?: string) {
    this.child = fork(main, ["--worker", ...(bug === undefined ? [] : ["--bug", bug])]);
    this.ready = this.next("to load");
    // run() reports a worker that failed to load; the rejection must not end this process.
    this.ready.catch(() => undefined);
  }

  /** Runs a seed. A worker that exits or times out fails the seed. */
  async run(seed: number): Promise<SeedReport> {
    try {
      await this.ready;
      const answer = this.next(`seed ${seed}`);
      this.child.send(seed);
      return (await answer) as SeedReport;
    } catch (error) {
      const { message, stack = "" } = error as Error;
      const failure = { message, stack, lines: [] };
      return { seed, failure, counts: [], trace: "unknown", steps: 0, undecided: 0, cpuSeconds: 0 };
    }
  }

  private next(what: string): Promise<unknown> {
    const { child } = this;
    return new Promise((resolve, reject) => {
      const settle = (act: () => void): void => {
        real.clearTimeout(timer);
        child.off("message", received);
        child.off("exit", ended);
        child.off("error", failed);
        act();
      };
      const received = (message: unknown): void => settle(() => resolve(message));
      const ended = (code: number | null, signal: string | null): void =>
        settle(() => reject(new Error(`assertion or crash: worker exited with ${code ?? signal} at ${what}`)));
      const failed = (error: Error): void => settle(() => reject(error));
      const timer = real.setTimeout(() => {
        child.kill("SIGKILL");
        settle(() => reject(new Error(`L1: ${what} did not finish within ${SEED_TIMEOUT_SECONDS} s`)));
      }, SEED_TIMEOUT_SECONDS * 1000);
      child.on("message", received);
      child.on("exit", ended);
      child.on("error", failed);
    });
  }

  end(): void {
    if (this.child.connected) this.child.disconnect();
  }
}

/** Runs the tasks in order, `jobs` at a time. */
export async function inParallel<T>(jobs: number, tasks: Iterable<T>, run: (task: T) => Promise<void>): Promise<void> {
  const iterator = tasks[Symbol.iterator]();
  const runTasks = async (): Promise<void> => {
    for (let next = iterator.next(); next.done !== true; next = iterator.next()) await run(next.value);
  };
  await Promise.all(Array.from({ length: jobs }, runTasks));
}
