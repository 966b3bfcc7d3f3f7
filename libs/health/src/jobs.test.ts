import { JOB_DEFINITION, type KubeObject } from "@trireme/api";
import { SUPERSEDED } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { World, at } from "../testing/world.ts";

describe("a scheduled service", () => {
  const metadata = { name: "report", namespace: "blog", creationTimestamp: at(-60) };
  const ownedBy = (kind: string, name: string) => [{ apiVersion: "batch/v1", kind, name, uid: name, controller: true }];
  const service = (status = {}) => ({
    kind: "CronJob",
    metadata: { ...metadata, annotations: { [JOB_DEFINITION]: "1" } },
    spec: { schedule: "@every 2m", jobTemplate: { spec: { template: {} } } },
    status,
  });
  const run = (status = {}, spec = {}) => ({
    kind: "Job",
    metadata: { ...metadata, name: "report-1", uid: "report-1", ownerReferences: ownedBy("CronJob", "report") },
    spec,
    status,
  });
  const failure = { conditions: [{ type: "Failed", status: "True", reason: "BackoffLimitExceeded" }] };
  const manual = run(failure);
  Object.assign(manual.metadata, { annotations: { "cronjob.kubernetes.io/instantiate": "manual" } });
  const killed = {
    kind: "Pod",
    metadata: { ...metadata, ownerReferences: ownedBy("Job", "report-1") },
    spec: { containers: [] },
    status: { phase: "Failed", containerStatuses: [{ state: { terminated: { exitCode: 137, reason: "OOMKilled" } } }] },
  };
  const alertsAfter = (seconds: number, workloads: object[], pods: object[] = []) =>
    new World().run(seconds, { workloads: workloads as KubeObject[], pods: pods as never[], routes: [] }).report.alerts;

  it.each([
    ['"Exited with code 137: out of memory"', run(failure), [killed]],
    ["its run was interrupted", run(failure), []],
    ["its run had not ended, and was stopped for a newer version", run(failure, SUPERSEDED), []],
    ["its run was interrupted", manual, []],
  ])("fails with the reason: %s", (cause, job, pods) => {
    const reason = `${cause}; this alert ends when a run succeeds at its time or with Run now`;
    const fix = "tri logs report --tail 50 -p blog";
    expect(alertsAfter(30, [service(), job], pods)).toMatchObject([{ type: "JobFailed", reason, fix }]);
  });

  it("points to the node of a run that was lost with it", () => {
    const lost = { ...killed, spec: { nodeName: "gone", containers: [] }, status: { phase: "Running" } };
    const alerts = alertsAfter(30, [service(), run(failure)], [lost]);
    expect(alerts).toMatchObject([
      { reason: expect.stringMatching(/^its run was interrupted/), fix: "tri why node/gone" },
    ]);
  });

  it("points to the service if the pod of a run does not start", () => {
    const pending = { ...killed, status: { phase: "Pending" } };
    const alerts = alertsAfter(270, [service(), run()], [pending]);
    expect(alerts).toMatchObject([{ reason: "its pod does not start", fix: "tri why report -p blog" }]);
  });

  it("is late five minutes after the first time that a hung run has skipped", () => {
    const workloads = [service({ lastScheduleTime: at(300) }), run()];
    const fix = "tri stop report -p blog && tri start report -p blog";
    expect([alertsAfter(350, workloads), alertsAfter(390, workloads)]).toMatchObject([[], [{ type: "JobLate", fix }]]);
  });

  it("names a missed run, until a manual run succeeds", () => {
    const reason = expect.stringMatching(/^its run of \S+ \d\d:\d\d UTC was not started$/);
    expect(alertsAfter(390, [service()])).toMatchObject([{ reason, fix: expect.stringContaining("Run now") }]);
    expect(alertsAfter(390, [service({ lastSuccessfulTime: at(0) })])).toEqual([]);
  });
});
