import { CRONJOBS, type CronJob, type Pod, manualRun } from "@trireme/api";
import { expect, it } from "vitest";
import { selects } from "./resolve.ts";

const object = { metadata: { name: "report", namespace: "blog" }, spec: { jobTemplate: {} } } as CronJob;

it.each([
  ["report-29000000", true],
  [`${manualRun(object).metadata.generateName}x2x7q`, true],
  ["report-now-29000000", false],
  ["report-now-again", false],
])("the pod of the Job %s belongs to the scheduled service: %s", (job, expected) => {
  const pod = { metadata: { name: "a", namespace: "blog", labels: { "job-name": job } } } as unknown as Pod;
  expect(selects({ resource: CRONJOBS, object }, pod)).toBe(expected);
});
