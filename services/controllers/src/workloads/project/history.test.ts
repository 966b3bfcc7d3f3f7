import { serviceState } from "@trireme/release";
import { expect, it } from "vitest";
import { entry, job, live, releasing, workload as service } from "../../../testing/project-fixture.ts";
import {
  completedTasksOf,
  withCompletions,
  withRejection,
  withRevision,
  withRollback,
  withTasks,
  withTasksOf,
} from "./history.ts";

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

it("forgets the completion of a service that runs again, and keeps that of one that is gone", () => {
  const web = service("web");
  const history = [{ ...entry(1), completedTasks: ["web", "gone"] }];
  const observed = [{ workload: web, state: serviceState(web, live([web])) }];
  expect(completedTasksOf(withCompletions(history, observed))).toEqual(["gone"]);
});

it("gives a new revision a number that no other has had, and a rollback the tasks of its target", () => {
  const history = [{ ...entry(1), completedTasks: ["seed"] }, entry(3), entry(2)];
  expect(withRevision(history, entry(9), releasing([])).at(-1)).toMatchObject({ revision: 4, generation: 2 });
  expect(withRollback(history, 1, entry(1), releasing([])).at(-1)).toMatchObject({
    rollback: true,
    completedTasks: ["seed"],
  });
});

it.each([
  ["an older revision", { ...entry(1), rollback: true }, [2, 4]],
  ["a newer revision", { ...entry(5), rollback: true }, []],
  ["the same number", { ...entry(4), rollback: true }, []],
  ["no rollback", entry(1), []],
])("rejects each number of the version that is left for %s", (_, target, rejected) => {
  const history = withRejection([entry(1), entry(2), entry(3), { ...entry(2), revision: 4 }, target]);
  expect(history.flatMap(({ outcome, revision }) => (outcome === "rejected" ? revision : []))).toEqual(rejected);
});

it("records up to 100 tasks in order, and keeps those of the services that `tri down` leaves", () => {
  const history = withTasks([entry(1), entry(2)], ["b", "a", "b"]);
  expect(history).toEqual([entry(1), { ...entry(2), completedTasks: ["a", "b"] }]);
  expect(withTasksOf(history, ["b", "c"])).toEqual([entry(1), { ...entry(2), completedTasks: ["b"] }]);
  expect(
    completedTasksOf(
      withTasks(
        history,
        Array.from({ length: 101 }, (_, i) => `t${i}`),
      ),
    ),
  ).toHaveLength(100);
});
