import { immutable, validateAnnotations, validateLabels } from "../../behavior/metadata.ts";
import { notNegative } from "../../behavior/numbers.ts";
import { isConditionTrue } from "../../objects/conditions.ts";
import { parseCronSchedule } from "../../schedule/cron.ts";
import { timeZoneOffsets } from "../../schedule/time-zone.ts";
import type { Problems } from "../../values/field-error.ts";
import { dnsLabelProblems, dnsSubdomainProblems } from "../../values/names.ts";
import type { PodTemplateSpec } from "../core/pods/schema.ts";
import { validateSelectorAndTemplate, validateTemplate } from "../core/pods/validation/pod.ts";
import { validateJobPolicies } from "./policy-validation.ts";
import type { CronJob, Job, JobSpec, JobStatus } from "./schema.ts";

const RESTART_POLICIES = ["OnFailure", "Never"];
// Size limit for Indexed Jobs, as in Kubernetes. It bounds the list of completed indexes in the status.
const MAX_INDEXED = 100_000;
// Job names append `-` and ten digits to the CronJob name, and must still fit in a pod label value.
const MAX_CRON_JOB_NAME = 52;
const MAX_MANAGED_BY = 63;

/** Validates a Job after the server has generated its selector. */
export function validateJob({ metadata, spec }: Job, problems: Problems): void {
  if (spec === undefined) return;
  if (spec.selector === undefined) problems.required("spec.selector");
  validateSelectorAndTemplate(spec.selector, spec.template, problems, RESTART_POLICIES);
  validateCounts(spec, "spec", problems);
  const { completionMode, completions = 0 } = spec;
  if (completionMode !== "Indexed" || completions <= 0 || !metadata?.name) return;
  const hostname = `${metadata.name}-${completions - 1}`;
  if (dnsLabelProblems(hostname).length > 0) {
    problems.invalid("metadata.name", metadata.name, `will not able to create pod with invalid DNS label: ${hostname}`);
  }
}

export function validateCronJob({ metadata, spec }: CronJob, problems: Problems): void {
  if (metadata.name?.length > MAX_CRON_JOB_NAME) {
    problems.invalid("metadata.name", metadata.name, `must be no more than ${MAX_CRON_JOB_NAME} characters`);
  }
  if (spec === undefined) return;
  if (spec.schedule) validateSchedule(spec.schedule, problems);
  if (spec.timeZone !== undefined) validateTimeZone(spec.timeZone, problems);
  for (const key of ["startingDeadlineSeconds", "successfulJobsHistoryLimit", "failedJobsHistoryLimit"] as const) {
    notNegative(spec[key], `spec.${key}`, problems);
  }
  const { jobTemplate } = spec;
  if (jobTemplate === undefined) return;
  validateLabels(jobTemplate.metadata?.labels, "spec.jobTemplate.metadata.labels", problems);
  validateAnnotations(jobTemplate.metadata?.annotations, "spec.jobTemplate.metadata.annotations", problems);
  validateJobTemplate(jobTemplate.spec, "spec.jobTemplate.spec", problems);
}

function validateSchedule(schedule: string, problems: Problems): void {
  if (schedule.includes("TZ")) {
    const message = "cannot use TZ or CRON_TZ in schedule, use timeZone field instead";
    return problems.invalid("spec.schedule", schedule, message);
  }
  const parsed = parseCronSchedule(schedule);
  if (typeof parsed === "string") problems.invalid("spec.schedule", schedule, parsed);
}

function validateTimeZone(zone: string, problems: Problems): void {
  if (zone === "") problems.invalid("spec.timeZone", zone, "timeZone must be nil or non-empty string");
  else if (zone.toLowerCase() === "local") {
    const message = "timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones";
    problems.invalid("spec.timeZone", zone, message);
  } else if (timeZoneOffsets(zone) === undefined) {
    problems.invalid("spec.timeZone", zone, `unknown time zone ${zone}`);
  }
}

/** Validates the spec of a Job template, which has no selector. */
function validateJobTemplate(spec: JobSpec, path: string, problems: Problems): void {
  if (spec.selector !== undefined) problems.forbidden(`${path}.selector`, "`selector` will be auto-generated");
  if (spec.manualSelector === true) problems.notSupported(`${path}.manualSelector`, true, ["nil", "false"]);
  if (spec.template !== undefined) validateTemplate(spec.template, `${path}.template`, problems, RESTART_POLICIES);
  validateCounts(spec, path, problems);
}

function validateCounts(spec: JobSpec, path: string, problems: Problems): void {
  const counts = [
    "parallelism",
    "completions",
    "activeDeadlineSeconds",
    "backoffLimit",
    "ttlSecondsAfterFinished",
  ] as const;
  for (const key of counts) notNegative(spec[key], `${path}.${key}`, problems);
  if (spec.completionMode === "Indexed") {
    if (spec.completions === undefined) {
      problems.required(`${path}.completions`, "when completion mode is Indexed");
    } else if (spec.completions > MAX_INDEXED) {
      problems.invalid(`${path}.completions`, spec.completions, `must be less than or equal to ${MAX_INDEXED}`);
    }
  }
  validateJobPolicies(spec, path, problems);
  if (spec.managedBy !== undefined) validateManagedBy(spec.managedBy, `${path}.managedBy`, problems);
}

function validateManagedBy(controller: string, path: string, problems: Problems): void {
  if (controller.length > MAX_MANAGED_BY) return problems.tooLong(path, MAX_MANAGED_BY);
  const domain = /^([^/]+)\/[\w/.~%!$&'()*+,;=:-]+$/.exec(controller)?.[1];
  if (domain === undefined)
    problems.invalid(path, controller, 'must be a domain-prefixed path (such as "acme.io/foo")');
  else problems.each(path, domain, dnsSubdomainProblems(domain));
}

const IMMUTABLE = [
  ...(["selector", "completionMode", "managedBy"] as const),
  ...(["podFailurePolicy", "backoffLimitPerIndex", "successPolicy"] as const),
];

export function validateJobUpdate(job: Job, { spec: old, status }: Job, problems: Problems): void {
  const { spec } = job;
  validateStatusUpdate(job, status ?? {}, problems);
  for (const key of IMMUTABLE) {
    immutable(`spec.${key}`, spec?.[key], old?.[key], problems);
  }
  if (spec?.completionMode !== "Indexed") immutable("spec.completions", spec?.completions, old?.completions, problems);
  else if (spec.completions !== old?.completions && spec.completions !== spec.parallelism) {
    problems.invalid("spec.completions", spec.completions, "can only be modified in tandem with spec.parallelism");
  }
  const isStopped = status?.startTime === undefined || holds(status, "Suspended");
  const isQueued = old?.suspend === true && isStopped && !status?.active;
  const [template, before] = [spec, old].map((one) => (isQueued ? withoutScheduling(one?.template) : one?.template));
  immutable("spec.template", template, before, problems);
}

/** Rejects changes to a Job's final results, which clients rely on even if `managedBy` names another controller. */
function validateStatusUpdate({ spec, status = {} }: Job, old: JobStatus, problems: Problems): void {
  for (const type of ["Complete", "Failed", "FailureTarget", "SuccessCriteriaMet"]) {
    if (!holds(old, type) || holds(status, type)) continue;
    problems.invalid("status.conditions", type, `cannot disable the terminal ${type}=True condition`);
  }
  if (holds(status, "Complete", "Failed") && !holds(old, "Complete", "Failed")) {
    problems.invalid("status.conditions", "Complete", "cannot set Complete=True and Failed=true conditions");
  }
  for (const key of ["failed", "succeeded"] as const) {
    // Scaling down an Indexed Job discards the successes of the removed indexes.
    if (key === "succeeded" && spec?.completionMode === "Indexed") continue;
    const count = status[key] ?? 0;
    if (count < (old[key] ?? 0)) problems.invalid(`status.${key}`, count, `cannot decrease the ${key} counter`);
  }
  if (old.completionTime) immutable("status.completionTime", status.completionTime, old.completionTime, problems);
}

function holds({ conditions = [] }: JobStatus, ...types: string[]): boolean {
  return types.every((type) => isConditionTrue({ conditions }, type));
}

/** Strips the scheduling fields and resources from a template. Queue controllers change these in a suspended Job. */
function withoutScheduling({ metadata, spec }: Partial<PodTemplateSpec> = {}): object {
  const affinity = { ...spec?.affinity, nodeAffinity: {} };
  const [containers, initContainers] = [spec?.containers, spec?.initContainers].map((list) =>
    list?.map((container) => ({ ...container, resources: {} })),
  );
  return {
    metadata: { ...metadata, labels: {}, annotations: {} },
    spec: { ...spec, containers, initContainers, affinity, nodeSelector: {}, tolerations: [], schedulingGates: [] },
  };
}
