import { type CronJob, type Job, type Pod, controllerOf, finishedCondition, nextStart } from "@trireme/api";
import { MAX_START_DELAY_MS, formatRunTime, isComposeService, isSuperseded, timetableOf } from "@trireme/contracts";
import { sh } from "@trireme/diagnosis";
import { jobFailure } from "@trireme/release";
import type { Context, Explanation, Finding } from "./facts.ts";
import type { Workload } from "./grouping.ts";
import { lostNodeOf } from "./pod.ts";
import { whyCommand } from "./reason.ts";
import { failedRunOf } from "./service.ts";
import { quoted } from "./text.ts";

/** How long a run may delay the next run. A manifest that forbids overlaps expects runs longer than its period. */
const OVERLAP_MS = 3_600_000;
/** `tri run` uses the file instead of the released version, so its success ends no alert. */
const UNTIL_SUCCESS = "this alert ends when a run succeeds at its time or with Run now";

/** Returns the problem of a CronJob whose last run has failed, or whose next one is overdue. */
export function jobFindings(context: Context, workload: Workload): Finding[] {
  const { object, jobs, pods } = workload;
  const cronJob = object as CronJob;
  if (object.kind !== "CronJob" || cronJob.spec.suspend) return [];
  const { name } = object.metadata;
  const lost = pods.flatMap((pod) => (pod.status?.phase === "Succeeded" ? [] : (lostNodeOf(context, pod) ?? [])))[0];
  const base = { id: `job/${name}`, severity: "Warning", cause: lost && `node/${lost}`, delayMs: 15_000 } as const;
  // The logs of a run on a lost node cannot be read.
  const ofNode = lost !== undefined && isComposeService(cronJob) && { fix: sh`tri why ${`node/${lost}`}` };
  const failed = failedRunOf(cronJob, jobs, context.now);
  if (failed !== undefined) {
    const { lastTransitionTime: since } = finishedCondition(failed.status)!;
    const summary = `the scheduled service ${name} is failing`;
    const { reason, fix } = explainFailure(cronJob, failed, pods);
    const end = isComposeService(cronJob) ? `; ${UNTIL_SUCCESS}` : "";
    return [{ ...base, type: "JobFailed", summary, reason: `${reason}${end}`, fix, ...ofNode, since }];
  }
  const delay = explainDelay(context, workload);
  return delay
    ? [{ ...base, type: "JobLate", summary: `the scheduled service ${name} is late`, ...delay, ...ofNode }]
    : [];
}

function explainFailure(cronJob: CronJob, failed: Job, pods: readonly Pod[]): Explanation {
  const reason = quoted(jobFailure(failed, pods));
  if (!isComposeService(cronJob)) return { reason, fix: whyCommand(failed) };
  const { name, namespace } = cronJob.metadata;
  const fix = sh`tri logs ${name} --tail 50 -p ${namespace}`;
  if (isSuperseded(failed)) return { reason: "its run had not ended, and was stopped for a newer version", fix };
  const own = pods.filter((pod) => controllerOf(pod)?.uid === failed.metadata.uid);
  const hasExited = own.some(({ status }) => status?.containerStatuses?.some(({ state }) => state?.terminated));
  return { reason: hasExited ? reason : "its run was interrupted", fix };
}

/** Returns why a run is overdue, or undefined if none is. */
function explainDelay({ timers }: Context, { object, jobs, pods }: Workload): Explanation | undefined {
  const cronJob = object as CronJob;
  const { name, namespace, creationTimestamp } = cronJob.metadata;
  const active = jobs.find(({ status }) => !finishedCondition(status));
  const isOverdue = (time: number): boolean => timers.hasPassed(time + MAX_START_DELAY_MS);
  const waiting = pods.filter(({ status }) => status?.phase === "Pending");
  if (active && waiting.some(({ metadata }) => isOverdue(timers.timeOf(metadata.creationTimestamp))))
    return { reason: "its pod does not start", fix: whyCommand(isComposeService(cronJob) ? cronJob : active) };
  const dueAfter = (time: string | undefined): number => startAfter(cronJob, timers.timeOf(time));
  const { lastScheduleTime = creationTimestamp, lastSuccessfulTime = lastScheduleTime } = cronJob.status ?? {};
  if (!isComposeService(cronJob)) {
    if (!timers.hasPassed(dueAfter(lastScheduleTime) + (active ? OVERLAP_MS : MAX_START_DELAY_MS))) return undefined;
    if (active) return { reason: "its previous run has not ended", fix: whyCommand(active) };
    return { reason: "its run was not started", fix: sh`tri describe cronjob ${name} -n ${namespace}` };
  }
  if (active) {
    // The times that a compose service skips advance its `lastScheduleTime`.
    if (!isOverdue(dueAfter(active.metadata.creationTimestamp))) return undefined;
    const fix = sh`tri stop ${name} -p ${namespace} && tri start ${name} -p ${namespace}`;
    return { reason: "its previous run has not ended, so later runs are skipped", fix };
  }
  // A manual run that has succeeded makes up for a missed run.
  const due = Math.max(dueAfter(lastScheduleTime), dueAfter(lastSuccessfulTime));
  if (!isOverdue(due)) return undefined;
  const reason = `its run of ${formatRunTime(cronJob, due)} was not started`;
  return { reason, fix: "start it with Run now in the web interface (`tri ui`), or wait for its next run" };
}

function startAfter(cronJob: CronJob, time: number): number {
  const timetable = timetableOf(cronJob);
  return ("invalid" in timetable ? undefined : nextStart(timetable.schedule, timetable.offsetAt, time)) ?? Infinity;
}
