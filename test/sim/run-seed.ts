import { real } from "./real-time.ts";
import { simulate } from "./simulation.ts";
import type { SeedReport } from "./seed-report.ts";
import { virtualizeTime } from "./world/globals.ts";

/** Number of trailing log lines to print with a violation. */
const LAST_LINES = 60;

/** Runs one seed. `show` receives the members' log lines. */
export function runSeed(seed: number, show?: (line: string) => void): SeedReport {
  const lines: string[] = [];
  const cpu = process.cpuUsage();
  const { violation, coverage, traceHash, steps, undecided } = simulate(seed, (line) => {
    show?.(line);
    if (lines.push(line) > 2 * LAST_LINES) lines.splice(0, LAST_LINES);
  });
  const { user, system } = process.cpuUsage(cpu);
  const failure =
    violation === undefined
      ? undefined
      : { message: violation.message, stack: violation.stack ?? "", lines: lines.slice(-LAST_LINES) };
  const trace = (traceHash >>> 0).toString(16).padStart(8, "0");
  return { seed, failure, counts: coverage.counts(), trace, steps, undecided, cpuSeconds: (user + system) / 1e6 };
}

/**
 * Switches this process to virtual time and runs `act` from a real timer, not a microtask, because the simulation
 * drains the microtask queue itself.
 */
export function whenVirtual(act: () => void): void {
  real.setTimeout(() => {
    virtualizeTime();
    act();
  }, 0);
}

/** Runs the seeds that the parent process sends, until it disconnects. */
export function serveSeeds(): void {
  whenVirtual(() => {
    // Disable stack traces: capturing them is slow, and thousands of requests fail per seed.
    Error.stackTraceLimit = 0;
    process.on("disconnect", () => process.exit(0));
    process.on("message", (seed: number) => {
      real.setTimeout(() => {
        const report = runSeed(seed);
        // The parent may have exited in the meantime.
        if (process.connected) process.send!(report, undefined, {}, () => undefined);
        else process.exit(0);
      }, 0);
    });
    process.send!("ready");
  });
}
