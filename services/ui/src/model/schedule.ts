import { type CronJob, type Job, finishedCondition } from "@trireme/api";
import { isComposeService } from "@trireme/contracts";
import type { Status } from "./status.ts";

/** Returns the start and the state of the newest run. If its Job is gone, only a success is still on record. */
export function lastRunOf(cronJob: CronJob, jobs: readonly Job[]): { time: string; status: Status } | undefined {
  // The `lastScheduleTime` of a compose service also advances without a run.
  const { lastScheduleTime = "", lastSuccessfulTime = "" } = (isComposeService(cronJob) ? {} : cronJob.status) ?? {};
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
