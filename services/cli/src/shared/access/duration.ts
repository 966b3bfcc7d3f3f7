import { MAX_TIMEOUT_MS, TriremeError } from "@trireme/base";
import { InvalidArgumentError } from "commander";

const UNITS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const PART = /(\d{1,6})([smhd])/g;

/** Returns the milliseconds of a positive duration, or NaN. */
function durationOf(text: string): number {
  const ms = [...text.matchAll(PART)].reduce(
    (sum, [, amount, unit = ""]) => sum + Number(amount) * (UNITS[unit] ?? 0),
    0,
  );
  return ms > 0 && text.replaceAll(PART, "") === "" ? ms : Number.NaN;
}

/** Parses a positive duration such as `90s`, `1h30m` or `2d` into milliseconds. Throws BadRequest. */
export function parseDuration(text: string): number {
  const ms = durationOf(text);
  if (!Number.isNaN(ms)) return ms;
  throw new TriremeError("BadRequest", `"${text}" must be a duration such as 90s, 30m, 1h or 2d`);
}

/** Returns the last moment at which the local clock showed a time such as `23:00`, or NaN. */
function lastTimeOf(text: string): number {
  const now = new Date();
  const [, hours, minutes, seconds = 0] = /^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/.exec(text) ?? [];
  const on = (day: number): number =>
    new Date(now.getFullYear(), now.getMonth(), day, Number(hours), Number(minutes), Number(seconds)).getTime();
  const today = on(now.getDate());
  return today > now.getTime() ? on(now.getDate() - 1) : today;
}

/** Parses a date, a time of day, or a duration before now, into milliseconds since the epoch. */
export function parseMoment(text: string): number {
  const time = /^\d{4}-/.test(text) ? Date.parse(text) : lastTimeOf(text) || Date.now() - durationOf(text);
  if (!Number.isNaN(time)) return time;
  throw new InvalidArgumentError(
    'must be a duration such as 30m or 2d, or a time such as 23:00, "2026-01-31 23:00" (local) or 2026-01-31T23:00:00Z',
  );
}

/** Returns a signal that aborts after a `--timeout`. As in kubectl, zero means no timeout. */
export function deadlineAfter(timeout = "0"): AbortSignal | undefined {
  return /^0s?$/.test(timeout) ? undefined : AbortSignal.timeout(Math.min(parseDuration(timeout), MAX_TIMEOUT_MS));
}
