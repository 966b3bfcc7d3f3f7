import { applyDefaults, validateCreate, validateUpdate } from "@trireme/api-machinery";
import { describe, expect, it } from "vitest";
import { CRONJOBS, type CronJob, type CronJobSpec, JOBS, type Job, type JobSpec, tableFor } from "../../index.ts";

const LABELS = { uid: "1" };
function job(spec: Partial<JobSpec> = {}, restartPolicy = "Never"): Job {
  return applyDefaults(JOBS, {
    metadata: { name: "work", namespace: "default" },
    spec: {
      selector: { matchLabels: LABELS },
      template: { metadata: { labels: LABELS }, spec: { restartPolicy, containers: [{ name: "c", image: "i" }] } },
      ...spec,
    },
  });
}
const problems = (of: Job): string[] => validateCreate(JOBS, of).map(({ field, message }) => `${field}: ${message}`);

describe("a Job", () => {
  it("defaults to one pod", () => {
    expect(job()).toMatchObject({
      metadata: { labels: LABELS },
      spec: { parallelism: 1, completions: 1, backoffLimit: 6, completionMode: "NonIndexed", suspend: false },
    });
    expect(job({ parallelism: 3 }).spec.completions).toBeUndefined();
    expect(problems(job())).toEqual([]);
  });

  it("rejects the restart policy Always", () => {
    expect(problems(job({}, "Always"))).toEqual([
      'spec.template.spec.restartPolicy: Unsupported value: "Always": supported values: "OnFailure", "Never"',
    ]);
  });

  it("validates managedBy and podReplacementPolicy", () => {
    expect(problems(job({ managedBy: "kueue.x-k8s.io/multikueue", podReplacementPolicy: "Failed" }))).toEqual([]);
    expect(problems(job({ managedBy: "mine" }))).toEqual([expect.stringContaining("domain-prefixed path")]);
    expect(problems(job({ podFailurePolicy: { rules: [] }, podReplacementPolicy: "TerminatingOrFailed" }))).toContain(
      'spec.podReplacementPolicy: Unsupported value: "TerminatingOrFailed": supported values: "Failed"',
    );
  });

  it("that is indexed scales completions together with parallelism", () => {
    const sized = (completions: number, parallelism: number) =>
      job({ completionMode: "Indexed", completions, parallelism });
    expect(validateUpdate(JOBS, sized(2, 2), sized(4, 4))).toEqual([]);
    expect(validateUpdate(JOBS, sized(2, 4), sized(4, 4))).toMatchObject([{ field: "spec.completions" }]);
  });

  it("keeps its results", () => {
    const failed = { ...job(), status: { failed: 2, conditions: [{ type: "Failed", status: "True" }] } };
    const errors = validateUpdate(JOBS, { ...failed, status: { failed: 1 } }, failed);
    expect(errors.map(({ field }) => field)).toEqual(["status.conditions", "status.failed"]);
  });

  it("validates its policies", () => {
    const onExitCodes = { operator: "In", values: [42] };
    const indexed = {
      completionMode: "Indexed",
      completions: 4,
      backoffLimitPerIndex: 1,
      maxFailedIndexes: 2,
    } as const;
    const valid = job({
      ...indexed,
      podFailurePolicy: { rules: [{ action: "FailIndex", onExitCodes }] },
      successPolicy: { rules: [{ succeededIndexes: "0-1,3", succeededCount: 2 }] },
    });
    expect(problems(valid)).toEqual([]);
    expect(valid.spec).toMatchObject({ backoffLimit: 2 ** 31 - 1, podReplacementPolicy: "Failed" });
    const invalid = job({
      maxFailedIndexes: 1,
      podFailurePolicy: {
        rules: [
          { action: "FailIndex", onExitCodes: { operator: "In", values: [0], containerName: "x" } },
          { action: "Ignore" },
        ],
      },
      successPolicy: { rules: [{}, { succeededIndexes: "2-1" }, { succeededCount: 2 }] },
    });
    expect(problems(invalid).map((problem) => problem.split(": ")[0])).toEqual([
      "spec.backoffLimitPerIndex",
      "spec.podFailurePolicy.rules[0].action",
      "spec.podFailurePolicy.rules[0].onExitCodes.containerName",
      "spec.podFailurePolicy.rules[0].onExitCodes.values",
      "spec.podFailurePolicy.rules[1]",
      "spec.successPolicy",
      "spec.successPolicy.rules[0]",
      "spec.successPolicy.rules[1].succeededIndexes",
      "spec.successPolicy.rules[2].succeededCount",
    ]);
    expect(problems(job({ completionMode: "Indexed", parallelism: 2 }))).toEqual([
      "spec.completions: Required value: when completion mode is Indexed",
    ]);
  });

  it("rejects updates of completions, but not of parallelism", () => {
    const fields = validateUpdate(JOBS, job({ completions: 2, parallelism: 5 }), job()).map(({ field }) => field);
    expect(fields).toEqual(["spec.completions"]);
  });

  it("has the columns of Kubernetes", () => {
    const status = { succeeded: 1, startTime: "2026-11-22T10:00:00Z" };
    const printed = tableFor(JOBS, [{ ...job({ completions: 4 }), status }], {
      now: Date.parse("2026-11-22T10:00:09Z"),
    });
    expect(printed.rows[0]!.cells.slice(0, 4)).toEqual(["work", "Running", "1/4", "9s"]);
  });
});

function cronJob(spec: Partial<CronJobSpec> = {}, name = "nightly"): CronJob {
  const pods = { spec: { restartPolicy: "Never", containers: [{ name: "c", image: "i" }] } };
  return applyDefaults(CRONJOBS, {
    metadata: { name, namespace: "default" },
    spec: { schedule: "30 2 * * *", jobTemplate: { spec: { template: pods } }, ...spec },
  });
}
const cronProblems = (of: CronJob): string[] =>
  validateCreate(CRONJOBS, of).map(({ field, message }) => `${field}: ${message}`);

describe("a CronJob", () => {
  it("has Kubernetes' defaults", () => {
    const { spec } = cronJob();
    expect(spec).toMatchObject({
      concurrencyPolicy: "Allow",
      suspend: false,
      successfulJobsHistoryLimit: 3,
      failedJobsHistoryLimit: 1,
      jobTemplate: { spec: { template: { spec: { dnsPolicy: "ClusterFirst" } } } },
    });
    // The template is not defaulted: Job defaults are applied when the Job is created.
    expect(spec.jobTemplate.spec).not.toHaveProperty("backoffLimit");
    expect(cronProblems(cronJob({ timeZone: "Europe/Vienna", schedule: "@hourly" }))).toEqual([]);
  });

  it("rejects invalid schedules and time zones", () => {
    expect(cronProblems(cronJob({ schedule: "61 * * * *", timeZone: "Mars/Olympus" }))).toEqual([
      'spec.schedule: Invalid value: "61 * * * *": end of range (61) above maximum (59): 61',
      'spec.timeZone: Invalid value: "Mars/Olympus": unknown time zone Mars/Olympus',
    ]);
    expect(cronProblems(cronJob({ schedule: "TZ=UTC 0 0 * * *", timeZone: "Local" }))).toEqual([
      'spec.schedule: Invalid value: "TZ=UTC 0 0 * * *": cannot use TZ or CRON_TZ in schedule, use timeZone field instead',
      'spec.timeZone: Invalid value: "Local": timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones',
    ]);
    expect(cronProblems(cronJob({ schedule: "", concurrencyPolicy: "Queue" }))).toEqual([
      "spec.schedule: Required value",
      'spec.concurrencyPolicy: Unsupported value: "Queue": supported values: "Allow", "Forbid", "Replace"',
    ]);
  });

  it("limits its name, since Job names are longer", () => {
    expect(cronProblems(cronJob({}, "n".repeat(53)))).toEqual([
      `metadata.name: Invalid value: "${"n".repeat(53)}": must be no more than 52 characters`,
    ]);
  });

  it("validates its Job template", () => {
    const template = { metadata: { labels: { a: "b" } }, spec: { containers: [{ name: "c", image: "i" }] } };
    expect(cronProblems(cronJob({ jobTemplate: { spec: { template, backoffLimit: -1 } } }))).toEqual([
      'spec.jobTemplate.spec.template.spec.restartPolicy: Unsupported value: "Always": supported values: "OnFailure", "Never"',
      "spec.jobTemplate.spec.backoffLimit: Invalid value: -1: must be greater than or equal to 0",
    ]);
  });

  it("has the columns of Kubernetes", () => {
    const now = Date.parse("2026-11-22T10:00:30Z");
    const status = { lastScheduleTime: "2026-11-22T10:00:00Z", active: [{ name: "nightly-1" }] };
    const table = tableFor(CRONJOBS, [{ ...cronJob(), status }, cronJob({ suspend: true, timeZone: "UTC" })], { now });
    expect(table.columnDefinitions.map(({ name }) => name)).toEqual([
      "Name",
      "Schedule",
      "Timezone",
      "Suspend",
      "Active",
      "Last Schedule",
      "Age",
      "Containers",
      "Images",
      "Selector",
    ]);
    expect(table.rows.map(({ cells }) => cells)).toEqual([
      ["nightly", "30 2 * * *", "<none>", "False", 1, "30s", "<unknown>", "c", "i", "<none>"],
      ["nightly", "30 2 * * *", "UTC", "True", 0, "<none>", "<unknown>", "c", "i", "<none>"],
    ]);
  });
});
