import { HEALTH_PROBE, MANIFEST_SERVICE } from "@trireme/api";
import type { Revision } from "@trireme/release";
import { expect, it } from "vitest";
import { rollbackRisk } from "./rollback-risks.ts";

function workload(kind: string, name: string, image: string, annotations = {}): object {
  const template = { metadata: { annotations }, spec: { containers: [{ name, image }] } };
  return { apiVersion: kind === "Job" ? "batch/v1" : "apps/v1", kind, metadata: { name }, spec: { template } };
}

function revision({ check = "200", database = "postgres:17", task = "app:1" }): Revision {
  const objects = [
    workload("Deployment", "web", "app", { [HEALTH_PROBE]: check }),
    workload("StatefulSet", "db", database),
    workload("Job", "migrate", task),
  ];
  return { revision: 1, completedTasks: ["migrate"], version: { objects } } as unknown as Revision;
}

it.each<[object, object, string[], RegExp]>([
  [{}, {}, [], /^none$/],
  [{}, { database: "postgres:18" }, [], /postgres:17 of db might start/],
  [{}, { task: "app:2", check: "/items" }, [], /the task migrate .* no x-trireme.site_check/],
  [{ check: "/items" }, { task: "app:2" }, [], /^none$/],
  [{}, {}, ["web"], /the Service web is not part/],
])("the risk of returning to %j from %j, which has skipped %j, is %s", (target, current, skipped, risk) => {
  const members = [{ kind: "Service", metadata: { name: "web", annotations: { [MANIFEST_SERVICE]: "web" } } }];
  const facts = { target: revision(target), current: revision(current), members, failedService: "web", skipped };
  expect(rollbackRisk(facts) ?? "none").toMatch(risk);
});
