import { serviceState } from "@trireme/release";
import { expect, it } from "vitest";
import { entry, job, live, releasing } from "../../../testing/project-fixture.ts";
import { completedTasksOf, withCompletions, withRollback } from "./history.ts";

it("records a completed task, but no run of a schedule", () => {
  const run = job("report-29984601", true);
  const ownerReferences = [{ apiVersion: "batch/v1", kind: "CronJob", name: "report", uid: "1", controller: true }];
  const jobs = [job("migrate", true), { ...run, metadata: { ...run.metadata, ownerReferences } }];
  const observed = jobs.map((workload) => ({ workload, state: serviceState(workload, live(jobs)) }));
  expect(completedTasksOf(withCompletions([entry(1, "good")], observed))).toEqual(["migrate"]);
});

it("keeps the commit in a rollback whose version has gained a password", () => {
  const history = [{ ...entry(1, "good"), commit: "abc" }, entry(2, "failed")];
  const returned = withRollback(history, 1, { ...entry(1), digest: "with a password" }, releasing([]));
  expect(returned.at(-1)).toMatchObject({ revision: 1, commit: "abc" });
});
