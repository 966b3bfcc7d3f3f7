import { CRONJOBS, type CronJob, type CronJobSpec, JOBS, JOB_DEFINITION, type Job } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { CronJobController } from "./controller.ts";

const KEY = "default/tick";

function setup(spec: Partial<CronJobSpec> = {}) {
  const cluster = new FakeCluster();
  const controller = new CronJobController(cluster.context);
  cluster.put(CRONJOBS, {
    metadata: { name: "tick", namespace: "default", uid: "cron", creationTimestamp: "2026-11-22T10:00:00Z" },
    spec: {
      schedule: "* * * * *",
      successfulJobsHistoryLimit: 1,
      jobTemplate: { spec: { template: { spec: { containers: [{ name: "c" }] } } } },
      ...spec,
    },
  } as CronJob);
  cluster.deliver();
  const jobs = (): Job[] => cluster.list("jobs") as Job[];
  const finish = (job: Job): void => {
    const conditions = [{ type: "Complete", status: "True" }];
    const completionTime = new Date(cluster.clock.now()).toISOString();
    cluster.put(JOBS, { ...job, status: { startTime: completionTime, completionTime, conditions } } as Job);
  };
  const minute = (): void => cluster.clock.advance(60_000);
  return { cluster, controller, jobs, finish, minute, cronJob: () => cluster.list("cronjobs")[0] as CronJob };
}

it("creates each Job once with a stale cache", async () => {
  const { cluster, controller, jobs, minute, cronJob } = setup();
  expect(await controller.reconcile(KEY)).toEqual({ requeueAfterMs: 60_100 });
  minute();
  await controller.reconcile(KEY);
  // The informer has received nothing yet, so the key is only requeued.
  await controller.reconcile(KEY);
  expect(jobs().map(({ metadata }) => metadata.name)).toEqual([`tick-${cluster.clock.now() / 60_000}`]);
  expect(jobs()[0]!.metadata.ownerReferences).toMatchObject([{ kind: "CronJob", uid: "cron", controller: true }]);
  cluster.deliver();
  await controller.reconcile(KEY);
  expect(cronJob().status).toMatchObject({ active: [{ kind: "Job" }], lastScheduleTime: "2026-11-22T10:01:00Z" });
  expect(cluster.events).toEqual([`CronJob tick: SuccessfulCreate: Created job ${jobs()[0]!.metadata.name}`]);
});

it("finds its Job if the response or the status update was lost", async () => {
  for (const lost of ["create jobs", "status cronjobs"]) {
    const { cluster, controller, jobs, minute, cronJob } = setup();
    minute();
    cluster.resultOf = (request) =>
      request !== lost
        ? "ok"
        : lost === "create jobs"
          ? "lost response"
          : new TriremeError("ServiceUnavailable", "no leader");
    await controller.reconcile(KEY).catch(() => {});
    cluster.resultOf = () => "ok";
    cluster.deliver();
    await controller.reconcile(KEY);
    cluster.deliver();
    expect(jobs()).toHaveLength(1);
    expect(cronJob().status).toMatchObject({ active: [{ uid: jobs()[0]!.metadata.uid }] });
  }
});

it("ignores a Job of another owner", async () => {
  const { cluster, controller, minute, cronJob } = setup();
  minute();
  const name = `tick-${cluster.clock.now() / 60_000}`;
  cluster.put(JOBS, { metadata: { name, namespace: "default" }, spec: {} } as Job);
  await controller.reconcile(KEY);
  expect(cronJob().status).toBeUndefined();
});

it("keeps the history limits, and replaces running Jobs with the policy Replace", async () => {
  const { cluster, controller, jobs, finish, minute } = setup({ concurrencyPolicy: "Replace" });
  const settle = async (): Promise<void> => {
    for (let round = 0; round < 3; round++) {
      await controller.reconcile(KEY);
      cluster.deliver();
    }
  };
  for (let start = 0; start < 3; start++) {
    minute();
    await settle();
    jobs().forEach(finish);
    cluster.deliver();
    await settle();
  }
  expect(jobs()).toHaveLength(1);
  minute();
  await settle();
  const [, running] = jobs();
  minute();
  await settle();
  expect(jobs()).toHaveLength(2);
  expect(jobs().map(({ metadata }) => metadata.uid)).not.toContain(running!.metadata.uid);
  expect(cluster.events).toContain(`CronJob tick: SuccessfulDelete: Deleted job ${running!.metadata.name}`);
});

it("stops the run of an old version once, and starts the new version when that run has ended", async () => {
  const { cluster, controller, jobs, finish, minute, cronJob } = setup({ concurrencyPolicy: "Forbid" });
  const settle = async (): Promise<void> => {
    for (let round = 0; round < 3; round++) {
      cluster.deliver();
      await controller.reconcile(KEY);
    }
  };
  minute();
  await settle();
  const corrected = structuredClone(cronJob());
  corrected.metadata.annotations = { [JOB_DEFINITION]: "2" };
  corrected.spec.jobTemplate.spec.template.spec.containers[0]!.image = "corrected";
  cluster.put(CRONJOBS, corrected);
  minute();
  await settle();
  expect(jobs().map(({ spec }) => spec.activeDeadlineSeconds)).toEqual([0]);
  expect(cluster.events.filter((text) => text.includes("RunStopped"))).toHaveLength(1);
  finish(jobs()[0]!);
  await settle();
  expect(jobs().map(({ spec }) => spec.template.spec.containers[0]!.image)).toEqual([undefined, "corrected"]);
});
