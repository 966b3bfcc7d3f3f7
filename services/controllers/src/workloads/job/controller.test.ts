import {
  CRONJOBS,
  type CronJob,
  FENCING,
  JOBS,
  JOB_DEFINITION,
  type Job,
  PODS,
  type Pod,
  isConditionTrue,
} from "@trireme/api";
import { LOST_REASONS, isComposeService } from "@trireme/contracts";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { JobController } from "./controller.ts";
import { OrphanedJobPods } from "./orphans.ts";
import { isTracked } from "./tracking.ts";

const KEY = "default/work";
const LABELS = { "batch.kubernetes.io/controller-uid": "job" };

function setup(spec: Partial<Job["spec"]>, metadata = {}) {
  const cluster = new FakeCluster();
  const controller = new JobController(cluster.context);
  cluster.put(JOBS, {
    metadata: { name: "work", namespace: "default", uid: "job", ...metadata },
    spec: {
      selector: { matchLabels: LABELS },
      template: { metadata: { labels: LABELS }, spec: { restartPolicy: "Never", containers: [{ name: "c" }] } },
      ...spec,
    },
  } as Job);
  cluster.deliver();
  const pods = (): Pod[] => cluster.list("pods") as Pod[];
  const finish = (pod: Pod): void => void cluster.put(PODS, { ...pod, status: { phase: "Succeeded" } } as Pod);
  const settle = async (): Promise<void> => {
    for (let round = 0; round < 4; round++) {
      await controller.reconcile(KEY);
      cluster.deliver();
    }
  };
  return { cluster, controller, pods, finish, settle, job: () => cluster.list("jobs")[0] as Job | undefined };
}

it("creates each pod once with a stale cache, and reports completion", async () => {
  const { cluster, controller, pods, finish, settle, job } = setup({ parallelism: 2, completions: 3 });
  await controller.reconcile(KEY);
  await controller.reconcile(KEY);
  expect(pods()).toHaveLength(2);
  await settle();
  expect(job()!.status).toMatchObject({ active: 2 });
  for (let round = 0; round < 2; round++) {
    pods().forEach(finish);
    cluster.deliver();
    await settle();
  }
  expect(pods()).toHaveLength(3);
  expect(job()!.status).toMatchObject({ succeeded: 3, conditions: [{}, { type: "Complete", status: "True" }] });
  expect(cluster.events.filter((line) => line === "Job work: Completed: Job completed")).toHaveLength(1);
});

const TASK = { annotations: { [JOB_DEFINITION]: "1" } };

it.each([
  ["a task of a compose file", TASK, true],
  ["a manifest", {}, false],
])("marks the pods of %s as a compose service, directly and on a schedule: %j %s", async (_, marks, isMarked) => {
  const direct = setup({}, marks);
  const scheduled = setup({}, { ownerReferences: [{ kind: "CronJob", name: "nightly", controller: true }] });
  const metadata = { name: "nightly", namespace: "default", ...marks };
  const spec = { schedule: "@daily", jobTemplate: { spec: direct.job()!.spec } };
  scheduled.cluster.put(CRONJOBS, { metadata, spec } as CronJob);
  scheduled.cluster.deliver();
  for (const { controller, pods } of [direct, scheduled]) {
    await controller.reconcile(KEY);
    expect(pods().map(isComposeService)).toEqual([isMarked]);
  }
});

it.each([
  ["a compose service", TASK, {}, true],
  ["a compose service with fencing", TASK, { [FENCING]: "true" }, false],
  ["a manifest", {}, {}, false],
])("fails the scheduled run of %s before its lost node returns: %j %j %s", async (_, marks, annotations, hasFailed) => {
  const ownerReferences = [{ kind: "CronJob", name: "nightly", controller: true }];
  const { cluster, job, pods, settle } = setup({ backoffLimit: 0 }, { ownerReferences });
  const spec = { schedule: "@daily", jobTemplate: { spec: job()!.spec } };
  cluster.put(CRONJOBS, { metadata: { name: "nightly", namespace: "default", ...marks }, spec } as CronJob);
  await settle();
  const [pod] = pods();
  const evicted = { annotations, deletionTimestamp: "2026-11-22T10:00:30Z", deletionGracePeriodSeconds: 30 };
  const status = { phase: "Running", conditions: [{ type: "Ready", status: "False", reason: LOST_REASONS.ready }] };
  cluster.put(PODS, { ...pod, metadata: { ...pod!.metadata, ...evicted }, status } as Pod);
  cluster.deliver();
  await settle();
  expect([pods().length, isConditionTrue(job()!.status, "Failed")]).toEqual([1, hasFailed]);
});

it("marks the running pod of a task of 0.5.0 in place", async () => {
  const { cluster, job, pods, settle } = setup({}, TASK);
  await settle();
  const { template } = job()!.spec;
  const [pod] = pods();
  cluster.put(PODS, { ...pod, metadata: { ...pod!.metadata, annotations: { own: "kept" } } } as Pod);
  cluster.deliver();
  await settle();
  expect(pods().map(isComposeService)).toEqual([true]);
  expect(pods()[0]!.metadata).toMatchObject({ uid: pod!.metadata.uid, annotations: { own: "kept" } });
  expect(job()!.spec.template).toEqual(template);
});

it("passes the completion index to the pods of an Indexed Job", async () => {
  const { pods, settle } = setup({ parallelism: 2, completions: 2, completionMode: "Indexed" });
  await settle();
  const [first, second] = pods();
  expect(first!.metadata.name).toMatch(/^work-0-.{5}$/);
  expect(second!.spec).toMatchObject({
    hostname: "work-1",
    containers: [{ env: [{ name: "JOB_COMPLETION_INDEX", value: "1" }] }],
  });
});

it("deletes a Job after ttlSecondsAfterFinished", async () => {
  const { cluster, pods, finish, settle, job } = setup({ completions: 1, ttlSecondsAfterFinished: 0 });
  await settle();
  pods().forEach(finish);
  cluster.deliver();
  await settle();
  expect(job()).toBeUndefined();
});

it("removes the finalizer from the pods of a deleted Job", async () => {
  const { cluster, pods, settle } = setup({ completions: 1 });
  const orphans = new OrphanedJobPods(cluster.context);
  const keys: string[] = [];
  orphans.watch((key) => keys.push(key));
  await settle();
  expect([keys, pods().map(isTracked)]).toEqual([[], [true]]);
  cluster.remove(JOBS, "default", "work");
  cluster.deliver();
  for (const key of keys) await orphans.reconcile(key);
  expect(pods().map(isTracked)).toEqual([false]);
});
