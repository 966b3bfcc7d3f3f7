import {
  CONFIGMAPS,
  type ConfigMap,
  DEPLOYMENTS,
  type Deployment,
  type KubeObject,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  decodeStrict,
  statusOf,
} from "@trireme/api";
import { describe, expect, it } from "vitest";
import { applyDefaults, serverSideApply, trackUpdate } from "../index.ts";
import { difference, intersection, isEmpty, pathsIn, sameTree, treeOf, union } from "./field-tree.ts";

const T1 = "2026-01-01T00:00:00Z";
const T2 = "2026-01-02T00:00:00Z";

function configMap(data: Record<string, string>, labels?: Record<string, string>): ConfigMap {
  const metadata = { name: "a", namespace: "ns", ...(labels ? { labels } : {}) };
  return { apiVersion: "v1", kind: "ConfigMap", metadata, data };
}
function applyMap(
  live: ConfigMap | undefined,
  applied: ConfigMap,
  manager: string,
  force = false,
  now = T1,
): ConfigMap {
  return serverSideApply({ resource: CONFIGMAPS, live, applied, manager, force, now });
}
function deployment(container: object, spec: object = {}): Deployment {
  const body = {
    metadata: { name: "web", namespace: "ns" },
    spec: {
      selector: { matchLabels: { app: "x" } },
      template: {
        metadata: { labels: { app: "x" } },
        spec: { containers: [{ name: "c", image: "i:1", ...container }] },
      },
      ...spec,
    },
  };
  return decodeStrict(DEPLOYMENTS, body).object;
}
function applyDeployment(
  live: Deployment | undefined,
  applied: Deployment,
  manager: string,
  force = false,
): Deployment {
  const merged = serverSideApply({ resource: DEPLOYMENTS, live, applied, manager, force, now: T1 });
  return applyDefaults(DEPLOYMENTS, structuredClone(merged));
}
const managersOf = (object: KubeObject): string[] =>
  (object.metadata.managedFields ?? []).map((entry) => `${entry.manager} ${entry.operation}`);
const fieldsOf = (object: KubeObject, manager: string): unknown =>
  object.metadata.managedFields?.find((entry) => entry.manager === manager)?.fieldsV1;
function failure(run: () => unknown): ReturnType<typeof statusOf> {
  try {
    run();
  } catch (error) {
    return statusOf(error);
  }
  throw new Error("nothing was thrown");
}

describe("serverSideApply", () => {
  it("creates an object and makes the manager owner of all its fields", () => {
    const made = applyMap(undefined, configMap({ k: "1" }, { l: "x" }), "one");
    expect(made.metadata.managedFields).toEqual([
      {
        manager: "one",
        operation: "Apply",
        apiVersion: "v1",
        time: T1,
        fieldsType: "FieldsV1",
        fieldsV1: { "f:data": { "f:k": {} }, "f:metadata": { "f:labels": { "f:l": {} } } },
      },
    ]);
    expect(applyMap(made, configMap({ k: "1" }, { l: "x" }), "one", false, T2), "is idempotent").toEqual(made);
  });

  it("removes fields that the manager no longer applies, unless another manager owns them", () => {
    const one = applyMap(undefined, configMap({ a: "1", b: "1", c: "1" }), "one");
    const two = applyMap(one, configMap({ b: "1" }), "two");
    expect(managersOf(two)).toEqual(["one Apply", "two Apply"]);
    const less = applyMap(two, configMap({ a: "2" }), "one");
    expect(less.data).toEqual({ a: "2", b: "1" });
    expect(fieldsOf(less, "one")).toEqual({ "f:data": { "f:a": {} } });
  });

  it("reports a conflict for each field that others own, and takes ownership if forced", () => {
    const one = applyMap(undefined, configMap({ a: "1", b: "1" }), "one");
    const status = failure(() => applyMap(one, configMap({ a: "2", b: "1" }), "two"));
    expect(status).toMatchObject({
      code: 409,
      reason: "Conflict",
      message: 'Apply failed with 1 conflict: conflict with "one": .data.a',
      details: { causes: [{ reason: "FieldManagerConflict", message: 'conflict with "one"', field: ".data.a" }] },
    });
    const forced = applyMap(one, configMap({ a: "2", b: "1" }), "two", true);
    expect(forced.data).toEqual({ a: "2", b: "1" });
    expect(fieldsOf(forced, "one")).toEqual({ "f:data": { "f:b": {} } });
    expect(fieldsOf(forced, "two")).toEqual({ "f:data": { "f:a": {}, "f:b": {} } });
  });

  it("merges lists by key and keeps defaults and the elements of other managers", () => {
    const port = { ports: [{ containerPort: 80 }] };
    const one = applyDeployment(undefined, deployment({ ...port, env: [{ name: "A", value: "1" }] }), "one");
    expect(fieldsOf(one, "one")).toMatchObject({
      "f:spec": {
        "f:selector": {},
        "f:template": {
          "f:spec": {
            "f:containers": {
              'k:{"name":"c"}': {
                ".": {},
                "f:name": {},
                "f:image": {},
                "f:ports": { 'k:{"containerPort":80,"protocol":"TCP"}': { ".": {}, "f:containerPort": {} } },
              },
            },
          },
        },
      },
    });
    const env = (name: string): Deployment => {
      const body = { spec: { template: { spec: { containers: [{ name: "c", env: [{ name, value: "2" }] }] } } } };
      return decodeStrict(DEPLOYMENTS, { metadata: { name: "web", namespace: "ns" }, ...body }).object;
    };
    const two = applyDeployment(one, env("B"), "two");
    expect(two.spec.template.spec.containers[0]!.env).toEqual([
      { name: "A", value: "1" },
      { name: "B", value: "2" },
    ]);
    const back = applyDeployment(two, env("C"), "two");
    expect(back.spec.template.spec.containers[0]!.env!.map((e) => e.name)).toEqual(["A", "C"]);
    expect(back.spec.template.spec.containers[0]).toMatchObject({ imagePullPolicy: "IfNotPresent", image: "i:1" });
  });

  it("removes a message and its defaults with its last owned field", () => {
    const probe = { readinessProbe: { httpGet: { port: 80 } } };
    const one = applyDeployment(undefined, deployment(probe), "one");
    expect(one.spec.template.spec.containers[0]!.readinessProbe).toMatchObject({ periodSeconds: 10 });
    const two = applyDeployment(one, deployment({}), "one");
    expect(two.spec.template.spec.containers[0]).not.toHaveProperty("readinessProbe");
  });

  it("removes a list element in which another manager has only changed a field", () => {
    const one = applyDeployment(undefined, deployment({ env: [{ name: "A", value: "1" }] }), "one");
    const updated = structuredClone(one);
    updated.spec.template.spec.containers[0]!.env![0]!.value = "2";
    const live = trackUpdate({ resource: DEPLOYMENTS, live: one, updated, manager: "edit", now: T2 });
    expect(applyDeployment(live, deployment({}), "one").spec.template.spec.containers[0]).not.toHaveProperty("env");
  });

  it("keeps the object's name if no field of its metadata is owned", () => {
    const one = applyMap(undefined, configMap({ a: "1" }, { l: "x" }), "one");
    const two = applyMap(one, configMap({ a: "1" }), "one");
    expect(two.metadata).toMatchObject({ name: "a", namespace: "ns" });
    expect(two.metadata).not.toHaveProperty("labels");
  });

  it("rejects managedFields and duplicate list elements", () => {
    const withFields = configMap({});
    withFields.metadata.managedFields = [{ manager: "x" }];
    expect(failure(() => applyMap(undefined, withFields, "one")).message).toContain("must be nil");
    const twice = deployment({ env: [{ name: "A" }, { name: "A" }] });
    expect(failure(() => applyDeployment(undefined, twice, "one")).message).toContain(
      'duplicate entries for key [name="A"]',
    );
  });

  it("reports the manager, its API version and the list element of a conflict with an update", () => {
    const one = applyDeployment(undefined, deployment({}), "one");
    const updated = structuredClone(one);
    updated.spec.template.spec.containers[0]!.image = "i:2";
    const live = trackUpdate({ resource: DEPLOYMENTS, live: one, updated, manager: "kubectl-set", now: T2 });
    expect(failure(() => applyDeployment(live, deployment({ image: "i:3" }), "one")).message).toBe(
      'Apply failed with 1 conflict: conflict with "kubectl-set" using apps/v1: ' +
        '.spec.template.spec.containers[name="c"].image',
    );
  });
});

describe("trackUpdate", () => {
  it("sorts the keys of fieldsV1, which Go clients compare as bytes", () => {
    const updated = configMap({ b: "1", a: "2" });
    const tracked = trackUpdate({ resource: CONFIGMAPS, live: undefined, updated, manager: "m", now: T1 });
    expect(JSON.stringify(fieldsOf(tracked, "m"))).toBe('{"f:data":{".":{},"f:a":{},"f:b":{}}}');
  });

  const track = (live: ConfigMap | undefined, updated: ConfigMap, manager: string, now = T1): ConfigMap =>
    trackUpdate({ resource: CONFIGMAPS, live, updated, manager, now });

  it("transfers ownership of changed fields to the manager of the update", () => {
    const made = track(undefined, configMap({ a: "1", b: "1" }), "one");
    const next = track(made, configMap({ a: "2", b: "1" }), "two", T2);
    expect(fieldsOf(next, "one")).toEqual({ "f:data": { ".": {}, "f:b": {} } });
    expect(fieldsOf(next, "two")).toEqual({ "f:data": { "f:a": {} } });
    const gone = track(next, configMap({ a: "2" }), "three", T2);
    expect(managersOf(gone)).toEqual(["one Update", "two Update"]);
    expect(fieldsOf(gone, "one")).toEqual({ "f:data": {} });
  });

  it("ignores the values that Kubernetes omits", () => {
    const updated = deployment({ args: [], tty: false, workingDir: "" }, { paused: false });
    const made = trackUpdate({ resource: DEPLOYMENTS, live: undefined, updated, manager: "one", now: T1 });
    const containers = { 'k:{"name":"c"}': { ".": {}, "f:name": {}, "f:image": {} } };
    const template = {
      "f:metadata": { "f:labels": { ".": {}, "f:app": {} } },
      "f:spec": { "f:containers": containers },
    };
    expect(fieldsOf(made, "one")).toEqual({ "f:spec": { "f:selector": {}, "f:template": template } });
  });

  it("keeps managedFields if nothing changed, and clears them on request", () => {
    const made = track(undefined, configMap({ a: "1" }), "one");
    expect(track(made, configMap({ a: "1" }), "two", T2)).toEqual(made);
    const reset = configMap({ a: "1" });
    reset.metadata.managedFields = [];
    expect(track(made, reset, "two").metadata).not.toHaveProperty("managedFields");
  });

  it("limits the number of managers", () => {
    let live: ConfigMap | undefined;
    for (let i = 0; i < 30; i++) {
      const now = `2026-01-01T00:00:${String(i).padStart(2, "0")}Z`;
      live = track(live, configMap({ ...live?.data, [`k${i}`]: "x" }), `m${i}`, now);
    }
    const managers = managersOf(live!);
    expect(managers).toHaveLength(10);
    expect(managers[0]).toBe("ancient-changes Update");
    expect(managers.at(-1)).toBe("m29 Update");
    const all = live!.metadata.managedFields!.flatMap((entry) => [...pathsIn(treeOf(entry.fieldsV1))]);
    expect(all.filter((path) => path.length === 2)).toHaveLength(30);
  });
});

describe("field trees", () => {
  const leaf = {};
  const tree = {
    "f:a": { ".": leaf, "f:b": leaf, 'k:{"n":"x.y"}': { ".": leaf, "f:n": leaf } },
    "f:c": { "v:1": leaf },
  };
  const treeAt = (path: readonly string[]): object =>
    path.reduceRight<object>((below, name) => ({ [name]: below }), leaf);

  it("add and remove single members", () => {
    const paths = [...pathsIn(tree)];
    expect(paths).toHaveLength(5);
    for (const path of paths) {
      const one = treeOf(treeAt(path));
      const rest = difference(tree, one);
      expect([...pathsIn(rest)], path.join()).toHaveLength(4);
      expect(intersection(rest, one)).toEqual({});
      expect(intersection(one, tree)).toEqual(one);
      expect(sameTree(union(rest, one), tree), path.join()).toBe(true);
    }
  });

  it("behave like sets", () => {
    expect(isEmpty(difference(tree, tree))).toBe(true);
    expect(difference(tree, { "f:c": leaf })).toEqual(tree);
    expect(union(tree, tree)).toEqual(tree);
    expect(sameTree(tree, { ...tree, "f:c": leaf })).toBe(false);
  });
});

it("applies a reserved volume again after it was bound, although other references are atomic", () => {
  const claimRef = { namespace: "ns", name: "data" };
  const applied = { apiVersion: "v1", kind: "PersistentVolume", metadata: { name: "a" }, spec: { claimRef } };
  const apply = (live?: PersistentVolume): PersistentVolume =>
    serverSideApply({ resource: PERSISTENTVOLUMES, live, applied, manager: "user", force: false, now: T1 });
  const bound = { ...apply(), spec: { claimRef: { ...claimRef, uid: "1" } } };
  expect(apply(bound).spec).toEqual(bound.spec);
});
