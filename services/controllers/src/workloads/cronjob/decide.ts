import { objectReference } from "@trireme/controller";
import type { EventSpec } from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";
import {
  type CronJob,
  type CronJobStatus,
  JOBS,
  type Job,
  type ObjectReference,
  finishedCondition,
  formatTime,
  formatTimeIn,
  isManualRun,
  nextStart,
  parseTime,
  passedStarts,
} from "@trireme/api";
import { isFuture } from "@trireme/base";
import { type Timetable, isComposeService, isSuperseded, timetableOf } from "@trireme/contracts";
import { givesWay, startDeadlineMs } from "./overlap.ts";

/** Annotation that records a Job's scheduled time. */
const SCHEDULED_TIMESTAMP = "batch.kubernetes.io/cronjob-scheduled-timestamp";
/** As in Kubernetes, more missed starts than this trigger a warning, since they may indicate clock skew. */
const MAX_MISSED = 100;
/** Requeue slightly after the next start is due, to tolerate clock skew. */
const REQUEUE_MARGIN_MS = 100;

const SKIPPED: EventSpec = {
  type: "Warning",
  reason: "RunSkipped",
  message: "Skipped a run, because the previous run has not ended",
};

/** Observed state of a CronJob, reflecting all of the controller's own writes. */
export interface CronJobObserved {
  readonly cronJob: CronJob;
  /** The Jobs that the CronJob controls. */
  readonly jobs: readonly Job[];
}

export interface CronJobDecision {
  readonly events: readonly EventSpec[];
  /** Active Jobs to delete before creating `start`, under the Replace concurrency policy. */
  readonly replaced: readonly Job[];
  /** Active Jobs of an older version of a compose service, to stop. The due Job starts once they have ended. */
  readonly superseded: readonly Job[];
  /** The Job to create and its scheduled time. */
  readonly start: { readonly job: Job; readonly scheduled: number } | undefined;
  /** Finished Jobs to delete because they exceed the history limits. */
  readonly outdated: readonly Job[];
  /** The status if no Job is created; otherwise see {@link withStarted}. */
  readonly status: CronJobStatus;
  readonly requeueAfterMs: number | undefined;
}

/**
 * Returns the Jobs to create and delete for a CronJob, and its new status, as Kubernetes' controller does. A compose
 * service starts a run only at its time.
 */
export function decideCronJob({ cronJob, jobs }: CronJobObserved, now: number): CronJobDecision {
  const { status, events } = updateStatus(cronJob, jobs, now);
  const outdated = outdatedJobs(cronJob, jobs, now);
  const idle: CronJobDecision = {
    events,
    replaced: [],
    superseded: [],
    start: undefined,
    outdated,
    status,
    requeueAfterMs: undefined,
  };
  if (cronJob.metadata.deletionTimestamp !== undefined || cronJob.spec.suspend === true) return idle;
  const timetable = validTimetable(cronJob);
  const withEvents = (...more: EventSpec[]): CronJobDecision => ({ ...idle, events: [...events, ...more] });
  if ("reason" in timetable) return withEvents(timetable);
  const due = dueStart({ ...cronJob, status }, timetable, now, now - deadlineMs(cronJob, jobs));
  if ("reason" in due) return withEvents(due);
  const waiting = { requeueAfterMs: due.requeueAfterMs };
  const { scheduled } = due;
  if (scheduled === undefined) return { ...withEvents(...due.events), ...waiting };
  const policy = cronJob.spec.concurrencyPolicy ?? "Allow";
  // The name encodes the scheduled minute, so an active Job with this name means the run has already started.
  const name = jobName(cronJob, scheduled);
  const hasStarted = status.active?.some((one) => one.name === name) === true;
  const activeUids = new Set(status.active?.map(({ uid }) => uid));
  const active = jobs.filter(({ metadata }) => activeUids.has(metadata.uid));
  if (policy === "Forbid" && active.length > 0 && isComposeService(cronJob)) {
    if (!hasStarted && active.every((job) => givesWay(cronJob, job)))
      return { ...withEvents(...due.events), ...waiting, superseded: active.filter((job) => !isSuperseded(job)) };
    // The time is used up, so that it does not start when the active run ends.
    const skip = withEvents(...due.events, ...(hasStarted ? [] : [SKIPPED]));
    return { ...skip, ...waiting, status: { ...status, lastScheduleTime: formatTime(scheduled) } };
  }
  if (hasStarted) return { ...withEvents(...due.events), ...waiting };
  if (policy === "Forbid" && active.length > 0) {
    const message = "Not starting job because prior execution is running and concurrency policy is Forbid";
    return { ...withEvents(...due.events, { type: "Normal", reason: "JobAlreadyActive", message }), ...waiting };
  }
  const replaced = policy === "Replace" ? active : [];
  return {
    ...withEvents(...due.events),
    ...waiting,
    replaced,
    start: { job: jobOf(cronJob, name, formatTimeIn(timetable.offsetAt, scheduled)), scheduled },
    status: replaced.length === 0 ? status : statusWith(status, []),
  };
}

/** Returns the status updated to record that `job` was started for the `scheduled` time. */
export function withStarted(status: CronJobStatus, job: Job, scheduled: number): CronJobStatus {
  const active = status.active ?? [];
  const hasEnded = endOf(job.status) !== undefined;
  return {
    ...statusWith(status, hasEnded ? active : [...active, objectReference(withKind(JOBS, job))]),
    lastScheduleTime: formatTime(scheduled),
  };
}

/** Updates the status from the CronJob's Jobs. */
function updateStatus(
  cronJob: CronJob,
  jobs: readonly Job[],
  now: number,
): { status: CronJobStatus; events: EventSpec[] } {
  const before = withoutFuture(cronJob, now);
  const listed = new Map((before.active ?? []).map((one) => [one.uid, one]));
  const events: EventSpec[] = [];
  let { lastSuccessfulTime } = before;
  for (const job of jobs) {
    const { metadata, status } = job;
    const isListed = listed.has(metadata.uid);
    const end = endOf(status);
    if (end === undefined && !isListed && (isManualRun(job) || isComposeService(cronJob))) {
      // Unlike in Kubernetes, the concurrency policy covers it, since two runs may write the same volume.
      listed.set(metadata.uid, objectReference(withKind(JOBS, job)));
    } else if (end === undefined && !isListed) {
      const message = `Saw a job that the controller did not create or forgot: ${metadata.name}`;
      events.push({ type: "Warning", reason: "UnexpectedJob", message });
    } else if (end !== undefined && isListed) {
      listed.delete(metadata.uid);
      const message = `Saw completed job: ${metadata.name}, condition: ${end}`;
      events.push({ type: "Normal", reason: "SawCompletedJob", message });
    }
    const completed = end === "Complete" ? status?.completionTime : undefined;
    if (pastTimeOf(completed, now) > timeOf(lastSuccessfulTime)) lastSuccessfulTime = completed;
  }
  const present = new Set(jobs.map(({ metadata }) => metadata.uid));
  for (const [uid, { name = "" }] of listed) {
    if (present.has(uid)) continue;
    listed.delete(uid);
    events.push({ type: "Normal", reason: "MissingJob", message: `Active job went missing: ${name}` });
  }
  const status = statusWith(before, [...listed.values()]);
  return { status: lastSuccessfulTime === undefined ? status : { ...status, lastSuccessfulTime }, events };
}

/** Returns the status without times in the future, which a wrong clock leaves. The schedule continues from `now`. */
function withoutFuture({ metadata, status = {} }: CronJob, now: number): CronJobStatus {
  const { lastSuccessfulTime, ...rest } = status;
  const kept = isFuture(timeOf(lastSuccessfulTime), now) ? rest : status;
  const last = timeOf(status.lastScheduleTime ?? metadata.creationTimestamp);
  return isFuture(last, now) ? { ...kept, lastScheduleTime: formatTime(now) } : kept;
}

/** Parses schedule and time zone. Returns an event if they are invalid, e.g. because the time zone database changed. */
function validTimetable(cronJob: CronJob): Timetable | EventSpec {
  const timetable = timetableOf(cronJob);
  if (!("invalid" in timetable)) return timetable;
  const { invalid, why } = timetable;
  const text = JSON.stringify(cronJob.spec[invalid]);
  return invalid === "timeZone"
    ? { type: "Warning", reason: "UnknownTimeZone", message: `invalid timeZone: ${text}: ${why}` }
    : { type: "Warning", reason: "UnparseableSchedule", message: `unparseable schedule: ${text} : ${why}` };
}

/** Returns how long after its time a run may start. */
function deadlineMs(cronJob: CronJob, jobs: readonly Job[]): number {
  const { startingDeadlineSeconds: seconds } = cronJob.spec;
  if (seconds !== undefined) return Number(seconds) * 1000;
  return isComposeService(cronJob) ? startDeadlineMs(cronJob, jobs) : Infinity;
}

interface Due {
  /** The most recent start time that is due. Earlier missed starts are skipped. */
  readonly scheduled: number | undefined;
  readonly events: readonly EventSpec[];
  readonly requeueAfterMs: number;
}

function dueStart(
  { metadata, spec, status }: CronJob,
  { schedule, offsetAt }: Timetable,
  now: number,
  notBefore: number,
): Due | EventSpec {
  const last = status?.lastScheduleTime ?? metadata.creationTimestamp;
  const after = last === undefined ? now : timeOf(last);
  const { latest, isMore } = passedStarts(schedule, offsetAt, { after, now, limit: MAX_MISSED });
  const next = nextStart(schedule, offsetAt, latest ?? after);
  if (next === undefined) {
    const why = "time difference between two schedules is less than 1 second";
    const message = `invalid schedule schedule: ${spec.schedule} : ${why}`;
    return { type: "Warning", reason: "InvalidSchedule", message };
  }
  const requeueAfterMs = next + REQUEUE_MARGIN_MS - now;
  if (latest === undefined) return { scheduled: undefined, events: [], requeueAfterMs };
  // Start times before `notBefore` are skipped and do not count towards MAX_MISSED.
  if (latest < notBefore) {
    const message = `Missed scheduled time to start a job: ${rfc1123(latest)}`;
    return { scheduled: undefined, events: [{ type: "Warning", reason: "MissSchedule", message }], requeueAfterMs };
  }
  const within = { after: Math.max(after, notBefore), now, limit: MAX_MISSED };
  const isTooMany = isMore && passedStarts(schedule, offsetAt, within).isMore;
  const message = "too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew";
  const events: EventSpec[] = isTooMany ? [{ type: "Warning", reason: "TooManyMissedTimes", message }] : [];
  return { scheduled: latest, events, requeueAfterMs };
}

/** Derives the Job name from the scheduled minute, as Kubernetes does, so that a run cannot be created twice. */
function jobName({ metadata }: CronJob, scheduled: number): string {
  return `${metadata.name}-${Math.floor(scheduled / 60_000)}`;
}

function jobOf({ metadata, spec: { jobTemplate } }: CronJob, name: string, timestamp: string): Job {
  const { labels, annotations } = jobTemplate.metadata ?? {};
  return {
    metadata: {
      name,
      ...(metadata.namespace === undefined ? {} : { namespace: metadata.namespace }),
      ...(labels === undefined ? {} : { labels }),
      annotations: { ...annotations, [SCHEDULED_TIMESTAMP]: timestamp },
    },
    spec: jobTemplate.spec,
  };
}

/** Returns the oldest finished Jobs beyond the history limits. Jobs from the future count as oldest. */
function outdatedJobs({ spec }: CronJob, jobs: readonly Job[], now: number): Job[] {
  const beyond = (end: string, limit: number | undefined): Job[] => {
    if (limit === undefined) return [];
    const ended = jobs.filter(({ metadata, status }) => {
      return endOf(status) === end && metadata.deletionTimestamp === undefined;
    });
    return ended.toSorted((a, b) => byStart(a, b, now)).slice(0, Math.max(0, ended.length - limit));
  };
  return [...beyond("Complete", spec.successfulJobsHistoryLimit), ...beyond("Failed", spec.failedJobsHistoryLimit)];
}

function byStart(a: Job, b: Job, now: number): number {
  const start = ({ status }: Job): number =>
    status?.startTime === undefined ? Infinity : pastTimeOf(status.startTime, now);
  const left = start(a);
  const right = start(b);
  if (left !== right) return left < right ? -1 : 1;
  return a.metadata.name < b.metadata.name ? -1 : 1;
}

function endOf(status: Job["status"]): string | undefined {
  const ended = finishedCondition(status);
  return ended?.type;
}

function statusWith(status: CronJobStatus, active: readonly ObjectReference[]): CronJobStatus {
  const { active: _before, ...rest } = status;
  return active.length === 0 ? rest : { ...rest, active: [...active] };
}

function timeOf(text: string | undefined): number {
  return (text === undefined ? undefined : parseTime(text)) ?? -Infinity;
}

function pastTimeOf(text: string | undefined, now: number): number {
  return isFuture(timeOf(text), now) ? -Infinity : timeOf(text);
}

/** Formats a time like `Sun, 22 Nov 2026 10:00:00 +0000`. */
function rfc1123(ms: number): string {
  return new Date(ms).toUTCString().replace("GMT", "+0000");
}
