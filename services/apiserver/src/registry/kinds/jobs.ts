import { type CronJob, type Job, formatTime, scheduleOf } from "@trireme/api";
import { isComposeService } from "@trireme/contracts";
import { type Strategy, fieldAt } from "./strategy.ts";
import { workload } from "./workloads.ts";

/** The label that a Job's selector matches. Its value is the Job's uid. */
const CONTROLLER_UID = "batch.kubernetes.io/controller-uid";

export const jobs: Strategy<Job> = {
  ...workload(),
  fields: { "status.successful": fieldAt("status.succeeded", "0") },
  prepareForCreate: withOwnSelector,
  ownedByCreator(job) {
    const labels = job.metadata.labels ?? job.spec.template.metadata?.labels;
    return labels === undefined ? job : { ...job, metadata: { ...job.metadata, labels } };
  },
  orphansByDefault: true,
  orphanWarning:
    "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them " +
    "or set propagationPolicy=Orphan to suppress this warning",
};

export const cronJobs: Strategy<CronJob> = {
  ...workload(["spec", "jobTemplate", "spec", "template"]),
  // The controller starts the latest time after `lastScheduleTime`. A compose service has missed no time that precedes
  // its new schedule or its start.
  prepareForUpdate(cronJob, old, nowMs) {
    const isResumed = old.spec.suspend === true && cronJob.spec.suspend !== true;
    if (!isComposeService(cronJob) || (!isResumed && scheduleOf(cronJob) === scheduleOf(old))) return cronJob;
    return { ...cronJob, status: { ...cronJob.status, lastScheduleTime: formatTime(nowMs) } };
  },
};

/** Sets the selector and labels of a new Job unless it has `manualSelector`. */
function withOwnSelector(job: Job): Job {
  const { uid = "", name } = job.metadata;
  const { spec } = job;
  if (spec.manualSelector === true || Object.keys(spec.selector ?? {}).length > 0) return job;
  const labels = {
    ...spec.template.metadata?.labels,
    [CONTROLLER_UID]: uid,
    "batch.kubernetes.io/job-name": name,
    "controller-uid": uid,
    "job-name": name,
  };
  const template = { ...spec.template, metadata: { ...spec.template.metadata, labels } };
  const selected: Job = { ...job, spec: { ...spec, selector: { matchLabels: { [CONTROLLER_UID]: uid } }, template } };
  // As in Kubernetes, a Job without labels inherits those of its template.
  return job.metadata.labels === undefined ? { ...selected, metadata: { ...job.metadata, labels } } : selected;
}
