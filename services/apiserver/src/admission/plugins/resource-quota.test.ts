/** Goal: writes never exceed a quota, even across multiple apiservers. Method: pipelines over one in-memory store. */
import {
  type KubeObject,
  PODS,
  type Pod,
  RESOURCEQUOTAS,
  type Resource,
  type ResourceQuota,
  type ResourceQuotaSpec,
  SERVICES,
} from "@trireme/api";
import { RESTORED_FROM, VOLUME_RELEASED_AT, VOLUME_REQUESTED } from "@trireme/contracts";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, startPipeline } from "../../../testing/fixture.ts";

let fixture: Fixture;
beforeEach(async () => {
  fixture = await startPipeline();
});
afterEach(() => fixture.stop());

const target = { resource: RESOURCEQUOTAS as Resource, namespace: "default", name: "q" };

/** Creates a quota with the status that the controller would set. */
async function limit(spec: ResourceQuotaSpec): Promise<void> {
  const quota = { apiVersion: "v1", kind: "ResourceQuota", metadata: { name: "q" }, spec };
  const created = await fixture.create(quota as KubeObject);
  const status = { hard: spec.hard, used: {} };
  await fixture.pipeline.update(ADMIN, { ...target, subresource: "status" }, { ...created, status }, {});
}

const used = async (): Promise<object | undefined> =>
  ((await fixture.pipeline.get(ADMIN, target)).object as ResourceQuota).status?.used;

function pod(name: string, resources: object = {}, spec: object = {}): KubeObject {
  const containers = [{ name: "c", image: "x:1", resources }];
  return { apiVersion: "v1", kind: "Pod", metadata: { name }, spec: { containers, ...spec } } as unknown as Pod;
}

const labels = { app: "a" };
const template = { metadata: { labels }, spec: { containers: [{ name: "c", image: "x:1" }] } };

const service = (name: string, spec: object): KubeObject =>
  ({ apiVersion: "v1", kind: "Service", metadata: { name }, spec: { ports: [{ port: 80 }], ...spec } }) as KubeObject;

describe("a quota", () => {
  it("rejects new claims, but no undo, while deleted volumes exceed it", async () => {
    await limit({ hard: { "requests.storage": "5Gi" } });
    const accessModes = ["ReadWriteOnce"];
    const create = (kind: string, name: string, annotations: object, spec: object) =>
      fixture.create({
        apiVersion: "v1",
        kind,
        metadata: { name, annotations },
        spec: { accessModes, ...spec },
      } as KubeObject);
    const keep = (name: string) =>
      create(
        "PersistentVolume",
        name,
        { [VOLUME_RELEASED_AT]: "2026-01-01T00:00:00Z", [VOLUME_REQUESTED]: "5Gi" },
        {
          capacity: { storage: "5Gi" },
          csi: { driver: "disk.test", volumeHandle: name },
          claimRef: { namespace: "default", name, uid: name },
          persistentVolumeReclaimPolicy: "Delete",
        },
      );
    const claim = (name: string, annotations = {}) =>
      create("PersistentVolumeClaim", name, annotations, { resources: { requests: { storage: "1Gi" } } });
    await keep("a");
    await claim("first");
    await keep("b");
    await expect(claim("second", { [RESTORED_FROM]: "a" })).rejects.toThrow("the deleted volumes that are kept");
    await claim("a", { [RESTORED_FROM]: "a" });
  });

  it("counts requests, limits and extended resources, and rejects what exceeds them", async () => {
    await limit({ hard: { pods: "2", cpu: "1", "limits.memory": "1Gi", "requests.example.com/gpu": "1" } });
    const small = { requests: { cpu: "600m" }, limits: { memory: "512Mi", "example.com/gpu": "1" } };
    await fixture.create(pod("a", small));
    expect(await used()).toEqual({
      cpu: "600m",
      "limits.memory": "512Mi",
      pods: "1",
      "requests.example.com/gpu": "1",
    });
    await expect(fixture.create(pod("b", small))).rejects.toThrow(
      'pods "b" is forbidden: exceeded quota: q, requested: cpu=600m,requests.example.com/gpu=1, used: cpu=600m,requests.example.com/gpu=1, limited: cpu=1,requests.example.com/gpu=1',
    );
    await expect(fixture.create(pod("b", { limits: { cpu: "1m" } }))).rejects.toThrow(
      'pods "b" is forbidden: failed quota: q: must specify limits.memory for: c',
    );
  });

  it("counts a pod that an update moves into its scope, and only once", async () => {
    await limit({ hard: { pods: "1" }, scopes: ["Terminating"] });
    const setDeadline = (name: string, activeDeadlineSeconds: number): Promise<unknown> => {
      const at = { resource: PODS as Resource, namespace: "default", name };
      return fixture.pipeline.patch(ADMIN, at, { type: "merge", body: { spec: { activeDeadlineSeconds } } });
    };
    for (const name of ["a", "b"]) await fixture.create(pod(name));
    for (const seconds of [60, 30]) await setDeadline("a", seconds);
    expect(await used()).toEqual({ pods: "1" });
    await expect(setDeadline("b", 60)).rejects.toThrow("exceeded quota: q");
  });

  it("counts Services and their ports, also when an update changes them", async () => {
    await limit({ hard: { "services.nodeports": "1", "services.loadbalancers": "0", "count/services": "5" } });
    await fixture.create(service("a", { type: "NodePort" }));
    await expect(fixture.create(service("b", { type: "NodePort" }))).rejects.toThrow("exceeded quota: q");
    const patch = async (name: string, type: string): Promise<unknown> => {
      const at = { resource: SERVICES as Resource, namespace: "default", name };
      return fixture.pipeline.patch(ADMIN, at, { type: "merge", body: { spec: { type } } });
    };
    await fixture.create(service("b", {}));
    await expect(patch("b", "NodePort")).rejects.toThrow(
      "requested: services.nodeports=1, used: services.nodeports=1, limited: services.nodeports=1",
    );
    await patch("a", "ClusterIP");
    await patch("b", "NodePort");
    expect(await used()).toMatchObject({ "services.nodeports": "1", "count/services": "2" });
    await expect(patch("a", "LoadBalancer")).rejects.toThrow("services.loadbalancers=1");
  });

  it.each([
    ["configmaps", "v1", "ConfigMap", {}],
    ["secrets", "v1", "Secret", {}],
    ["replicationcontrollers", "v1", "ReplicationController", { spec: { template, replicas: 0 } }],
    ["count/replicasets.apps", "apps/v1", "ReplicaSet", { spec: { selector: { matchLabels: labels }, template } }],
  ])("counts %s", async (counted, apiVersion, kind, content) => {
    await limit({ hard: { [counted]: "1" } });
    const create = (name: string): Promise<KubeObject> =>
      fixture.create({ apiVersion, kind, metadata: { name }, ...content } as KubeObject);
    await create("a");
    expect(await used()).toEqual({ [counted]: "1" });
    await expect(create("b")).rejects.toThrow(`exceeded quota: q, requested: ${counted}=1`);
  });

  it("counts the storage of each class", async () => {
    const ofClass = "fast.storageclass.storage.k8s.io";
    await limit({ hard: { "requests.storage": "10Gi", [`${ofClass}/requests.storage`]: "1Gi" } });
    const create = (name: string, storageClassName: string): Promise<KubeObject> => {
      const spec = { accessModes: ["ReadWriteOnce"], storageClassName, resources: { requests: { storage: "1Gi" } } };
      return fixture.create({
        apiVersion: "v1",
        kind: "PersistentVolumeClaim",
        metadata: { name },
        spec,
      } as KubeObject);
    };
    await create("a", "fast");
    await create("b", "slow");
    await expect(create("c", "fast")).rejects.toThrow(`exceeded quota: q, requested: ${ofClass}/requests.storage=1Gi`);
    expect(await used()).toEqual({ "requests.storage": "2Gi", [`${ofClass}/requests.storage`]: "1Gi" });
  });

  const requests = { requests: { cpu: "1" } };
  const elsewhere = { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: "a", namespaceSelector: {} }] };
  it.each<[ResourceQuotaSpec, KubeObject, KubeObject]>([
    [{ scopes: ["BestEffort"] }, pod("in"), pod("out", requests)],
    [{ scopes: ["NotBestEffort"] }, pod("in", requests), pod("out")],
    [{ scopes: ["Terminating"] }, pod("in", {}, { activeDeadlineSeconds: 9 }), pod("out")],
    [{ scopes: ["NotTerminating"] }, pod("in"), pod("out", {}, { activeDeadlineSeconds: 9 })],
    [
      { scopes: ["CrossNamespacePodAffinity"] },
      pod("in", {}, { affinity: { podAntiAffinity: elsewhere } }),
      pod("out", {}, {}),
    ],
    [
      {
        scopeSelector: {
          matchExpressions: [{ scopeName: "PriorityClass", operator: "In", values: ["system-node-critical"] }],
        },
      },
      pod("in", {}, { priorityClassName: "system-node-critical" }),
      pod("out", {}, { priorityClassName: "system-cluster-critical" }),
    ],
  ])("with %j counts only selected pods", async (spec, selected, other) => {
    await limit({ hard: { pods: "0" }, ...spec });
    await expect(fixture.create(selected)).rejects.toThrow("exceeded quota: q");
    await fixture.create(other);
  });

  it("is exact under concurrent creates at several servers", async () => {
    await limit({ hard: { "count/configmaps": "25" } });
    const servers = [fixture, await startPipeline(fixture.store), await startPipeline(fixture.store)];
    const create = async (index: number): Promise<string> => {
      const object = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: `c${index}` } };
      return servers[index % 3]!.create(object).then(
        () => "created",
        (thrown: Error) => thrown.message.replace(/^configmaps "c\d+" is forbidden: /, ""),
      );
    };
    const results = await Promise.all(Array.from({ length: 60 }, (_, index) => create(index)));
    expect(results.filter((result) => result === "created")).toHaveLength(25);
    expect(new Set(results)).toEqual(
      new Set([
        "created",
        "exceeded quota: q, requested: count/configmaps=1, used: count/configmaps=25, limited: count/configmaps=25",
      ]),
    );
  });
});
