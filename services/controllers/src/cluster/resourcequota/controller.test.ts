import {
  CONFIGMAPS,
  COPY_MARK,
  type ConfigMap,
  NAMESPACES,
  PODS,
  type Pod,
  RESOURCEQUOTAS,
  type Resource,
  type ResourceQuota,
} from "@trireme/api";
import { expect, it } from "vitest";
import { FakeCluster, customResources } from "../../../testing/fake-api.ts";
import { ResourceQuotaController } from "./controller.ts";

const KEY = "default/q";

function pod(name: string, status: Pod["status"] = {}, metadata = {}): Pod {
  const containers = [{ name: "c", resources: { requests: { cpu: "500m" } } }];
  return { metadata: { name, namespace: "default", ...metadata }, spec: { containers }, status } as Pod;
}

function setup() {
  const cluster = new FakeCluster();
  const counted = [PODS, CONFIGMAPS].map((resource) => ({
    resource: resource as Resource,
    informer: cluster.informer(resource.resource),
  }));
  const controller = new ResourceQuotaController(cluster.context, counted, customResources());
  const enqueued: string[] = [];
  controller.watch((key) => void enqueued.push(key));
  const hard = { pods: "5", cpu: "2", "count/configmaps": "9", secrets: "1" };
  cluster.put(PODS, pod("a"));
  cluster.put(PODS, pod("done", { phase: "Succeeded" }));
  cluster.put(PODS, pod("lost", {}, { deletionTimestamp: "2026-11-22T09:59:00Z", deletionGracePeriodSeconds: 30 }));
  cluster.put(CONFIGMAPS, { metadata: { name: "c", namespace: "default" } } as ConfigMap);
  cluster.put(RESOURCEQUOTAS, { metadata: { name: "q", namespace: "default" }, spec: { hard } } as ResourceQuota);
  const status = (): unknown => (cluster.list("resourcequotas")[0] as ResourceQuota).status;
  return { cluster, controller, enqueued, status, hard };
}

it("counts the objects of a new quota", async () => {
  const { cluster, controller, status, hard } = setup();
  cluster.deliver();
  await controller.reconcile(KEY);
  expect(status()).toEqual({ hard, used: { pods: "1", cpu: "500m", "count/configmaps": "1", secrets: "0" } });
});

it("waits until the caches have the objects that the quota includes", async () => {
  const { cluster, controller, status } = setup();
  cluster.deliver();
  await controller.reconcile(KEY);
  cluster.deliver();
  // The apiserver charges the quota in the transaction that creates the pod, but the pod's watch event arrives later.
  const charged = cluster.list("resourcequotas")[0] as ResourceQuota;
  const used = { ...charged.status?.used, pods: "2", cpu: "1" };
  cluster.put(RESOURCEQUOTAS, { ...charged, status: { ...charged.status, used } } as ResourceQuota);
  cluster.put(PODS, pod("b"));
  cluster.deliver(1);
  await controller.reconcile(KEY);
  expect(status()).toMatchObject({ used });
  cluster.deliver();
  await controller.reconcile(KEY);
  expect(status()).toMatchObject({ used });
});

it("releases the usage of deleted and finished pods", async () => {
  const { cluster, controller, enqueued, status } = setup();
  cluster.deliver();
  cluster.put(PODS, pod("b"));
  cluster.deliver();
  enqueued.length = 0;
  cluster.remove(PODS as Resource, "default", "a");
  cluster.put(PODS, pod("b", { phase: "Failed" }));
  cluster.deliver();
  expect(enqueued).toEqual([KEY, KEY]);
  await controller.reconcile(KEY);
  expect(status()).toMatchObject({ used: { pods: "0", cpu: "0" } });
});

it("counts and releases the objects of the project's copies", async () => {
  const { cluster, controller, enqueued, status } = setup();
  const annotations = { [COPY_MARK]: JSON.stringify({ source: "default" }) };
  cluster.put(NAMESPACES, { metadata: { name: "copy", annotations } });
  for (const namespace of ["copy", "other"]) cluster.put(PODS, pod("a", {}, { namespace }));
  cluster.deliver();
  await controller.reconcile(KEY);
  expect(status()).toMatchObject({ used: { pods: "2" } });
  cluster.deliver();
  enqueued.length = 0;
  cluster.remove(PODS as Resource, "copy", "a");
  cluster.deliver();
  expect(enqueued).toEqual([KEY]);
});
