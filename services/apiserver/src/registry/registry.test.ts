import {
  BINDINGS,
  CONFIGMAPS,
  type ConfigMap,
  DEPLOYMENTS,
  type Deployment,
  JOBS,
  type KubeObject,
  LEASES,
  type Lease,
  NAMESPACES,
  PERSISTENTVOLUMECLAIMS,
  PODS,
  type PersistentVolumeClaim,
  type Pod,
  REPLICATIONCONTROLLERS,
  type Resource,
  SERVICEACCOUNTS,
} from "@trireme/api";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, podNamed, startPipeline } from "../../testing/fixture.ts";
import type { NamedTarget, PatchOptions } from "../request/request.ts";

let fixture: Fixture;
beforeEach(async () => {
  fixture = await startPipeline();
});
afterEach(() => fixture.stop());

function at(resource: { group: string; resource: string }, name: string, namespace = "default"): NamedTarget {
  return { resource: resource as Resource, namespace, name };
}

function configMap(name: string, data: Record<string, string>, namespace = "default"): KubeObject {
  return { apiVersion: "v1", kind: "ConfigMap", metadata: { name, namespace }, data } as KubeObject;
}

function deployment(name: string, replicas = 1): KubeObject {
  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name },
    spec: {
      replicas,
      selector: { matchLabels: { app: name } },
      template: { metadata: { labels: { app: name } }, spec: { containers: [{ name: "c", image: "x:1" }] } },
    },
  } as KubeObject;
}

const patch = (target: NamedTarget, body: unknown, type: PatchOptions["type"] = "merge") =>
  fixture.pipeline.patch(ADMIN, target, { type, body, fieldValidation: "Strict", fieldManager: "t" });

describe("create", () => {
  it("sets server-side fields and returns the stored object", async () => {
    const created = await fixture.create(configMap("a", { k: "v" }));
    expect(created.metadata.uid).toMatch(/^[0-9a-f-]{36}$/);
    expect(created.metadata.creationTimestamp).toMatch(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$/);
    const { object } = await fixture.pipeline.get(ADMIN, at(CONFIGMAPS, "a"));
    expect(object).toEqual(created);
  });

  it("rejects existing names, missing namespaces and versions", async () => {
    await fixture.create(configMap("a", {}));
    await expect(fixture.create(configMap("a", {}))).rejects.toThrow('configmaps "a" already exists');
    await expect(fixture.create(configMap("a", {}, "nope"))).rejects.toThrow('namespaces "nope" not found');
    const versioned = configMap("b", {});
    versioned.metadata.resourceVersion = "5";
    await expect(fixture.create(versioned)).rejects.toThrow("resourceVersion should not be set");
    // In an apply the version is a precondition, and its client must read again.
    await expect(patch(at(CONFIGMAPS, "b"), versioned, "apply")).rejects.toMatchObject({ code: "Conflict" });
  });

  it("accepts a body without metadata", async () => {
    const target = { resource: CONFIGMAPS as Resource, namespace: "default" };
    await expect(fixture.pipeline.create(ADMIN, target, { data: {} }, {})).rejects.toMatchObject({ code: "Invalid" });
    const eviction = { ...at(PODS, "none"), subresource: "eviction" };
    await expect(fixture.pipeline.create(ADMIN, eviction, {}, {})).rejects.toMatchObject({ code: "NotFound" });
  });

  it("generates a name from generateName", async () => {
    const object = podNamed("");
    object.metadata.generateName = "web-";
    const created = await fixture.create(object);
    expect(created.metadata.name).toMatch(/^web-[bcdfghjklmnpqrstvwxz2456789]{5}$/);
  });

  it("creates the ServiceAccount and finalizer of a namespace", async () => {
    await fixture.create({ apiVersion: "v1", kind: "Namespace", metadata: { name: "n" } });
    const account = await fixture.pipeline.get(ADMIN, at(SERVICEACCOUNTS, "default", "n"));
    expect(account.object.metadata.uid).toBeDefined();
    const { object } = await fixture.pipeline.get(ADMIN, at(NAMESPACES, "n"));
    expect(object).toMatchObject({ spec: { finalizers: ["kubernetes"] }, status: { phase: "Active" } });
  });

  it("sets default tolerations of a pod and removes its status", async () => {
    const pod = { ...podNamed("p"), status: { phase: "Running" } } as KubeObject;
    const created = (await fixture.create(pod)) as Pod;
    expect(created.status).toEqual({ phase: "Pending", qosClass: "BestEffort" });
    expect(created.spec?.tolerations?.map((one) => one.tolerationSeconds)).toEqual([5, 5]);
  });

  it("writes nothing on a dry run", async () => {
    const target = { resource: CONFIGMAPS as Resource, namespace: "default" };
    const { object } = await fixture.pipeline.create(ADMIN, target, configMap("dry", {}), { dryRun: true });
    expect(object.metadata.uid).toBeDefined();
    await expect(fixture.pipeline.get(ADMIN, at(CONFIGMAPS, "dry"))).rejects.toMatchObject({ code: "NotFound" });
  });
});

describe("update", () => {
  it("rejects a stale version and another uid", async () => {
    const created = await fixture.create(configMap("a", { n: "1" }));
    await patch(at(CONFIGMAPS, "a"), { data: { n: "2" } });
    const stale = { ...created, data: { n: "3" } };
    await expect(fixture.pipeline.update(ADMIN, at(CONFIGMAPS, "a"), stale, {})).rejects.toThrow(
      'Operation cannot be fulfilled on configmaps "a": the object has been modified; please apply your changes to the latest version and try again',
    );
    await expect(patch(at(CONFIGMAPS, "a"), { metadata: { uid: "x" } })).rejects.toMatchObject({ code: "Conflict" });
  });

  it("causes no event if nothing changes", async () => {
    const created = await fixture.create(configMap("a", { n: "1" }));
    const { object } = await patch(at(CONFIGMAPS, "a"), { data: { n: "1" } });
    expect(object.metadata.resourceVersion).toBe(created.metadata.resourceVersion);
  });

  it("applies all concurrent patches without a version", async () => {
    await fixture.create(configMap("a", {}));
    const keys = ["a", "b", "c", "d", "e", "f"];
    await Promise.all(keys.map((key) => patch(at(CONFIGMAPS, "a"), { data: { [key]: "1" } })));
    const { object } = await fixture.pipeline.get(ADMIN, at(CONFIGMAPS, "a"));
    expect(Object.keys((object as ConfigMap).data!).toSorted()).toEqual(keys);
  });

  it("increments the generation with the spec, and separates status and spec", async () => {
    await fixture.create(deployment("d"));
    const status = { ...at(DEPLOYMENTS, "d"), subresource: "status" };
    const both = { spec: { replicas: 9 }, status: { replicas: 1 } };
    const first = (await patch(status, both)).object as Deployment;
    expect([first.metadata.generation, first.spec?.replicas, first.status?.replicas]).toEqual([1, 1, 1]);
    const second = (await patch(at(DEPLOYMENTS, "d"), { spec: { replicas: 3 }, status: { replicas: 7 } })).object;
    expect(second).toMatchObject({ metadata: { generation: 2 }, spec: { replicas: 3 }, status: { replicas: 1 } });
  });

  it("scales a ReplicationController, whose selector is a map", async () => {
    const template = { metadata: { labels: { app: "r" } }, spec: (podNamed("p") as Pod).spec };
    await fixture.create({
      apiVersion: "v1",
      kind: "ReplicationController",
      metadata: { name: "r" },
      spec: { template },
    } as KubeObject);
    const target = { ...at(REPLICATIONCONTROLLERS, "r"), subresource: "scale" };
    await fixture.pipeline.patch(ADMIN, target, { type: "merge", body: { spec: { replicas: 3 } } });
    const scale = await fixture.pipeline.getScale(ADMIN, target);
    expect(scale).toMatchObject({ spec: { replicas: 3 }, status: { selector: "app=r" } });
  });

  it("scales only through the scale subresource", async () => {
    await fixture.create(deployment("d", 2));
    const target = { ...at(DEPLOYMENTS, "d"), subresource: "scale" };
    const scale = await fixture.pipeline.getScale(ADMIN, target);
    expect(scale).toMatchObject({ kind: "Scale", spec: { replicas: 2 }, status: { selector: "app=d" } });
    expect((await patch(target, { spec: { replicas: 5 } })).object).toMatchObject({ spec: { replicas: 5 } });
    await expect(patch(target, { spec: { replicas: -1 } })).rejects.toMatchObject({ code: "Invalid" });
  });
});

describe("delete", () => {
  const remove = (target: NamedTarget, options = {}) => fixture.pipeline.delete(ADMIN, target, options);

  it("deletes a pod on a node through its agent, and others immediately", async () => {
    await fixture.create(podNamed("bound", { nodeName: "node1" }));
    await fixture.create(podNamed("free"));
    expect(await remove(at(PODS, "free"))).toMatchObject({ gone: true });
    const marked = await remove(at(PODS, "bound"));
    expect(marked).toMatchObject({ gone: false, object: { metadata: { deletionGracePeriodSeconds: 30 } } });
    const hurried = await remove(at(PODS, "bound"), { gracePeriodSeconds: 5 });
    expect(hurried.object.metadata.deletionGracePeriodSeconds).toBe(5);
    const slower = await remove(at(PODS, "bound"), { gracePeriodSeconds: 50 });
    expect(slower.object.metadata.deletionGracePeriodSeconds).toBe(5);
    await expect(remove(at(PODS, "bound"), { uid: "other" })).rejects.toThrow("Precondition failed: UID");
    const node = callerNamed("system:node:node1", "system:nodes");
    const { uid } = marked.object.metadata;
    const done = await fixture.pipeline.delete(node, at(PODS, "bound"), { gracePeriodSeconds: 0, uid });
    expect(done.gone).toBe(true);
  });

  it("allows a bound pod only to its own node", async () => {
    await fixture.create(podNamed("bound", { nodeName: "node1" }));
    const other = callerNamed("system:node:node2", "system:nodes");
    await expect(fixture.pipeline.delete(other, at(PODS, "bound"), {})).rejects.toMatchObject({ code: "Forbidden" });
    const status = { ...at(PODS, "bound"), subresource: "status" };
    const body = { status: { phase: "Running" } };
    await expect(fixture.pipeline.patch(other, status, { type: "merge", body })).rejects.toMatchObject({
      code: "Forbidden",
    });
  });

  it("changes ephemeral containers only through their subresource", async () => {
    await fixture.create(podNamed("p"));
    const target = { ...at(PODS, "p"), subresource: "ephemeralcontainers" };
    const ephemeralContainers = [{ name: "peek", image: "busybox" }];
    const labels = { a: "b" };
    const added = await patch(target, { metadata: { labels }, spec: { ephemeralContainers } });
    expect(added.object).toMatchObject({ metadata: { generation: 2 }, spec: { ephemeralContainers } });
    expect(added.object.metadata.labels).toBeUndefined();
    const plain = await patch(at(PODS, "p"), { metadata: { labels }, spec: { ephemeralContainers: null } });
    expect(plain.object).toMatchObject({ metadata: { labels }, spec: { ephemeralContainers } });
  });

  it("waits for the last finalizer", async () => {
    const object = configMap("a", {});
    object.metadata.finalizers = ["example.com/x"];
    await fixture.create(object);
    expect(await remove(at(CONFIGMAPS, "a"))).toMatchObject({ gone: false });
    await patch(at(CONFIGMAPS, "a"), { metadata: { finalizers: null } });
    await expect(fixture.pipeline.get(ADMIN, at(CONFIGMAPS, "a"))).rejects.toMatchObject({ code: "NotFound" });
  });

  it("adds finalizers for foreground and orphan deletion", async () => {
    await fixture.create(deployment("d"));
    const { object } = await remove(at(DEPLOYMENTS, "d"), { propagationPolicy: "Foreground" });
    expect(object.metadata.finalizers).toEqual(["foregroundDeletion"]);
    await fixture.create(deployment("e"));
    expect((await remove(at(DEPLOYMENTS, "e"), { propagationPolicy: "Orphan" })).object.metadata.finalizers).toEqual([
      "orphan",
    ]);
  });

  it.each([
    ["Job", "batch/v1", JOBS, "Never", 1],
    ["ReplicationController", "v1", REPLICATIONCONTROLLERS, "Always", 0],
  ])("orphans the pods of a %s by default", async (kind, apiVersion, resource, restartPolicy, warnings) => {
    const template = {
      metadata: { labels: { a: "b" } },
      spec: { restartPolicy, containers: [{ name: "c", image: "i" }] },
    };
    for (const metadata of [{ name: "a" }, { name: "b" }, { name: "c", finalizers: ["foregroundDeletion"] }]) {
      await fixture.create({ apiVersion, kind, metadata, spec: { template } } as KubeObject);
    }
    const deleted = await remove(at(resource, "a"));
    expect(deleted.object.metadata.finalizers).toEqual(["orphan"]);
    expect(deleted.warnings).toHaveLength(warnings);
    expect(await remove(at(resource, "b"), { propagationPolicy: "Background" })).toMatchObject({
      gone: true,
      warnings: [],
    });
    expect((await remove(at(resource, "c"))).object.metadata.finalizers).toEqual(["foregroundDeletion"]);
  });

  it("terminates a namespace, and removes it when it is finalized", async () => {
    await fixture.create({ apiVersion: "v1", kind: "Namespace", metadata: { name: "n" } });
    const { object, gone } = await remove(at(NAMESPACES, "n"));
    expect([gone, (object as { status?: { phase?: string } }).status?.phase]).toEqual([false, "Terminating"]);
    await expect(fixture.create(configMap("a", {}, "n"))).rejects.toThrow(
      'configmaps "a" is forbidden: unable to create new content in namespace n because it is being terminated',
    );
    const finalize = { ...at(NAMESPACES, "n"), subresource: "finalize" };
    await fixture.pipeline.update(ADMIN, finalize, { ...object, spec: { finalizers: [] } }, {});
    await expect(fixture.pipeline.get(ADMIN, at(NAMESPACES, "n"))).rejects.toMatchObject({ code: "NotFound" });
    await expect(remove(at(NAMESPACES, "default"))).rejects.toThrow("may not be deleted");
  });

  it("lists the pages of a label at the revision of the first", async () => {
    for (const name of ["a", "b", "c", "d"]) await fixture.create(podNamed(name, { labels: { app: "web", name } }));
    const list = (continueToken = "") =>
      fixture.pipeline.list(ADMIN, at(PODS, ""), { labelSelector: "app=web,name!=b", limit: 1, continueToken });
    const first = await list();
    const second = await list(first.continueToken);
    await fixture.create(podNamed("cc", { labels: { app: "web" } }));
    await list();
    const pages = [first, second, await list(second.continueToken)];
    expect(pages.flatMap(({ items }) => items.map(({ path }) => path))).toEqual([
      "default/a",
      "default/c",
      "default/d",
    ]);
  });

  it("deletes all objects of a selector", async () => {
    for (let i = 0; i < 40; i++) await fixture.create(podNamed(`p${i}`, { labels: { half: String(i % 2) } }));
    const target = { resource: PODS as Resource, namespace: "default" };
    await fixture.pipeline.operations.deleteCollection(ADMIN, target, { labelSelector: "half=0" }, {});
    expect((await fixture.pipeline.list(ADMIN, target, {})).items).toHaveLength(20);
  });
});

describe("bindings", () => {
  const scheduler = callerNamed("system:kube-scheduler");

  it("assign a pod once", async () => {
    await fixture.create(podNamed("p"));
    const bind = (node: string) =>
      fixture.pipeline.create(
        scheduler,
        { ...at(PODS, "p"), subresource: "binding" },
        { apiVersion: "v1", kind: "Binding", metadata: { name: "p" }, target: { kind: "Node", name: node } },
        {},
      );
    await bind("node1");
    await expect(bind("node2")).rejects.toThrow('pod p is already assigned to node "node1"');
    const { object } = await fixture.pipeline.get(ADMIN, at(PODS, "p"));
    expect(object).toMatchObject({
      spec: { nodeName: "node1" },
      status: { conditions: [{ type: "PodScheduled", status: "True" }] },
    });
  });

  it("are served as a resource, singly or as a list that is one transaction", async () => {
    for (const name of ["a", "b", "c", "d"]) await fixture.create(podNamed(name));
    const gated = podNamed("gated") as Pod;
    await fixture.create({ ...gated, spec: { ...gated.spec, schedulingGates: [{ name: "wait" }] } } as Pod);
    const binding = (name: string) => ({ metadata: { name }, target: { name: "node1" } });
    const post = async (body: object) =>
      (await fixture.pipeline.create(scheduler, { resource: BINDINGS, namespace: "default" }, body, {})).object;
    const list = (...names: string[]) => post({ kind: "BindingList", items: names.map(binding) });
    const stored = async (name: string) => (await fixture.pipeline.get(ADMIN, at(PODS, name))).object as Pod;
    await post(binding("a"));
    expect(await list("b", "c")).toMatchObject({ details: { causes: [] } });
    expect((await stored("b")).metadata.resourceVersion).toBe((await stored("c")).metadata.resourceVersion);
    const causes = ["items[0]", "items[2]"].map((field) => ({ field, reason: "Conflict" }));
    expect(await list("a", "d", "gated")).toMatchObject({ details: { causes } });
    expect((await stored("d")).spec.nodeName).toBe("node1");
    const elsewhere = { ...binding("a"), metadata: { name: "a", namespace: "kube-system" } };
    await expect(post({ kind: "BindingList", items: [elsewhere] })).rejects.toMatchObject({ code: "BadRequest" });
    await expect(post({ target: { name: "node1" } })).rejects.toThrow("metadata.name: Required value");
  });

  it("bind a batch in one revision, and report each pod if one fails", async () => {
    const pods = await Promise.all(["a", "b", "c"].map((name) => fixture.create(podNamed(name))));
    const wanted = (name: string, uid = "") => ({ namespace: "default", pod: name, uid, node: "node1" });
    const together = await fixture.bindAll(scheduler, [wanted("a", pods[0]!.metadata.uid), wanted("b")]);
    expect(new Set(together.map((one) => "revision" in one && one.revision)).size).toBe(1);
    const mixed = await fixture.bindAll(scheduler, [wanted("a"), wanted("c"), wanted("gone")]);
    expect(mixed.map((one) => ("error" in one ? one.error.code : "bound"))).toEqual(["Conflict", "bound", "NotFound"]);
  });
});

describe("fences", () => {
  const scheduler = callerNamed("system:kube-scheduler");
  const lease = (holder: string, acquireTime = "2026-01-01T00:00:00.000000Z"): KubeObject =>
    ({
      apiVersion: "coordination.k8s.io/v1",
      kind: "Lease",
      metadata: { name: "trireme-scheduler", namespace: "kube-system" },
      spec: { holderIdentity: holder, acquireTime },
    }) as KubeObject;
  const leaseAt = at(LEASES, "trireme-scheduler", "kube-system");
  const spec = (holder: string, acquireTime?: string) => ({ spec: (lease(holder, acquireTime) as Lease).spec });

  it("follow the holder, stay the same over renewals, and reject a previous holder", async () => {
    const first = Number((await fixture.create(lease("server1"), scheduler)).metadata.resourceVersion);
    const fenced = (revision: number) => ({ ...scheduler, fence: { election: "scheduler", revision } });
    await fixture.create(podNamed("a"));
    await fixture.create(podNamed("b"));
    await fixture.create(podNamed("c"));
    const wanted = (pod: string) => [{ namespace: "default", pod, uid: "", node: "node1" }];
    await patch(leaseAt, { spec: { renewTime: "2026-01-01T00:00:01.000000Z" } });
    expect(await fixture.bindAll(fenced(first), wanted("a"))).toMatchObject([{ revision: expect.any(Number) }]);
    const taken = Number((await patch(leaseAt, spec("server2"))).object.metadata.resourceVersion);
    await expect(fixture.bindAll(fenced(first), wanted("b"))).rejects.toMatchObject({ code: "Fenced" });
    expect(await fixture.bindAll(fenced(taken), wanted("b"))).toMatchObject([{ revision: expect.any(Number) }]);
    // The same holder starts a new term after a restart.
    await patch(leaseAt, spec("server2", "2026-01-01T00:01:00.000000Z"));
    await expect(fixture.bindAll(fenced(taken), wanted("c"))).rejects.toMatchObject({ code: "Fenced" });
  });

  it("are restricted to one user", async () => {
    const controllers = callerNamed("system:kube-controller-manager");
    const impostor = { ...controllers, fence: { election: "scheduler", revision: 5 } };
    await expect(fixture.create(podNamed("a"), impostor)).rejects.toMatchObject({ code: "Forbidden" });
    await expect(fixture.create(lease("me"), controllers)).rejects.toMatchObject({ code: "Forbidden" });
  });
});

describe("persistent volume claims", () => {
  const claim = (name: string, spec: object = {}): KubeObject =>
    ({
      apiVersion: "v1",
      kind: "PersistentVolumeClaim",
      metadata: { name },
      spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } }, ...spec },
      status: { phase: "Bound" },
    }) as KubeObject;
  const create = async (name: string, spec?: object): Promise<PersistentVolumeClaim> => {
    const target = { resource: PERSISTENTVOLUMECLAIMS as Resource, namespace: "default" };
    return (await fixture.pipeline.create(ADMIN, target, claim(name, spec), {})).object as PersistentVolumeClaim;
  };

  it("grow once they are bound, if their class allows it, and never shrink", async () => {
    const at = (name: string) => ({ resource: PERSISTENTVOLUMECLAIMS as Resource, namespace: "default", name });
    const resize = (name: string, storage: string) =>
      fixture.pipeline.patch(ADMIN, at(name), {
        type: "merge",
        body: { spec: { resources: { requests: { storage } } } },
      });
    await create("grows");
    await create("fixed", { storageClassName: "" });
    await expect(resize("grows", "2Gi")).rejects.toThrow("spec is immutable");
    for (const name of ["grows", "fixed"]) {
      const body = { status: { phase: "Bound", capacity: { storage: "1Gi" } } };
      await fixture.pipeline.patch(ADMIN, { ...at(name), subresource: "status" }, { type: "merge", body });
    }
    await resize("grows", "2Gi");
    await expect(resize("grows", "500Mi")).rejects.toThrow("field can not be less than status.capacity");
    await expect(resize("fixed", "2Gi")).rejects.toThrow("must support resize");
  });

  it("are pending, protected and of the default class", async () => {
    const claim = await create("claim");
    expect(claim.spec.storageClassName).toBe("local-path");
    expect(claim.metadata.finalizers).toEqual(["kubernetes.io/pvc-protection"]);
    expect(claim.status).toEqual({ phase: "Pending" });
    expect((await create("none", { storageClassName: "" })).spec.storageClassName).toBe("");
  });

  it("are kept until their protection is removed", async () => {
    await create("kept");
    const { gone } = await fixture.pipeline.delete(ADMIN, at(PERSISTENTVOLUMECLAIMS, "kept"), {});
    expect(gone).toBe(false);
    const patch: PatchOptions = { type: "merge", body: { metadata: { finalizers: [] } } };
    await fixture.pipeline.patch(ADMIN, at(PERSISTENTVOLUMECLAIMS, "kept"), patch);
    await expect(fixture.pipeline.get(ADMIN, at(PERSISTENTVOLUMECLAIMS, "kept"))).rejects.toThrow("not found");
  });
});

it("returns an empty load balancer status for a new Ingress", async () => {
  const spec = { defaultBackend: { service: { name: "s", port: { number: 80 } } } };
  const ingress = { apiVersion: "networking.k8s.io/v1", kind: "Ingress", metadata: { name: "i" }, spec };
  expect(await fixture.create(ingress)).toHaveProperty("status.loadBalancer", {});
});
