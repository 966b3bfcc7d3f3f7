import {
  DEPLOYMENTS,
  type Deployment,
  PODDISRUPTIONBUDGETS,
  PODS,
  type Pod,
  type PodDisruptionBudget,
  REPLICASETS,
  type ReplicaSet,
} from "@trireme/api";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { DisruptionController } from "./controller.ts";

const KEY = "default/web";
const LABELS = { app: "web" };

function setup() {
  const cluster = new FakeCluster();
  const controller = new DisruptionController(cluster.context);
  const owned = (kind: string, uid: string) => [{ apiVersion: "apps/v1", kind, name: uid, uid, controller: true }];
  cluster.put(DEPLOYMENTS, {
    metadata: { name: "d", namespace: "default", uid: "d" },
    spec: { replicas: 4 },
  } as Deployment);
  // Two ReplicaSets of one Deployment, as during a rolling update: its replicas are counted once.
  for (const set of ["old", "new"]) {
    cluster.put(REPLICASETS, {
      metadata: { name: set, namespace: "default", uid: set, ownerReferences: owned("Deployment", "d") },
      spec: { replicas: 3 },
    } as ReplicaSet);
    cluster.put(PODS, {
      metadata: { name: `${set}-1`, namespace: "default", labels: LABELS, ownerReferences: owned("ReplicaSet", set) },
      spec: { containers: [] },
      status: { phase: "Running", conditions: [{ type: "Ready", status: "True" }] },
    } as Pod);
  }
  cluster.put(PODDISRUPTIONBUDGETS, {
    metadata: { name: "web", namespace: "default", generation: 1 },
    spec: { selector: { matchLabels: LABELS }, maxUnavailable: "75%" },
  } as PodDisruptionBudget);
  cluster.deliver();
  const budget = (): PodDisruptionBudget => cluster.list("poddisruptionbudgets")[0] as PodDisruptionBudget;
  return { cluster, controller, budget };
}

it("computes the allowed disruptions of a Deployment and writes them once", async () => {
  const { cluster, controller, budget } = setup();
  await controller.reconcile(KEY);
  expect(budget().status).toMatchObject({
    expectedPods: 4,
    desiredHealthy: 1,
    currentHealthy: 2,
    disruptionsAllowed: 1,
  });
  cluster.deliver();
  await controller.reconcile(KEY);
  expect(cluster.requests).toEqual(["status poddisruptionbudgets"]);
});

it("counts a pod without labels if the selector is empty", async () => {
  const { cluster, controller, budget } = setup();
  cluster.put(PODS, { metadata: { name: "bare", namespace: "default" }, spec: { containers: [] } } as Pod);
  cluster.put(PODDISRUPTIONBUDGETS, { ...budget(), spec: { selector: {}, minAvailable: 1 } } as PodDisruptionBudget);
  cluster.deliver();
  await controller.reconcile(KEY);
  expect(budget().status).toMatchObject({ expectedPods: 3 });
});

it("does not overwrite an eviction with a stale cache", async () => {
  const { cluster, controller, budget } = setup();
  await controller.reconcile(KEY);
  cluster.deliver();
  const pod = cluster.list("pods")[0] as Pod;
  cluster.put(PODS, { ...pod, status: { phase: "Running", conditions: [] } } as Pod);
  cluster.deliver();
  // The cache has the pod's update, which changes the status, but not the eviction.
  const status = { ...budget().status!, disruptionsAllowed: 0, disruptedPods: { "new-1": "2026-11-22T10:00:00Z" } };
  cluster.put(PODDISRUPTIONBUDGETS, { ...budget(), status } as PodDisruptionBudget);
  await expect(controller.reconcile(KEY)).rejects.toMatchObject({ code: "Conflict" });
  expect(budget().status).toEqual(status);
});

it("reconciles only the budgets that select a changed pod", () => {
  const { cluster, controller } = setup();
  const enqueued: string[] = [];
  const stop = controller.watch((key) => void enqueued.push(key));
  enqueued.length = 0;
  const [pod] = cluster.list("pods") as Pod[];
  cluster.put(PODS, {
    ...pod!,
    metadata: { ...pod!.metadata, name: "other", uid: "other", labels: { app: "db" } },
  } as Pod);
  cluster.deliver();
  expect(enqueued).toEqual([]);
  cluster.put(PODS, { ...pod!, metadata: { ...pod!.metadata, labels: {} } } as Pod);
  cluster.deliver();
  expect(enqueued).toEqual([KEY]);
  stop();
});
