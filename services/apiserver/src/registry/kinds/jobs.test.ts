import { type CronJob, JOB_DEFINITION, type Job } from "@trireme/api";
import { expect, it } from "vitest";
import { cronJobs, jobs } from "./jobs.ts";

const selectorOf = (spec: object): unknown => {
  const job = { metadata: { name: "j", uid: "u" }, spec: { template: {}, ...spec } } as Job;
  return jobs.prepareForCreate!(job, 0).spec.selector;
};

it("generates the selector of a Job that has none, or an empty one", () => {
  const generated = { matchLabels: { "batch.kubernetes.io/controller-uid": "u" } };
  expect([selectorOf({}), selectorOf({ selector: {} })]).toEqual([generated, generated]);
  expect(selectorOf({ manualSelector: true, selector: {} })).toEqual({});
});

const TASK = { [JOB_DEFINITION]: "1" };
const LAST = "2026-11-21T03:00:00Z";
const NOW = "2026-11-22T10:00:00Z";

it.each([
  ["a new schedule", TASK, {}, { schedule: "0 4 * * *" }, NOW],
  ["a new time zone", TASK, {}, { timeZone: "Asia/Tokyo" }, NOW],
  ["a start", TASK, { suspend: true }, { suspend: false }, NOW],
  ["a stop", TASK, {}, { suspend: true }, LAST],
  ["another change", TASK, {}, { failedJobsHistoryLimit: 2 }, LAST],
  ["a new schedule of a manifest", {}, {}, { schedule: "0 4 * * *" }, LAST],
  ["a start of a manifest", {}, { suspend: true }, { suspend: false }, LAST],
])("after %s (%j, %j -> %j), a CronJob runs only times after %s", (_, annotations, before, after, expected) => {
  const cronJob = (changes: object): CronJob => ({
    metadata: { name: "report", annotations },
    spec: { schedule: "0 3 * * *", jobTemplate: { spec: { template: { spec: { containers: [] } } } }, ...changes },
    status: { lastScheduleTime: LAST },
  });
  const { status } = cronJobs.prepareForUpdate!(cronJob(after), cronJob(before), Date.parse(NOW));
  expect(status).toEqual({ lastScheduleTime: expected });
});
