import { parseTime } from "./time.ts";

/**
 * Formats the age of an RFC 3339 timestamp as kubectl does (`5m`, `3d4h`). Returns `<unknown>` if the timestamp is
 * missing or invalid.
 */
export function humanAge(since: string | undefined, now: number): string {
  const start = since === undefined ? undefined : parseTime(since);
  return start === undefined ? "<unknown>" : humanDuration(now - start);
}

/** Like {@link humanAge}, as a cell of a table. */
export function ageCell(since: string | undefined): (now: number) => string {
  return (now) => humanAge(since, now);
}

/** Formats a duration with at most two units, like HumanDuration in Kubernetes. */
export function humanDuration(ms: number): string {
  const seconds = Math.trunc(ms / 1000);
  // Allow for clock skew of less than two seconds.
  if (seconds < -1) return "<invalid>";
  if (seconds < 0) return "0s";
  if (seconds < 120) return `${seconds}s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 10) return pair(minutes, "m", seconds % 60, "s");
  if (minutes < 180) return `${minutes}m`;
  const hours = Math.floor(minutes / 60);
  if (hours < 8) return pair(hours, "h", minutes % 60, "m");
  if (hours < 48) return `${hours}h`;
  const days = Math.floor(hours / 24);
  if (hours < 192) return pair(days, "d", hours % 24, "h");
  const years = Math.floor(days / 365);
  if (years < 2) return `${days}d`;
  return years < 8 ? pair(years, "y", days % 365, "d") : `${years}y`;
}

function pair(large: number, largeUnit: string, small: number, smallUnit: string): string {
  return small === 0 ? `${large}${largeUnit}` : `${large}${largeUnit}${small}${smallUnit}`;
}
