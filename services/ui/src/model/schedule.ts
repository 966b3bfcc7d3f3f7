import { type CronJob, type Job, finishedCondition, nextStart, parseCronSchedule, timeZoneOffsets } from "@trireme/api";
import type { Status } from "./status.ts";

/** Returns the start and the state of the newest run. If its Job is gone, only a success is still on record. */
export function lastRunOf({ status }: CronJob, jobs: readonly Job[]): { time: string; status: Status } | undefined {
  const { lastScheduleTime = "", lastSuccessfulTime = "" } = status ?? {};
  const startOf = (job: Job | undefined): string => job?.metadata.creationTimestamp ?? "";
  const last = jobs.toSorted((a, b) => startOf(a).localeCompare(startOf(b))).at(-1);
  if (last !== undefined && startOf(last) >= lastScheduleTime)
    return { time: startOf(last), status: STATUSES[finishedCondition(last.status)?.type ?? "Running"]! };
  if (lastScheduleTime === "") return undefined;
  return { time: lastScheduleTime, status: STATUSES[lastSuccessfulTime >= lastScheduleTime ? "Complete" : "Gone"]! };
}

const STATUSES: Readonly<Record<string, Status>> = {
  Running: { tone: "busy", label: "Running" },
  Complete: { tone: "ok", label: "Succeeded" },
  Failed: { tone: "warning", label: "Failed" },
  Gone: { tone: "idle", label: "Ended" },
};

/** Returns the next start after `now` in milliseconds, or undefined if there is none. */
export function nextRunOf({ metadata, spec, status }: CronJob, now: number): number | undefined {
  const schedule = parseCronSchedule(spec.schedule);
  const offsetAt = timeZoneOffsets(spec.timeZone ?? "UTC");
  if (spec.suspend || typeof schedule === "string" || offsetAt === undefined) return undefined;
  if (schedule.type !== "interval") return nextStart(schedule, offsetAt, now);
  const last = Date.parse(status?.lastScheduleTime ?? metadata.creationTimestamp ?? "");
  return now + schedule.everyMs - (Math.max(0, now - last) % schedule.everyMs);
}
