import { type KubeObject, type Resource, resourceForKind } from "@trireme/api";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, podNamed, startPipeline } from "../../testing/fixture.ts";

let fixture: Fixture;
beforeAll(async () => {
  fixture = await startPipeline();
});
afterAll(() => fixture.stop());

const labels = { app: "a" };
const selector = { matchLabels: labels };
const pod = { metadata: { labels }, spec: { containers: [{ name: "c", image: "x" }] } };
const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };

/** Test cases: apiVersion, kind, spec and expected initial status. */
const KINDS: [string, string, object, object][] = [
  ["v1", "Pod", pod.spec, { phase: "Pending", qosClass: "BestEffort" }],
  ["v1", "Service", { ports: [{ port: 80 }] }, { loadBalancer: {} }],
  ["v1", "Namespace", {}, { phase: "Active" }],
  ["v1", "Node", {}, { daemonEndpoints: { kubeletEndpoint: { Port: 0 } }, nodeInfo: expect.anything() }],
  ["v1", "PersistentVolumeClaim", claim, { phase: "Pending" }],
  ["apps/v1", "Deployment", { selector, template: pod }, {}],
  ["apps/v1", "ReplicaSet", { selector, template: pod }, { replicas: 0 }],
  ["apps/v1", "StatefulSet", { selector, template: pod, serviceName: "a" }, { replicas: 0 }],
  ["apps/v1", "DaemonSet", { selector, template: pod }, { desiredNumberScheduled: 0, numberReady: 0 }],
  ["batch/v1", "Job", { template: { spec: { ...pod.spec, restartPolicy: "Never" } } }, {}],
  [
    "batch/v1",
    "CronJob",
    { schedule: "0 0 1 1 *", jobTemplate: { spec: { template: { spec: { ...pod.spec, restartPolicy: "Never" } } } } },
    {},
  ],
  ["policy/v1", "PodDisruptionBudget", { selector }, { currentHealthy: 0, disruptionsAllowed: 0, expectedPods: 0 }],
];

describe.each(KINDS)("%s %s", (apiVersion, kind, spec, status) => {
  const resource = resourceForKind(apiVersion, kind) as Resource;
  const target = { resource, namespace: resource.namespaced ? "default" : undefined, name: "status-of" };
  const change = (body: object, subresource?: string): Promise<KubeObject> =>
    fixture.pipeline.patch(ADMIN, { ...target, subresource }, { type: "merge", body }).then(({ object }) => object);

  it("has a status from the start", async () => {
    const object = { apiVersion, kind, metadata: { name: target.name }, spec } as unknown as KubeObject;
    expect(await fixture.create(object)).toMatchObject({ spec: expect.anything(), status });
  });

  it("keeps metadata of a status change, and ignores other fields", async () => {
    const before = (await fixture.pipeline.get(ADMIN, target)).object as KubeObject & { spec: unknown };
    const metadata = { annotations: { note: "kept" }, labels: { l: "kept" } };
    const conditions = [{ type: "Test", status: "True", reason: "A", message: "m" }];
    const changed = await change({ metadata, spec: { paused: true }, status: { conditions } }, "status");
    expect(changed).toMatchObject({ metadata: { annotations: { note: "kept" } }, spec: before.spec });
    // As in Kubernetes, a status update cannot change a Deployment's labels.
    expect(changed.metadata.labels?.["l"]).toBe(kind === "Deployment" ? undefined : "kept");
    expect(await change({ status: { conditions: null } })).toMatchObject({
      status: (changed as { status?: unknown }).status,
    });
  });
});

it("adds empty fields that typed clients require", async () => {
  const { spec } = (await fixture.create(podNamed("empty"))) as KubeObject & { spec: unknown };
  expect(spec).toMatchObject({ containers: [{ resources: {} }] });
  const containerStatuses = [{ name: "c", state: { waiting: { reason: "A" } } }];
  const target = { resource: resourceForKind("v1", "Pod") as Resource, namespace: "default", name: "empty" };
  const written = await fixture.pipeline.patch(
    ADMIN,
    { ...target, subresource: "status" },
    { type: "merge", body: { status: { containerStatuses } } },
  );
  const complete = { ...containerStatuses[0], image: "", imageID: "", lastState: {}, ready: false, restartCount: 0 };
  expect(written.object).toMatchObject({ status: { containerStatuses: [complete] } });
});
