/** When a CronJob runs. That of a compose service follows cron, and that of a manifest follows Kubernetes. */
import {
  type CronJob,
  type CronSchedule,
  type Job,
  type OffsetAt,
  formatTimeIn,
  nextStart,
  parseCronSchedule,
  timeZoneOffsets,
} from "@trireme/api";
import { isComposeService } from "./marker.ts";

/** How long after its time a run may start, as after an election. A compose service then omits the run. */
export const MAX_START_DELAY_MS = 300_000;

/** The change to the spec of a Job that stops its run for a newer version. The Job fails once its pods have ended. */
export const SUPERSEDED = { activeDeadlineSeconds: 0 } as const;

export function isSuperseded({ spec }: Job): boolean {
  return Number(spec.activeDeadlineSeconds) === SUPERSEDED.activeDeadlineSeconds;
}

export interface Timetable {
  readonly schedule: CronSchedule;
  readonly offsetAt: OffsetAt;
}

/** Returns the parsed schedule and time zone, or the field that is invalid and why. */
export function timetableOf(cronJob: CronJob): Timetable | { invalid: "schedule" | "timeZone"; why: string } {
  const { schedule: text, timeZone = "UTC" } = cronJob.spec;
  const offsetAt = timeZoneOffsets(timeZone);
  if (offsetAt === undefined) return { invalid: "timeZone", why: `unknown time zone ${timeZone}` };
  const schedule = parseCronSchedule(text, isComposeService(cronJob) ? "cron" : "kubernetes");
  return typeof schedule === "string" ? { invalid: "schedule", why: schedule } : { schedule, offsetAt };
}

/** Returns the next start after `now` in milliseconds, or undefined if there is none. */
export function nextRunOf(cronJob: CronJob, now: number): number | undefined {
  const { metadata, spec, status } = cronJob;
  const timetable = timetableOf(cronJob);
  if (spec.suspend || spec.jobTemplate.spec?.completions === 0 || "invalid" in timetable) return undefined;
  const { schedule, offsetAt } = timetable;
  const last = status?.lastScheduleTime ?? metadata.creationTimestamp;
  if (schedule.type !== "interval" || last === undefined) return nextStart(schedule, offsetAt, now);
  return now + schedule.everyMs - (Math.max(0, now - Date.parse(last)) % schedule.everyMs);
}

/** Returns a text such as `next run 2026-11-23 03:00 Europe/Berlin`. */
export function describeNextRun(cronJob: CronJob, now: number): string {
  const next = nextRunOf(cronJob, now);
  return next === undefined ? "no next run" : `next run ${formatRunTime(cronJob, next)}`;
}

/** Formats a time in the zone of a valid schedule. Only an interval has seconds. */
export function formatRunTime({ spec: { timeZone = "UTC" } }: CronJob, time: number): string {
  const local = formatTimeIn(timeZoneOffsets(timeZone)!, time);
  return `${local.slice(0, 10)} ${local.slice(11, 19).replace(/:00$/, "")} ${timeZone}`;
}
