import {
  CONFIGMAPS,
  DEPLOYMENTS,
  type Deployment,
  type KubeObject,
  PODS,
  type Pod,
  type Resource,
  SECRETS,
} from "@trireme/api";
import * as fc from "fast-check";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { ADMIN, type Fixture, podNamed, startPipeline } from "../../testing/fixture.ts";
import type { PatchOptions } from "../request/request.ts";
import { decodeObject, encodeObject } from "../storage/codec.ts";
import { keyOfObject } from "../storage/keys.ts";

let api: Fixture;
beforeAll(async () => {
  api = await startPipeline();
});
afterAll(() => api.stop());

const at = (resource: Resource, name: string) => ({ resource, namespace: "default", name });
const objectOf = (apiVersion: string, kind: string, name: string, rest: object): KubeObject => ({
  apiVersion,
  kind,
  metadata: { name },
  ...rest,
});

async function patch(resource: Resource, name: string, type: PatchOptions["type"], body: unknown): Promise<KubeObject> {
  return (
    await api.pipeline.patch(ADMIN, at(resource, name), {
      type,
      body,
      fieldManager: "t",
      force: type === "apply",
    })
  ).object;
}

/** Stores an object as it is. */
async function plant(resource: Resource, object: KubeObject): Promise<KubeObject> {
  const { name } = object.metadata;
  await api.store.put({ key: keyOfObject(resource, "default", name), value: encodeObject(object) });
  return (await api.pipeline.get(ADMIN, at(resource, name))).object;
}

it("stores a Secret as bytes", async () => {
  const data = { key: "A".repeat(40_000) };
  await patch(SECRETS, "large", "apply", objectOf("v1", "Secret", "large", { data }));
  const { value } = (await api.store.range({ key: keyOfObject(SECRETS, "default", "large") })).kvs[0]!;
  expect(value.length).toBeLessThan(data.key.length);
  expect(decodeObject(value, 1)).toMatchObject({ data });
});

describe("empty strings", () => {
  const spec = { hostname: "", hostPID: false, containers: [{ name: "c", image: "x:1" }] };
  const labels = { app: "a" };
  const workload = { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } };

  it("are dropped, except from pointers, maps, lists and the keys of list items", async () => {
    const mount = { name: "v", mountPath: "/v", subPath: "a" };
    const claim = { storageClassName: "", accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1" } } };
    const volumes = [{ name: "v", ephemeral: { volumeClaimTemplate: { spec: claim } } }];
    const kept = { nodeSelector: { a: "" }, imagePullSecrets: [{ name: "" }], volumes };
    const containers = [{ name: "c", image: "x:1", args: [""], volumeMounts: [{ ...mount, subPathExpr: "" }] }];
    const body = objectOf("v1", "Pod", "empty", {
      spec: { ...spec, ...kept, containers, automountServiceAccountToken: false },
    });
    const pod = (await patch(PODS, "empty", "apply", body)) as Pod;
    expect(pod.spec).toMatchObject({ ...kept, containers: [{ args: [""] }] });
    expect(pod.spec.containers[0]!.volumeMounts).toEqual([mount]);
    expect(pod.spec).not.toHaveProperty("hostname");
    expect(await patch(PODS, "empty", "apply", body)).toEqual(pod);
  });

  it("stay in a stored template, whose zeros do not return", async () => {
    const body = objectOf("apps/v1", "Deployment", "old", { spec: workload });
    const old = structuredClone(await patch(DEPLOYMENTS, "old", "apply", body)) as Deployment;
    old.spec.template.spec!.hostname = "";
    const stored = await plant(DEPLOYMENTS, old);
    expect(await patch(DEPLOYMENTS, "old", "apply", body)).toEqual(stored);
  });

  it("are no change of an immutable field of a stored pod", async () => {
    const pod = (await api.create(podNamed("old"))) as Pod;
    const stored = await plant(PODS, { ...pod, spec: { ...pod.spec, hostname: "" } } as Pod);
    expect((await api.pipeline.update(ADMIN, at(PODS, "old"), stored, {})).object).toEqual(stored);
    expect(await patch(PODS, "old", "merge", { spec: { hostname: null } })).toHaveProperty("spec", pod.spec);
  });

  it("are copied from a template to a ReplicaSet, but not to a pod", async () => {
    const owner = { apiVersion: "apps/v1", kind: "Deployment", name: "old", uid: "1", controller: true };
    const metadata = { name: "owned", ownerReferences: [owner] };
    const set = await api.create(objectOf("apps/v1", "ReplicaSet", "", { metadata, spec: workload }));
    expect(set).toHaveProperty("spec.template.spec.hostname", "");
    expect(await api.create(objectOf("v1", "Pod", "", { metadata, spec }))).not.toHaveProperty("spec.hostname");
  });
});

it.each(["constructor", "toString"])("adds and removes the key %s with each type of patch", async (key) => {
  const name = key.toLowerCase();
  const having = (value?: string | null) =>
    objectOf("v1", "ConfigMap", name, { data: { a: "1", ...(value !== undefined && { [key]: value }) } });
  await api.create(having());
  // Without managedFields, the key is the only difference.
  await patch(CONFIGMAPS, name, "merge", { metadata: { managedFields: [{}] } });
  const path = `/data/${key}`;
  for (const [type, add, remove] of [
    ["merge", having("x"), having(null)],
    ["strategic", having("x"), having(null)],
    ["json", [{ op: "add", path, value: "x" }], [{ op: "remove", path }]],
    ["apply", having("x"), having()],
  ] as const) {
    expect(await patch(CONFIGMAPS, name, type, add), type).toHaveProperty("data", { a: "1", [key]: "x" });
    expect(await patch(CONFIGMAPS, name, type, remove), type).toHaveProperty("data", { a: "1" });
  }
});

it("caches the same object on the writing server as other servers decode", async () => {
  const unit = fc.constantFrom("a", "é", "😀", "\ufeff", "\ud800", "\0", "x".repeat(70));
  const text = fc.string({ unit, maxLength: 3 });
  const key = fc.oneof(text, fc.constantFrom("constructor", "toString", "toJSON", "1"));
  const leaf = fc.oneof(text, fc.double({ noNaN: true }), fc.maxSafeInteger(), fc.constantFrom(null, false, -0));
  const data = fc.dictionary(key, fc.oneof(leaf, fc.array(leaf), fc.dictionary(key, leaf)), { minKeys: 1 });
  const time = fc.constantFrom("2026-01-01T00:00:00.123Z", "2026-01-01T02:00:00+02:00");
  const written = vi.spyOn(api.cache, "written");
  let count = 0;
  const property = fc.property(data, text, time, async (data, message, startTime) => {
    const name = `p${count++}`;
    written.mockClear();
    await api.create(objectOf("apps/v1", "ControllerRevision", name, { revision: 1, data }));
    await api.create(podNamed(name, { nodeName: "node1" }));
    await patch(PODS, name, "strategic", { metadata: { annotations: { constructor: message } } });
    const body = { status: { message, startTime } };
    await api.pipeline.patch(ADMIN, { ...at(PODS, name), subresource: "status" }, { type: "merge", body });
    await api.pipeline.delete(ADMIN, at(PODS, name), { gracePeriodSeconds: 1e12 });
    expect(written).toHaveBeenCalledTimes(5);
    // The cache takes the offered object only if the response precedes the watch event, so compare the arguments.
    for (const [, value, revision, object] of written.mock.calls) {
      const own = { ...object, metadata: { ...object.metadata, resourceVersion: String(revision) } };
      expect(JSON.parse(JSON.stringify(decodeObject(value, revision)))).toEqual(JSON.parse(JSON.stringify(own)));
    }
  });
  await fc.assert(property);
});
