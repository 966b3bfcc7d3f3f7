/** Exponential backoff: the first retry waits `baseMs`, and each further one twice as long, up to `maxMs`. */
export interface Backoff {
  readonly baseMs: number;
  readonly maxMs: number;
}

/** Returns the delay in milliseconds before a retry that follows `retries` earlier ones. Callers add any jitter. */
export function backoffDelay({ baseMs, maxMs }: Backoff, retries: number): number {
  return Math.min(maxMs, baseMs * 2 ** retries);
}
