import { civilFromDays, daysFromCivil } from "../values/time.ts";
import type { CalendarSchedule, CronSchedule } from "./cron.ts";
import type { OffsetAt } from "./time-zone.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/** Search limit. As in Kubernetes, a schedule with no match in five years (such as 31 February) never fires. */
const HORIZON_MS = 5 * 366 * DAY_MS;

/**
 * Returns the first scheduled time after `after`, or undefined if there is none within five years. As in Kubernetes,
 * times skipped by a daylight saving transition do not fire, and repeated times fire twice, unless they are fixed times.
 */
export function nextStart(schedule: CronSchedule, offsetAt: OffsetAt, after: number): number | undefined {
  if (schedule.type === "interval") return Math.floor(after / 1000) * 1000 + schedule.everyMs;
  return schedule.isFixedTime ? nextFixedTime(schedule, offsetAt, after) : nextMatch(schedule, offsetAt, after);
}

/** A fixed time starts when the clock first reaches it: after the gap in spring, and before the repetition in autumn. */
function nextFixedTime(schedule: CalendarSchedule, offsetAt: OffsetAt, after: number): number | undefined {
  let wall = nextMatch(schedule, () => 0, after + offsetAt(after));
  while (wall !== undefined) {
    let instant = wall - Math.max(offsetAt(wall - DAY_MS), offsetAt(wall + DAY_MS));
    while (instant + offsetAt(instant) < wall) instant += MINUTE_MS;
    if (instant > after) return instant;
    wall = nextMatch(schedule, () => 0, wall);
  }
  return undefined;
}

/** Returns the first instant after `after` at which the local time matches. */
function nextMatch(schedule: CalendarSchedule, offsetAt: OffsetAt, after: number): number | undefined {
  // An empty field such as `,` never matches. Return early instead of scanning five years.
  if ([schedule.minutes, schedule.hours, schedule.months].some((values) => values.size === 0)) return undefined;
  let instant = (Math.floor(after / MINUTE_MS) + 1) * MINUTE_MS;
  const horizon = after + HORIZON_MS;
  while (instant <= horizon) {
    const offset = offsetAt(instant);
    const skips = skipsFrom(schedule, instant + offset);
    if (skips.length === 0) return instant;
    // Take a smaller step if the UTC offset would change, so that an hour repeated by DST is not missed.
    instant += skips.find((skip) => offsetAt(instant + skip) === offset) ?? MINUTE_MS;
  }
  return undefined;
}

/** Returns the durations that can safely be skipped from local time `wall`, longest first. Empty if `wall` matches. */
function skipsFrom(schedule: CalendarSchedule, wall: number): number[] {
  const days = Math.floor(wall / DAY_MS);
  const [year, month, day] = civilFromDays(days);
  const inDay = wall - days * DAY_MS;
  const hour = Math.floor(inDay / HOUR_MS);
  const minute = Math.floor((inDay - hour * HOUR_MS) / MINUTE_MS);
  const toHour = HOUR_MS - (inDay % HOUR_MS);
  const toMidnight = DAY_MS - inDay;
  const smaller = [toHour, MINUTE_MS];
  if (!schedule.months.has(month)) {
    const nextMonth = month === 12 ? daysFromCivil(year + 1, 1, 1) : daysFromCivil(year, month + 1, 1);
    return [nextMonth * DAY_MS - wall, toMidnight, ...smaller];
  }
  if (!matchesDay(schedule, day, days)) return [toMidnight, ...smaller];
  if (!schedule.hours.has(hour)) return smaller;
  return schedule.minutes.has(minute) ? [] : [MINUTE_MS];
}

function matchesDay({ daysOfMonth, daysOfWeek, eitherDay }: CalendarSchedule, day: number, days: number): boolean {
  const inMonth = daysOfMonth.has(day);
  // 1970-01-01 was a Thursday.
  const inWeek = daysOfWeek.has((((days + 4) % 7) + 7) % 7);
  return eitherDay ? inMonth || inWeek : inMonth && inWeek;
}

export interface PassedStarts {
  /** The most recent scheduled time at or before `now`. */
  readonly latest: number | undefined;
  /** Whether more than `limit` scheduled times have passed. */
  readonly isMore: boolean;
}

/** Returns the latest scheduled time in (`after`, `now`], and whether more than `limit` runs fall in that range. */
export function passedStarts(
  schedule: CronSchedule,
  offsetAt: OffsetAt,
  { after, now, limit }: { readonly after: number; readonly now: number; readonly limit: number },
): PassedStarts {
  let latest: number | undefined;
  for (let count = 0; count <= limit; count++) {
    const next = nextStart(schedule, offsetAt, latest ?? after);
    if (next === undefined || next > now) return { latest, isMore: false };
    latest = next;
  }
  return { latest: latestStart(schedule, offsetAt, latest!, now), isMore: true };
}

/** Returns the most recent scheduled time at or before `now`, searching from the earlier scheduled time `start`. */
function latestStart(schedule: CronSchedule, offsetAt: OffsetAt, start: number, now: number): number {
  if (schedule.type === "interval") return start + Math.floor((now - start) / schedule.everyMs) * schedule.everyMs;
  // Binary search. Invariant: `latest` is a scheduled time, and there is none between `end` and `now`.
  let latest = start;
  let end = now;
  while (end - latest >= MINUTE_MS) {
    const middle = latest + Math.floor((end - latest) / 2);
    const next = nextStart(schedule, offsetAt, middle);
    if (next !== undefined && next <= now) latest = next;
    else end = middle;
  }
  return latest;
}
