import { DEPLOYMENTS, type Deployment, type KubeObject, LEASES, PODS, type Resource, SERVICES } from "@trireme/api";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, podNamed, startPipeline } from "../../testing/fixture.ts";
import type { PatchOptions } from "../request/request.ts";

const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";

let api: Fixture;
beforeAll(async () => {
  api = await startPipeline();
});
afterAll(() => api.stop());

function deployment(name: string, image: string, spec: object = {}): KubeObject {
  const template = { metadata: { labels: { app: "a" } }, spec: { containers: [{ name: "c", image }] } };
  const body = { selector: { matchLabels: { app: "a" } }, template, ...spec };
  return { apiVersion: "apps/v1", kind: "Deployment", metadata: { name }, spec: body } as KubeObject;
}

async function patch(resource: Resource, path: string, options: PatchOptions): Promise<KubeObject> {
  const [name, subresource] = path.split("/");
  return (await api.pipeline.patch(ADMIN, { resource, namespace: "default", name: name!, subresource }, options))
    .object;
}

const apply = (body: KubeObject, fieldManager: string, resource: Resource = DEPLOYMENTS): Promise<KubeObject> =>
  patch(resource, body.metadata.name, { type: "apply", body, fieldManager });

const managersOf = ({ metadata }: KubeObject): string[] =>
  (metadata.managedFields ?? []).map((one) => `${one.manager} ${one.operation} ${one.subresource ?? ""}`.trim());

const specFieldsOf = ({ metadata }: KubeObject): object => metadata.managedFields![0]!.fieldsV1!["f:spec"] as object;

describe("managedFields", () => {
  it("include defaults, but not what admission adds", async () => {
    const pod = await api.create(podNamed("admitted"));
    expect(pod).toHaveProperty("spec.tolerations");
    expect(specFieldsOf(pod)).toHaveProperty("f:restartPolicy");
    expect(pod).toMatchObject({ spec: { serviceAccountName: "default", serviceAccount: "default" } });
    expect(JSON.stringify(specFieldsOf(pod))).not.toMatch(/tolerations|serviceAccount|volume/);
    const body = { ...podNamed("admitted"), spec: { activeDeadlineSeconds: 5 } } as KubeObject;
    expect(managersOf(await apply(body, "other", PODS))).toEqual(["other Apply", "test Update"]);
  });

  it("do not include allocated values", async () => {
    const service = { apiVersion: "v1", kind: "Service", metadata: { name: "s" }, spec: { ports: [{ port: 80 }] } };
    await api.create(service);
    const changed = await patch(SERVICES, "s", { type: "merge", body: { spec: { type: "NodePort" } } });
    expect(JSON.stringify(changed.metadata.managedFields)).not.toMatch(/nodePort|clusterIP|ipFamil/);
  });

  it("can be replaced by a patch, as kubectl does after the first server-side apply", async () => {
    const [entry] = (await api.create(deployment("renamed", "a:1"))).metadata.managedFields!;
    const replace = (value: object[]): Promise<KubeObject> =>
      patch(DEPLOYMENTS, "renamed", { type: "json", body: [{ op: "add", path: "/metadata/managedFields", value }] });
    expect(managersOf(await replace([{ ...entry, manager: "new", operation: "Apply" }]))).toEqual(["new Apply"]);
    expect(managersOf(await replace([{ manager: "malformed" }]))).toEqual(["new Apply"]);
    expect(managersOf(await replace([{}]))).toEqual([]);
    await expect(apply(deployment("renamed", "a:2"), "one")).rejects.toThrow('conflict with "before-first-apply"');
  });

  it("track the Leases of people, but not those of components", async () => {
    const lease = (name: string) => ({ apiVersion: "coordination.k8s.io/v1", kind: "Lease", metadata: { name } });
    const held = (name: string) => ({ ...lease(name), spec: { holderIdentity: "a" } });
    expect(managersOf(await api.create(held("mine")))).toEqual(["test Update"]);
    await api.create(held("theirs"), callerNamed("system:component", "system:masters"));
    const renewed = await patch(LEASES, "theirs", { type: "merge", body: { spec: { holderIdentity: "b" } } });
    expect(managersOf(renewed)).toEqual([]);
  });
});

describe("the first server-side apply after a client-side apply", () => {
  function createByClient(name: string): Promise<KubeObject> {
    const body = deployment(name, "a:1", { replicas: 2 });
    return api.create({ ...body, metadata: { name, annotations: { [LAST_APPLIED]: JSON.stringify(body) } } });
  }

  it("takes over its fields and updates the annotation, if the manager is kubectl", async () => {
    await createByClient("upgraded");
    const body = deployment("upgraded", "a:2");
    await expect(apply(body, "other")).rejects.toMatchObject({ code: "Conflict" });
    const { metadata } = await apply(body, "kubectl");
    expect(JSON.parse(metadata.annotations![LAST_APPLIED]!)).toEqual(body);
  });

  it("conflicts only with changes made since", async () => {
    await createByClient("edited");
    await patch(DEPLOYMENTS, "edited", { type: "merge", body: { spec: { replicas: 3 } }, fieldManager: "edit" });
    await expect(apply(deployment("edited", "a:2", { replicas: 2 }), "kubectl")).rejects.toThrow(
      'Apply failed with 1 conflict: conflict with "edit" using apps/v1: .spec.replicas',
    );
  });
});

it("rejects negative counts in a status", async () => {
  await api.create(deployment("negative", "a:1"));
  const update = patch(DEPLOYMENTS, "negative/status", { type: "merge", body: { status: { replicas: -1 } } });
  await expect(update).rejects.toThrow("status.replicas: Invalid value: -1");
});

describe("the scale subresource", () => {
  it("has its own entries, and reports the conflicts of an apply", async () => {
    await apply(deployment("scaled", "a:1", { replicas: 1 }), "one");
    const scale = (replicas: number, options: Omit<PatchOptions, "body">): Promise<KubeObject> =>
      patch(DEPLOYMENTS, "scaled/scale", { ...options, body: { spec: { replicas } } });
    await expect(scale(2, { type: "apply", fieldManager: "two" })).rejects.toThrow('"one": .spec.replicas');
    await scale(2, { type: "apply", fieldManager: "two", force: true });
    await scale(3, { type: "merge", fieldManager: "three" });
    const scaled = (await apply(deployment("scaled", "a:1"), "one")) as Deployment;
    expect(scaled.spec.replicas).toBe(3);
    expect(managersOf(scaled)).toEqual(["one Apply", "three Update scale"]);
  });
});
