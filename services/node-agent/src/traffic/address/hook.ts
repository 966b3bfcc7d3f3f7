import { type Clock, backoffDelay, errorFrom } from "@trireme/base";
import type { RunHook } from "@trireme/system";

export const HOOK_SECONDS = 30;
/** By then, a run on the previous holder has ended, so a request that it sent late is overwritten. */
export const REPEAT_MS = 45_000;
/** The retries take about 25 minutes. */
export const MAX_ATTEMPTS = 30;
const BACKOFF = { baseMs: 1000, maxMs: 60_000 };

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
