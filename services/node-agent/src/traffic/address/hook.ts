import { statSync } from "node:fs";
import { type Clock, backoffDelay, errorFrom } from "@trireme/base";
import { tryProgram } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";

const TIMEOUT_SECONDS = 30;
const KILL_SECONDS = 2;
/** By then, a run on the previous holder has ended, so a request that it sent late is overwritten. */
export const REPEAT_MS = 45_000;
/** The retries take about 25 minutes. */
export const MAX_ATTEMPTS = 30;
const BACKOFF = { baseMs: 1000, maxMs: 60_000 };
const MAX_LOGGED = 2000;
/** The agent's other variables may contain its join token. */
const INHERITED = /^(?:PATH|HOME|(?:https?|no)_proxy)$/i;

/** Runs the hook once. Returns why it has failed, without its output, which may contain credentials. */
export type RunHook = (variables: Record<string, string>, signal: AbortSignal) => Promise<string | undefined>;

/** Returns why root must not run the file, or else its version. */
export function inspectHook(path: string): { readonly problem?: string; readonly version?: number } {
  try {
    const { ctimeMs, mode, uid } = statSync(path);
    if (uid !== 0 || (mode & 0o022) !== 0) return { problem: `${path} can be changed by a user other than root` };
    return (mode & 0o100) === 0 ? { problem: `${path} is not executable` } : { version: ctimeMs };
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return { problem: `${path} ${code === "ENOENT" ? "does not exist" : `cannot be read (${code})`}` };
  }
}

export function hookRunner(path: string, log: Logger): RunHook {
  return async (variables, signal) => {
    const inherited = Object.entries(process.env).filter(([name]) => INHERITED.test(name));
    // timeout(1) signals the hook's whole process group, and bounds the run even if the agent dies.
    const command = ["timeout", "-k", String(KILL_SECONDS), String(TIMEOUT_SECONDS), path];
    const { code, stderr } = await tryProgram(command, {
      env: { ...Object.fromEntries(inherited), ...variables },
      stdio: ["ignore", "ignore", "pipe"],
      timeout: (TIMEOUT_SECONDS + 2 * KILL_SECONDS) * 1000,
      signal,
    });
    if (code === 0) {
      log.info("address hook succeeded");
      return undefined;
    }
    log.warn("address hook failed", { code, stderr: stderr.slice(-MAX_LOGGED) });
    return code === 124 ? `it did not finish in ${TIMEOUT_SECONDS} s` : `it exited with code ${code}`;
  };
}

/** Runs the hook until it has succeeded twice, {@link REPEAT_MS} apart. Runs never overlap. */
export class AddressHook {
  /** Why the last run has failed. */
  problem: string | undefined;
  private readonly run: RunHook;
  private readonly clock: Clock;
  private cause: string | undefined;
  private successes = 0;
  private failures = 0;
  private dueAt = 0;
  private running: AbortController | undefined;

  constructor(run: RunHook, clock: Clock) {
    this.run = run;
    this.clock = clock;
  }

  /** Starts a run if one is due. A new `cause` starts over. Without a cause, a run is terminated and none follows. */
  update(cause: string | undefined, variables: Record<string, string> = {}): void {
    if (cause === undefined) {
      this.running?.abort();
      this.cause = undefined;
      this.problem = undefined;
    }
    if (cause === undefined || this.running !== undefined) return;
    if (cause !== this.cause) {
      this.cause = cause;
      this.successes = 0;
      this.failures = 0;
      this.dueAt = 0;
    }
    const isDone = this.successes === 2 || this.failures === MAX_ATTEMPTS;
    if (!isDone && this.clock.monotonic() >= this.dueAt) void this.attempt(variables);
  }

  private async attempt(variables: Record<string, string>): Promise<void> {
    const { signal } = (this.running = new AbortController());
    const problem = await this.run(variables, signal).catch((thrown: unknown) => errorFrom(thrown).message);
    this.running = undefined;
    if (signal.aborted) return;
    this.problem = problem;
    if (problem === undefined) this.successes += 1;
    this.dueAt = this.clock.monotonic() + (problem === undefined ? REPEAT_MS : backoffDelay(BACKOFF, this.failures++));
  }
}
