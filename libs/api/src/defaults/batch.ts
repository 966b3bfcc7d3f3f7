import type { CronJob, Job, JobSpec } from "../kinds.ts";
import { defaultPodSpec } from "./pod.ts";

/** With `backoffLimitPerIndex`, the overall backoff limit defaults to unlimited. */
const NO_BACKOFF_LIMIT = 2 ** 31 - 1;

/** Equivalent to SetDefaults_Job in Kubernetes. */
export function defaultJob(job: Job): void {
  const { spec } = job;
  if (!spec) return;
  defaultJobSpec(spec);
  const { labels } = spec.template?.metadata ?? {};
  // Without a selector, the server adds labels to the template first.
  if (labels !== undefined && Object.keys(spec.selector ?? {}).length > 0) job.metadata.labels ??= { ...labels };
}

function defaultJobSpec(spec: JobSpec): void {
  // If neither field is set, the Job runs one pod. If only `parallelism` is set, `completions` stays unset (work
  // queue).
  if (spec.completions === undefined && spec.parallelism === undefined) spec.completions = 1;
  spec.parallelism ??= 1;
  spec.backoffLimit ??= spec.backoffLimitPerIndex === undefined ? 6 : NO_BACKOFF_LIMIT;
  spec.completionMode ??= "NonIndexed";
  spec.suspend ??= false;
  spec.manualSelector ??= false;
  if (!spec.podReplacementPolicy) {
    spec.podReplacementPolicy = spec.podFailurePolicy === undefined ? "TerminatingOrFailed" : "Failed";
  }
  for (const rule of spec.podFailurePolicy?.rules ?? []) {
    for (const pattern of rule.onPodConditions ?? []) if (!pattern.status) pattern.status = "True";
  }
  if (spec.template?.spec) defaultPodSpec(spec.template.spec);
}

/** Equivalent to SetDefaults_CronJob in Kubernetes. The job template is not defaulted until a Job is created. */
export function defaultCronJob({ spec }: CronJob): void {
  if (!spec) return;
  if (!spec.concurrencyPolicy) spec.concurrencyPolicy = "Allow";
  spec.suspend ??= false;
  spec.successfulJobsHistoryLimit ??= 3;
  spec.failedJobsHistoryLimit ??= 1;
  const pods = spec.jobTemplate?.spec?.template?.spec;
  if (pods) defaultPodSpec(pods);
}
