import type { Clock } from "@trireme/base";

/** Returns a function whose callers share one call of `read`: while it runs, and for `reuseMs` after it has settled. */
export function sharedRead<T>(clock: Clock, reuseMs: number, read: () => Promise<T>): () => Promise<T> {
  let result: Promise<T> | undefined;
  let validUntil = -Infinity;
  return () => {
    if (result !== undefined && clock.monotonic() < validUntil) return result;
    validUntil = Infinity;
    return (result = read().finally(() => (validUntil = clock.monotonic() + reuseMs)));
  };
}
