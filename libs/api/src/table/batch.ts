import type { CronJob, Job } from "../kinds.ts";
import { findCondition, isConditionTrue } from "../resource.ts";
import { parseTime } from "../time.ts";
import { humanAge, humanDuration } from "./age.ts";
import { AGE, type ColumnOf, NAME, count, flag, printer, text } from "./column.ts";
import { TEMPLATE } from "./workloads.ts";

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

function duration({ status }: Job, now: number): string {
  const start = status?.startTime === undefined ? undefined : parseTime(status.startTime);
  if (start === undefined) return "";
  const failed = findCondition(status, "Failed", "True");
  const ended = status?.completionTime ?? failed?.lastTransitionTime;
  return humanDuration((ended === undefined ? now : (parseTime(ended) ?? now)) - start);
}

export const jobPrinter = printer<Job>([
  NAME,
  text("Status", "Status of the Job.", jobState),
  text("Completions", "Successful and desired completions.", completions),
  text("Duration", "Run time of the Job.", duration),
  AGE,
  ...TEMPLATE,
]);

/** The `-o wide` pod template columns, adapted to read from `spec.jobTemplate`. */
const JOB_TEMPLATE: readonly ColumnOf<CronJob>[] = TEMPLATE.map((column) => ({
  ...column,
  cell: ({ spec }: CronJob, now: number) => column.cell(spec.jobTemplate, now),
}));

export const cronJobPrinter = printer<CronJob>([
  NAME,
  text("Schedule", "Schedule in cron format.", ({ spec }: CronJob) => spec.schedule),
  text("Timezone", "Time zone of the schedule.", ({ spec }: CronJob) => spec.timeZone ?? "<none>"),
  flag("Suspend", "Whether the CronJob is suspended.", ({ spec }: CronJob) =>
    spec.suspend === true ? "True" : "False",
  ),
  count("Active", "Number of running Jobs.", ({ status }: CronJob) => status?.active?.length ?? 0),
  text("Last Schedule", "Time since the last scheduled run.", ({ status }: CronJob, now) =>
    status?.lastScheduleTime === undefined ? "<none>" : humanAge(status.lastScheduleTime, now),
  ),
  AGE,
  ...JOB_TEMPLATE,
]);
