import { JOBS, type Job, PODS, type Pod } from "@trireme/api";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { JobController } from "./controller.ts";
import { OrphanedJobPods } from "./orphans.ts";
import { isTracked } from "./tracking.ts";

const KEY = "default/work";
const LABELS = { "batch.kubernetes.io/controller-uid": "job" };

function setup(spec: Partial<Job["spec"]>) {
  const cluster = new FakeCluster();
  const controller = new JobController(cluster.context);
  cluster.put(JOBS, {
    metadata: { name: "work", namespace: "default", uid: "job" },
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
