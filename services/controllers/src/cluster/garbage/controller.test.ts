import {
  CONFIGMAPS,
  CUSTOMRESOURCEDEFINITIONS as CRDS,
  DEPLOYMENTS,
  type KubeObject,
  NAMESPACES,
  type OwnerReference,
  REPLICASETS,
  type Resource,
  apiVersionOf,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { silentLogger } from "@trireme/telemetry";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { FakeCluster, customResources } from "../../../testing/fake-api.ts";
import { CustomResources } from "../../shared/custom-resources.ts";
import { ReplicaSetController } from "../../workloads/replicaset/controller.ts";
import { GarbageCollector } from "./controller.ts";

const KINDS = [CONFIGMAPS, DEPLOYMENTS, NAMESPACES] as readonly Resource[];

function refer(resource: Resource, name: string, uid: string): OwnerReference {
  const { kind } = resource;
  return { apiVersion: apiVersionOf(resource), kind, name, uid, controller: true, blockOwnerDeletion: true };
}

function world() {
  const cluster = new FakeCluster();
  const collected = KINDS.map((resource) => ({ resource, informer: cluster.informer<KubeObject>(resource.resource) }));
  const collector = new GarbageCollector(cluster.context, collected, customResources());
  const put = (resource: Resource, metadata: KubeObject["metadata"]): void =>
    void cluster.put(resource, { kind: resource.kind, metadata });
  return { cluster, collector, put };
}

const ending = { deletionTimestamp: "2026-11-22T10:00:00Z" };

describe("owner references across namespaces", () => {
  it("neither block a foreground deletion of the owner nor are removed when it orphans its dependents", async () => {
    for (const finalizer of ["foregroundDeletion", "orphan"]) {
      const { cluster, collector, put } = world();
      put(DEPLOYMENTS as Resource, { name: "web", namespace: "victim", uid: "u1", ...ending, finalizers: [finalizer] });
      const ownerReferences = [refer(DEPLOYMENTS as Resource, "web", "u1")];
      put(CONFIGMAPS as Resource, { name: "claims", namespace: "other", ownerReferences });
      cluster.deliver();
      await collector.reconcile("deployments.apps|victim/web");
      expect(cluster.requests).toEqual(["patch deployments"]);
      expect(cluster.list("deployments")[0]!.metadata.finalizers).toBeNull();
    }
  });

  it("count as references to an absent owner, and are reported by an event", async () => {
    const { cluster, collector, put } = world();
    put(DEPLOYMENTS as Resource, { name: "web", namespace: "victim", uid: "u1" });
    const ownerReferences = [refer(DEPLOYMENTS as Resource, "web", "u1")];
    put(CONFIGMAPS as Resource, { name: "claims", namespace: "other", ownerReferences });
    cluster.deliver();
    await collector.reconcile("configmaps|other/claims");
    expect(cluster.requests).toEqual(["delete configmaps"]);
    expect(cluster.list("deployments")).toHaveLength(1);
    expect(cluster.events).toEqual([
      'ConfigMap claims: OwnerRefInvalidNamespace: ownerRef [apps/v1/Deployment, namespace: other, name: web, uid: u1] does not exist in namespace "other"',
    ]);
  });

  it("of cluster-scoped objects to namespaced owners are unresolvable, and the object is kept", async () => {
    const { cluster, collector, put } = world();
    const ownerReferences = [refer(DEPLOYMENTS as Resource, "web", "gone")];
    put(NAMESPACES as Resource, { name: "team", ownerReferences });
    cluster.deliver();
    await collector.reconcile("namespaces|/team");
    expect(cluster.requests).toEqual([]);
    expect(cluster.events).toEqual([expect.stringContaining("Namespace team: OwnerRefInvalidNamespace")]);
  });

  it("do not make pods count as a ReplicaSet's", async () => {
    const { cluster } = world();
    const labels = { app: "web" };
    const template = { metadata: { labels }, spec: { containers: [{ name: "c" }] } };
    const metadata = { name: "web", namespace: "victim", uid: "rs" };
    cluster.put(
      REPLICASETS as Resource,
      { metadata, spec: { replicas: 2, selector: { matchLabels: labels }, template } } as KubeObject,
    );
    const ownerReferences = [refer(REPLICASETS as Resource, "web", "rs")];
    for (const name of ["a", "b", "c"]) {
      const pod = { metadata: { name, namespace: "other", labels, ownerReferences }, spec: { containers: [] } };
      cluster.put({ resource: "pods" } as Resource, pod as KubeObject);
    }
    cluster.deliver();
    await new ReplicaSetController(cluster.context).reconcile("victim/web");
    expect(cluster.requests.filter((request) => request.endsWith(" pods"))).toEqual(["create pods", "create pods"]);
  });
});

it("custom objects are owners once their resource is discovered", async () => {
  const { cluster, collector, put } = world();
  const owner = { apiVersion: "example.com/v1", kind: "Backup", name: "nightly", uid: "gone" };
  put(CONFIGMAPS as Resource, { name: "result", namespace: "ns", ownerReferences: [owner] });
  cluster.deliver();
  await collector.reconcile("configmaps|ns/result");
  expect(cluster.requests).toEqual([]);
  const queued: string[] = [];
  const stop = collector.watch((key) => queued.push(key));
  queued.length = 0;
  await expect.poll(() => queued).toEqual(["configmaps|ns/result"]);
  await collector.reconcile("configmaps|ns/result");
  expect(cluster.requests).toEqual(["delete configmaps"]);
  stop();
});

it("objects that own each other do not wait for each other", async () => {
  const { cluster, collector, put } = world();
  const names = ["a", "b", "c"];
  for (const [i, name] of names.entries()) {
    const ownerReferences = [refer(CONFIGMAPS as Resource, names[(i + 1) % 3]!, `uid-${names[(i + 1) % 3]}`)];
    put(CONFIGMAPS as Resource, {
      name,
      namespace: "ns",
      uid: `uid-${name}`,
      ownerReferences,
      ...ending,
      finalizers: ["foregroundDeletion"],
    });
  }
  put(CONFIGMAPS as Resource, {
    name: "other",
    namespace: "ns",
    ownerReferences: [refer(CONFIGMAPS as Resource, "b", "uid-b")],
  });
  cluster.deliver();
  for (const name of names) await collector.reconcile(`configmaps|ns/${name}`);
  const left = cluster.list("configmaps").filter(({ metadata }) => metadata.finalizers?.length);
  expect(
    left.map(({ metadata }) => metadata.name),
    "waits for its other dependent",
  ).toEqual(["b"]);
});

it("an object with thousands of owners causes no request for each", async () => {
  const { cluster, collector, put } = world();
  const ownerReferences = Array.from({ length: 2_000 }, (_, i) => refer(CONFIGMAPS as Resource, `o${i}`, `u${i}`));
  put(CONFIGMAPS as Resource, { name: "many", namespace: "ns", ownerReferences });
  cluster.deliver();
  const { client } = cluster.context;
  const { resource } = client;
  let reads = 0;
  Object.assign(client, {
    resource: (...args: Parameters<typeof resource>) => {
      const api = resource(...args);
      return {
        ...api,
        get: (name: string) => {
          reads += 1;
          return api.get(name);
        },
      };
    },
  });
  await collector.reconcile("configmaps|ns/many");
  expect(cluster.list("configmaps")).toEqual([]);
  expect(reads).toBe(0);
});

it("an object with many owners keeps one that is not cached yet", async () => {
  const { cluster, collector, put } = world();
  const ownerReferences = Array.from({ length: 20 }, (_, i) => refer(CONFIGMAPS as Resource, `o${i}`, `u${i}`));
  put(CONFIGMAPS as Resource, { name: "many", namespace: "ns", ownerReferences });
  cluster.deliver();
  put(CONFIGMAPS as Resource, { name: "o7", namespace: "ns", uid: "u7" });
  await collector.reconcile("configmaps|ns/many");
  expect(cluster.list("configmaps")[0]!.metadata.ownerReferences).toEqual([ownerReferences[7]]);
});

it("keeps an object whose owner is not cached yet, or that was orphaned since it was cached", async () => {
  const { cluster, collector, put } = world();
  const metadata = { name: "data", namespace: "shop" };
  put(CONFIGMAPS as Resource, { ...metadata, ownerReferences: [refer(DEPLOYMENTS as Resource, "web", "u1")] });
  cluster.deliver();
  put(DEPLOYMENTS as Resource, { name: "web", namespace: "shop", uid: "u1" });
  await collector.reconcile("configmaps|shop/data");
  expect(cluster.requests).toEqual([]);
  put(CONFIGMAPS as Resource, metadata);
  cluster.remove(DEPLOYMENTS as Resource, "shop", "web");
  await expect(collector.reconcile("configmaps|shop/data")).rejects.toThrow("has changed");
});

describe("a deletion that no watch reports", () => {
  const DEFINITION = "databases.example.com";
  const ownerReferences = [{ apiVersion: "example.com/v1", kind: "Database", name: "db", uid: "u1" }];
  const KEY = "configmaps|shop/data";

  /** Starts a collector that has cached a custom resource and its dependent. The resource's watch delivers nothing. */
  async function withDatabase() {
    const cluster = new FakeCluster();
    const { clock } = cluster;
    const metadata = { name: "db", namespace: "shop", uid: "u1" };
    const resources = [{ resource: "databases", responseKind: { kind: "Database" }, scope: "Namespaced" }];
    let served = ["v1"];
    const listed: string[] = [];
    const client = {
      async raw() {
        const versions = served.map((version) => ({ version, resources }));
        const items = [{ metadata: { name: "example.com" }, versions }];
        return { status: 200, body: Buffer.from(JSON.stringify({ items })) };
      },
      metadataOnly: () => ({
        resource: ({ version }: Resource) => ({
          list: async () => {
            listed.push(version);
            return { items: [{ metadata }], resourceVersion: "1" };
          },
          watch: () => new Promise(() => {}),
        }),
      }),
    } as unknown as ApiClient;
    const definitions = cluster.informer(CRDS.resource);
    const custom = new CustomResources({ client, definitions, clock, log: silentLogger });
    const collected = [{ resource: CONFIGMAPS, informer: cluster.informer(CONFIGMAPS.resource) }];
    const collector = new GarbageCollector(cluster.context, collected, custom);
    const queued = new Set<string>();
    const define = (): unknown => cluster.put(CRDS as Resource, { metadata: { name: DEFINITION } });
    /** Serves these versions, and reconciles what the collector then queues. Returns the remaining dependents. */
    const serve = async (...versions: string[]): Promise<number> => {
      served = versions;
      cluster.deliver();
      clock.advance(100);
      await custom.synced();
      if (queued.delete(KEY)) await collector.reconcile(KEY);
      return cluster.list("configmaps").length;
    };
    define();
    cluster.put(CONFIGMAPS as Resource, { metadata: { name: "data", namespace: "shop", ownerReferences } });
    onTestFinished(collector.watch((key) => queued.add(key)));
    expect(await serve("v1")).toBe(1);
    return { cluster, collector, define, listed, serve };
  }

  it("is concluded from the deletion of the definition", async () => {
    const { cluster, serve } = await withDatabase();
    cluster.remove(CRDS as Resource, "", DEFINITION);
    expect(await serve()).toBe(0);
  });

  it("is not assumed for a definition that serves no version", async () => {
    const { cluster, collector, define, serve } = await withDatabase();
    define();
    await serve();
    await collector.reconcile(KEY);
    expect(cluster.requests).toEqual([]);
  });

  it("is watched in another version once that of the reference is no longer served", async () => {
    const { define, listed, serve } = await withDatabase();
    define();
    expect([await serve("v2"), listed]).toEqual([1, ["v1", "v2"]]);
  });

  it("is found by polling an owner that was never cached", async () => {
    const { cluster, collector, put } = world();
    const owners = [refer(DEPLOYMENTS as Resource, "web", "u1")];
    put(CONFIGMAPS as Resource, { name: "data", namespace: "shop", ownerReferences: owners });
    cluster.deliver();
    put(DEPLOYMENTS as Resource, { name: "web", namespace: "shop", uid: "u1" });
    expect(await collector.reconcile(KEY)).toEqual({ requeueAfterMs: expect.any(Number) });
    cluster.deliver();
    expect(await collector.reconcile(KEY)).toBeUndefined();
  });

  it("is found when a new list has another object of the owner's name", () => {
    const { cluster, collector, put } = world();
    const owners = [refer(DEPLOYMENTS as Resource, "web", "u1")];
    put(CONFIGMAPS as Resource, { name: "data", namespace: "shop", ownerReferences: owners });
    cluster.deliver();
    const listen = vi.spyOn(cluster.informer("deployments"), "onChange");
    const queued: string[] = [];
    onTestFinished(collector.watch((key) => queued.push(key)));
    queued.length = 0;
    const [old, object] = ["u1", "u2"].map((uid) => ({ metadata: { name: "web", namespace: "shop", uid } }));
    listen.mock.calls[0]![0]({ type: "modified", key: "shop/web", object: object!, old: old! });
    expect(queued).toEqual([KEY]);
  });
});
