import { TriremeError, errorFrom, reasonOf, sleep } from "@trireme/base";

/** How long the cache of a holder or server may lack a new or moved volume. */
const CACHE_LAG_MS = 15_000;

/** Collects the errors of destinations, so that one does not stop the others. */
export class Failures {
  readonly all: TriremeError[] = [];
  private readonly signal: AbortSignal | undefined;

  constructor(signal?: AbortSignal) {
    this.signal = signal;
  }

  /** Returns undefined if `work` fails. Waits for a cache that lags (Forbidden) and for a prune (Conflict). */
  async attempt<T>(place: string, work: () => Promise<T>, pruneWaitMs = 0): Promise<T | undefined> {
    const start = performance.now();
    for (let delayMs = 250; ; delayMs = Math.min(2 * delayMs, 10_000)) {
      try {
        return await work();
      } catch (cause) {
        this.signal?.throwIfAborted();
        const { code, message } = errorFrom(cause);
        if (
          performance.now() - start >=
          (code === "Forbidden" ? CACHE_LAG_MS : code === "Conflict" ? pruneWaitMs : 0)
        ) {
          this.all.push(new TriremeError(code, `${place}: ${message}`, { cause, reason: reasonOf(cause) }));
          return undefined;
        }
      }
      await sleep(delayMs, this.signal);
    }
  }

  /** The reason is HolderUnavailable only if no destination has another, since callers then wait. */
  error(): TriremeError {
    const reasons = this.all.flatMap((one) => reasonOf(one) ?? []);
    return new TriremeError("ServiceUnavailable", this.all.map(({ message }) => message).join("; "), {
      cause: this.all[0],
      reason: reasons.find((one) => one !== "HolderUnavailable") ?? reasons[0],
    });
  }
}
