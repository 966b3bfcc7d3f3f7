import { type Clock, TriremeError } from "@trireme/base";

/** Maximum time that one write waits for external calls; equal to the request timeout. */
const MAX_WAIT_MS = 60_000;

/** A call to another server, such as an admission webhook. Calls with the same key are the same request. */
export interface ExternalCall<T> {
  readonly key: string;
  /** Performs the call. Failures are returned in the result; the promise never rejects. */
  readonly run: () => Promise<T>;
}

class ResultsMissing extends Error {
  readonly fetch: () => Promise<void>;

  constructor(fetch: () => Promise<void>) {
    super("the results of external calls are missing");
    this.fetch = fetch;
  }
}

/**
 * Caches the results of external calls for one write. A decision function never awaits a call: if a result is missing
 * it throws, and {@link withResults} reruns it once the call completes. A call is repeated only if its request has
 * changed.
 */
export class ExternalResults {
  private readonly results = new Map<string, unknown>();
  private readonly clock: Clock;
  private readonly deadline: number;

  constructor(clock: Clock) {
    this.clock = clock;
    this.deadline = clock.monotonic() + MAX_WAIT_MS;
  }

  /** Returns the results in call order. If any are missing, throws so that they are fetched concurrently. */
  of<T>(calls: readonly ExternalCall<T>[]): T[] {
    const missing = calls.filter(({ key }) => !this.results.has(key));
    if (missing.length === 0) return calls.map(({ key }) => this.results.get(key) as T);
    if (this.clock.monotonic() >= this.deadline) {
      throw new TriremeError("Timeout", `admission did not complete within ${MAX_WAIT_MS / 1000} s`);
    }
    throw new ResultsMissing(async () => {
      const results = await Promise.all(missing.map((call) => call.run()));
      for (const [i, { key }] of missing.entries()) this.results.set(key, results[i]);
    });
  }
}

const external = new WeakSet<Error>();

/** Marks an error as an external server's decision, so that it is not retried with newer state. */
export function decidedElsewhere<T extends Error>(error: T): T {
  external.add(error);
  return error;
}

export function isDecidedElsewhere(thrown: unknown): boolean {
  return thrown instanceof Error && external.has(thrown);
}

/** Runs `decide`, fetching missing external results and rerunning it until it completes. */
export async function withResults<T>(decide: () => T | Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await decide();
    } catch (thrown) {
      if (!(thrown instanceof ResultsMissing)) throw thrown;
      await thrown.fetch();
    }
  }
}
