/** The lines of a plan that depend on the time, and are therefore not recorded with its release. */
import { type CronJob, type KubeObject, formatTime, jsonEqual, podTemplateOf } from "@trireme/api";
import { describeNextRun, isStopped } from "@trireme/contracts";

interface Change {
  readonly before?: KubeObject | undefined;
  readonly after?: KubeObject | undefined;
}

/** Describes the next run of each scheduled service, if the changes are applied at the time `now`. */
export function describeNextRuns(changes: readonly Change[], now: number): { subject: string; text: string }[] {
  return changes.flatMap(({ before, after }) => {
    if (after?.kind !== "CronJob") return [];
    const text = describeNextRun(released(after as CronJob, now), now);
    const isRunning = ((before as CronJob | undefined)?.status?.active ?? []).length > 0;
    const givesWay = isRunning && !jsonEqual(podTemplateOf(before!), podTemplateOf(after));
    const stop = givesWay ? "; a run of the old version that has not ended by then is stopped" : "";
    return { subject: after.metadata.name, text: text + stop };
  });
}

/** A release starts a stopped service, which its dry run does not show. */
function released(cronJob: CronJob, now: number): CronJob {
  if (!isStopped(cronJob)) return cronJob;
  return { ...cronJob, spec: { ...cronJob.spec, suspend: false }, status: { lastScheduleTime: formatTime(now) } };
}
