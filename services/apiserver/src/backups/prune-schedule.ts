/** When the expired backups are deleted, and what the settings record of it. Pure. */
import { formatTime } from "@trireme/api";
import { PRUNED, PRUNE_PROBLEM } from "@trireme/contracts";

/**
 * The delays before the first sweep of a process and after each sweep, and the time at which a stalled sweep ends. The
 * first sweep is early, since a local cluster may never run for an hour.
 */
export const SWEEP_MS = { first: 5 * 60_000, every: 3600_000, timeout: 12 * 3600_000 };
/** A prune rewrites data, so it waits for this many expired snapshots, except in one sweep per day. */
const MIN_EXPIRED = 10;
const SWEEPS_PER_DAY = 24;
const MAX_PROBLEM_LENGTH = 2000;

/** Returns how many snapshots of a repository must have expired, after a process has run `sweeps` sweeps. */
export const minExpiredAfter = (sweeps: number): number => (sweeps % SWEEPS_PER_DAY === 0 ? 1 : MIN_EXPIRED);

/** Returns the merge patch of the settings' annotations after a sweep. Only one without problems is a success. */
export function sweepRecord(server: string, problems: readonly string[], now: number): Record<string, string | null> {
  if (problems.length === 0) return { [PRUNED]: formatTime(now), [PRUNE_PROBLEM]: null };
  return { [PRUNE_PROBLEM]: `server ${server}: ${problems.join("; ")}`.slice(0, MAX_PROBLEM_LENGTH) };
}
