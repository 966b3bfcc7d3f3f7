import { serviceState } from "@trireme/release";
import { expect, it } from "vitest";
import { entry, job, live } from "../../../testing/project-fixture.ts";
import { completedTasksOf, withCompletions } from "./history.ts";

it("records a completed task, but no run of a schedule", () => {
  const run = job("report-29984601", true);
  const ownerReferences = [{ apiVersion: "batch/v1", kind: "CronJob", name: "report", uid: "1", controller: true }];
  const jobs = [job("migrate", true), { ...run, metadata: { ...run.metadata, ownerReferences } }];
  const observed = jobs.map((workload) => ({ workload, state: serviceState(workload, live(jobs)) }));
  expect(completedTasksOf(withCompletions([entry(1, "good")], observed))).toEqual(["migrate"]);
});
