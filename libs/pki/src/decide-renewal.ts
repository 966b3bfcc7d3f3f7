/** Validity period of a certificate or NATS JWT, in ms since the epoch. */
export interface Validity {
  readonly fromMs: number;
  readonly toMs: number;
}

/** What to renew now, and when to check again. */
export interface Renewal {
  readonly certificates: boolean;
  readonly bus: boolean;
  readonly lookInMs: number;
}

/** Fraction of the lifetime after which renewal is due. The remainder covers a long control plane outage. */
const RENEW_AT = 2 / 3;
/** Cap on the retry backoff, as a fraction of the remaining lifetime. */
const RETRY_AT = 1 / 10;
/** Minimum value for the backoff cap, so that retries near expiry do not overload the control plane. */
const RETRY_MS = 10_000;
/** Delay before the first retry. Most failures are transient, such as a closed connection or a leader change. */
const FIRST_RETRY_MS = 2000;
const RETRY_GROWTH = 4;
/** Maximum delay between checks, to detect clock changes and replaced files. */
const CHECK_MS = 60_000;

/**
 * Decides what to renew. Certificates are valid for a year, NATS JWTs for a day. Expired credentials are renewed too,
 * and so are certificates that are not valid yet because the clock was set back. `failures` is the number of consecutive failed attempts.
 */
export function decideRenewal(
  certificates: readonly Validity[],
  bus: readonly Validity[],
  nowMs: number,
  failures = 0,
): Renewal {
  const dueAt = ({ fromMs, toMs }: Validity): number => fromMs + (toMs - fromMs) * RENEW_AT;
  const isDue = (one: Validity): boolean => nowMs >= dueAt(one) || (nowMs < one.fromMs && certificates.includes(one));
  // Exponential backoff. With no failures, a credential is due only if it became due during the last renewal.
  const soon = FIRST_RETRY_MS * RETRY_GROWTH ** Math.max(0, failures - 1);
  const delays = [...certificates, ...bus].map((one) =>
    isDue(one) ? Math.min(soon, Math.max(RETRY_MS, (one.toMs - nowMs) * RETRY_AT)) : dueAt(one) - nowMs,
  );
  return { certificates: certificates.some(isDue), bus: bus.some(isDue), lookInMs: Math.min(CHECK_MS, ...delays) };
}
