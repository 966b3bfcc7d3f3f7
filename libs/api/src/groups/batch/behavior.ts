import { behavior } from "../../behavior/behavior.ts";
import { AGE, type ColumnOf, NAME, count, flag, printer, text } from "../../behavior/column.ts";
import { findCondition, isConditionTrue } from "../../objects/conditions.ts";
import type { KubeObject } from "../../schema/resource.ts";
import { ageCell, humanDuration } from "../../values/age.ts";
import { parseTime } from "../../values/time.ts";
import { defaultPodSpec } from "../core/pods/defaults.ts";
import { TEMPLATE } from "../core/pods/template-columns.ts";
import { nameWarnings, podWarnings, workloadWarnings } from "../core/pods/warnings.ts";
import { CRONJOBS, JOBS } from "./resources.ts";
import type { CronJob, Job, JobSpec } from "./schema.ts";
import { validateCronJob, validateJob, validateJobUpdate } from "./validation.ts";

/** With `backoffLimitPerIndex`, the overall backoff limit defaults to unlimited. */
const NO_BACKOFF_LIMIT = 2 ** 31 - 1;

/** Equivalent to SetDefaults_Job in Kubernetes. */
function defaultJob(job: Job): void {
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
function defaultCronJob({ spec }: CronJob): void {
  if (!spec) return;
  if (!spec.concurrencyPolicy) spec.concurrencyPolicy = "Allow";
  spec.suspend ??= false;
  spec.successfulJobsHistoryLimit ??= 3;
  spec.failedJobsHistoryLimit ??= 1;
  const pods = spec.jobTemplate?.spec?.template?.spec;
  if (pods) defaultPodSpec(pods);
}

function* cronJobWarnings(cronJob: CronJob, old: KubeObject | undefined): Generator<string> {
  if (old === undefined) yield* nameWarnings(cronJob);
  if (cronJob.metadata.generation === old?.metadata.generation) return;
  yield* podWarnings(cronJob.spec.jobTemplate.spec.template, "spec.jobTemplate.spec.template.");
}

function jobState({ metadata, status }: Job): string {
  const holds = (type: string): boolean => isConditionTrue(status, type);
  if (holds("Complete")) return "Complete";
  if (holds("Failed")) return "Failed";
  if (metadata.deletionTimestamp !== undefined) return "Terminating";
  if (holds("Suspended")) return "Suspended";
  if (holds("FailureTarget")) return "FailureTarget";
  if (holds("SuccessCriteriaMet")) return "SuccessCriteriaMet";
  return "Running";
}

function completions({ spec, status }: Job): string {
  const succeeded = status?.succeeded ?? 0;
  if (spec.completions !== undefined) return `${succeeded}/${spec.completions}`;
  const { parallelism = 0 } = spec;
  return parallelism > 1 ? `${succeeded}/1 of ${parallelism}` : `${succeeded}/1`;
}

function duration(status: Job["status"], now: number): string {
  const start = status?.startTime === undefined ? undefined : parseTime(status.startTime);
  if (start === undefined) return "";
  const failed = findCondition(status, "Failed", "True");
  const ended = status?.completionTime ?? failed?.lastTransitionTime;
  return humanDuration((ended === undefined ? now : (parseTime(ended) ?? now)) - start);
}

const jobPrinter = printer<Job>([
  NAME,
  text("Status", "Status of the Job.", jobState),
  text("Completions", "Successful and desired completions.", completions),
  text(
    "Duration",
    "Run time of the Job.",
    ({ status }: Job) =>
      (now) =>
        duration(status, now),
  ),
  AGE,
  ...TEMPLATE,
]);

/** The `-o wide` pod template columns, adapted to read from `spec.jobTemplate`. */
const JOB_TEMPLATE: readonly ColumnOf<CronJob>[] = TEMPLATE.map((column) => ({
  ...column,
  cell: ({ spec }: CronJob) => column.cell(spec.jobTemplate),
}));

const cronJobPrinter = printer<CronJob>([
  NAME,
  text("Schedule", "Schedule in cron format.", ({ spec }: CronJob) => spec.schedule),
  text("Timezone", "Time zone of the schedule.", ({ spec }: CronJob) => spec.timeZone ?? "<none>"),
  flag("Suspend", "Whether the CronJob is suspended.", ({ spec }: CronJob) =>
    spec.suspend === true ? "True" : "False",
  ),
  count("Active", "Number of running Jobs.", ({ status }: CronJob) => status?.active?.length ?? 0),
  text("Last Schedule", "Time since the last scheduled run.", ({ status }: CronJob) =>
    status?.lastScheduleTime === undefined ? "<none>" : ageCell(status.lastScheduleTime),
  ),
  AGE,
  ...JOB_TEMPLATE,
]);

export const BATCH_BEHAVIORS = [
  behavior(JOBS, {
    defaults: defaultJob,
    validate: validateJob,
    validateUpdate: validateJobUpdate,
    warnings: workloadWarnings,
    printer: jobPrinter,
  }),
  behavior(CRONJOBS, {
    defaults: defaultCronJob,
    validate: validateCronJob,
    warnings: cronJobWarnings,
    printer: cronJobPrinter,
  }),
];
