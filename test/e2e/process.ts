import { spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { Violation } from "../guarantees/violation.ts";

// Benchmarks and campaigns start their clusters with this module, outside of vitest. They too must be offline.
process.env.TRIREME_OFFLINE = "1";

/** The result of a command. */
export interface Finished {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunOptions {
  readonly timeoutMs?: number;
  readonly input?: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
}

/** Runs a command. After `timeoutMs` (default 60 s), kills it and reports exit code 124. */
export function run(command: string, args: readonly string[], options: RunOptions = {}): Promise<Finished> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, {
      cwd: options.cwd,
      env: { ...process.env, ...options.env },
      stdio: ["pipe", "pipe", "pipe"],
    });
    let stdout = "";
    let stderr = "";
    let timedOut = false;
    const timer = setTimeout(() => {
      timedOut = true;
      child.kill("SIGKILL");
    }, options.timeoutMs ?? 60_000);
    child.stdout.setEncoding("utf8").on("data", (text: string) => (stdout += text));
    child.stderr.setEncoding("utf8").on("data", (text: string) => (stderr += text));
    child.on("error", reject);
    child.on("close", (code, signal) => {
      clearTimeout(timer);
      resolve({ code: timedOut ? 124 : (code ?? (signal === null ? 1 : 128)), stdout, stderr });
    });
    child.stdin.on("error", () => undefined).end(options.input ?? "");
  });
}

/** Like {@link run}, but throws an error with the command and its output for a non-zero exit code. */
export async function must(command: string, args: readonly string[], options: RunOptions = {}): Promise<string> {
  const done = await run(command, args, options);
  if (done.code !== 0) {
    throw new Error(`${command} ${args.join(" ")}: exit ${done.code}\n${done.stdout}\n${done.stderr}`);
  }
  return done.stdout;
}

/** Timeout of {@link eventually}. Generous even for a busy machine. */
const EVENTUALLY_MS = 90_000;

/** Like {@link within}, for conditions that have no specified deadline. */
export function eventually<T>(what: string, probe: () => Promise<T> | T): Promise<T> {
  return within(EVENTUALLY_MS, what, probe);
}

const MIN_PAUSE_MS = 100;
const MAX_PAUSE_MS = 1_000;

/**
 * Calls `probe` until it succeeds, and returns its result. Throws its last error after `timeoutMs`. A pause lasts as
 * long as the probe before it, since a probe that starts `tri` would otherwise take a whole core from the cluster.
 */
export async function within<T>(timeoutMs: number, what: string, probe: () => Promise<T> | T): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const start = performance.now();
    try {
      return await probe();
    } catch (error) {
      if (performance.now() > deadline) {
        throw new Error(`not within ${timeoutMs} ms: ${what}: ${(error as Error).message}`, { cause: error });
      }
    }
    const now = performance.now();
    await sleep(Math.max(MIN_PAUSE_MS, Math.min(now - start, deadline - now, MAX_PAUSE_MS)));
  }
}

/** Throws a {@link Violation} unless the condition holds. Inside {@link within}, the condition is checked again. */
export function expectThat(condition: boolean, message: string): asserts condition {
  if (!condition) throw new Violation(message);
}
