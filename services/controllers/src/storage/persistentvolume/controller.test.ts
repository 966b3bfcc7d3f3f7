/** Goal: both controllers send the writes of their decisions once, and react to the changes that concern them. */
import * as api from "@trireme/api";
import { TriremeError } from "@trireme/base";
import * as x from "@trireme/contracts";
import { BIND_COMPLETED } from "@trireme/scheduling";
import { describe, expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import type { ReconcilerSpec } from "../../shared/context.ts";
import { STALE_CACHE_REQUEUE_MS } from "../../shared/expectations.ts";
import { PROVISIONED_BY } from "./claim-decision.ts";
import { createVolumeControllers } from "./controller.ts";

const { NODES, PERSISTENTVOLUMECLAIMS: CLAIMS, PERSISTENTVOLUMES: VOLUMES, PODS } = api;
const CLAIM = { namespace: "shop", name: "data", uid: "c" };
const BOUND = { ...CLAIM, annotations: { [BIND_COMPLETED]: "yes" } };
const CLASS = {
  metadata: { name: "local" },
  provisioner: x.LOCAL_PATH_PROVISIONER,
  volumeBindingMode: "WaitForFirstConsumer",
};
const NODE = {
  metadata: { name: "n1", annotations: { [x.LOCAL_PATH_ROOT]: "/l" } },
  status: { conditions: [{ type: "Ready", status: "True" }] },
};
const MOVE = { id: "r", source: "class", ref: "local" };
const NOW = "2026-11-22T10:00:00Z";

const podOf = (phase: string, metadata = {}, nodeName = "n1") => ({
  metadata: { namespace: "shop", name: "app", uid: "p", ...metadata },
  spec: { nodeName, containers: [], volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }] },
  status: { phase },
});

function world() {
  const cluster = new FakeCluster();
  const [claims, volumes] = createVolumeControllers(cluster.context);
  const put = (resource: object, object: object): void => {
    cluster.put(resource as api.Resource, object as api.KubeObject);
    cluster.deliver();
  };
  const remove = (resource: object, namespace: string, name: string): void => {
    cluster.remove(resource as api.Resource, namespace, name);
    cluster.deliver();
  };
  /** Returns the writes of one reconciliation, after which the controller must wait for its cache. */
  const writesOf = async (controller: ReconcilerSpec, key: string): Promise<string[]> => {
    await controller.reconcile(key);
    expect(await controller.reconcile(key)).toEqual({ requeueAfterMs: STALE_CACHE_REQUEUE_MS });
    cluster.deliver();
    return cluster.requests.splice(0);
  };
  /** Adds the claim with a bound volume on n1. */
  const bind = (claimSpec = {}, source: object = { local: { path: "/l/pv" }, nodeAffinity: {} }): void => {
    const annotations = { [PROVISIONED_BY]: x.LOCAL_PATH_PROVISIONER };
    const metadata = { name: "pv", uid: "v", annotations, labels: { [api.HOSTNAME_LABEL]: "n1" } };
    const spec = { claimRef: CLAIM, persistentVolumeReclaimPolicy: "Delete", ...source };
    const status = { phase: "Bound", accessModes: [], capacity: {} };
    put(VOLUMES, { metadata, spec, status: { phase: "Bound" } });
    put(CLAIMS, { metadata: BOUND, spec: { volumeName: "pv", ...claimSpec }, status });
  };
  put(NODES, NODE);
  put(api.STORAGECLASSES, CLASS);
  return { cluster, claims, volumes, put, remove, writesOf, bind };
}

type World = ReturnType<typeof world>;

describe("the controller of claims", () => {
  const wanted = {
    metadata: { ...CLAIM, annotations: { [api.SELECTED_NODE]: "n1" } },
    spec: { storageClassName: "local" },
  };

  it("provisions a volume and binds it, and then writes nothing more", async () => {
    const { cluster, claims, put, writesOf } = world();
    put(CLAIMS, { ...wanted, status: { phase: "Pending" } });
    expect(await writesOf(claims, "shop/data")).toEqual(["create persistentvolumes"]);
    expect(await writesOf(claims, "shop/data")).toEqual([
      "update persistentvolumeclaims",
      "status persistentvolumeclaims",
    ]);
    for (const key of ["shop/data", "shop/missing"]) expect(await claims.reconcile(key)).toBeUndefined();
    expect(cluster.requests).toEqual([]);
    expect(cluster.list(CLAIMS.resource)).toMatchObject([
      { spec: { volumeName: "pvc-c" }, status: { phase: "Bound" } },
    ]);
    expect(cluster.events).toEqual([
      "PersistentVolumeClaim data: ProvisioningSucceeded: Successfully provisioned volume pvc-c",
    ]);
  });

  it("accepts a volume that an earlier attempt has created", async () => {
    const { cluster, claims, put } = world();
    put(CLAIMS, wanted);
    cluster.put(VOLUMES, { metadata: { name: "pvc-c" } });
    await claims.reconcile("shop/data");
    expect([cluster.requests, cluster.events]).toEqual([
      ["create persistentvolumes", "status persistentvolumeclaims"],
      [],
    ]);
  });

  it("reports a lost volume, and keeps the list of its snapshots", async () => {
    const { cluster, claims, put, writesOf } = world();
    const data = { snapshots: [{ id: "s", at: 1000 }] };
    put(CLAIMS, { metadata: BOUND, spec: { volumeName: "pv" }, status: { phase: "Bound", data } });
    expect(await writesOf(claims, "shop/data")).toEqual(["status persistentvolumeclaims"]);
    expect(cluster.list(CLAIMS.resource)).toMatchObject([{ status: { phase: "Lost", data } }]);
    expect(cluster.events).toEqual([expect.stringContaining("data: ClaimLost: ")]);
  });

  it("writes a request into the volume's status, and a new size into its spec", async () => {
    const { claims, bind, writesOf } = world();
    bind({ replace: { id: "r", source: "snapshot" } });
    expect(await writesOf(claims, "shop/data")).toEqual(["status persistentvolumes"]);
    expect(await claims.reconcile("shop/data")).toEqual({ requeueAfterMs: 1000 });
    const resized = world();
    resized.bind({ resources: { requests: { storage: "1Gi" } } });
    expect(await resized.writesOf(resized.claims, "shop/data")).toEqual(["update persistentvolumes"]);
  });

  it("reports why the target of a move cannot be created, retries, and deletes it after the move", async () => {
    const { cluster, claims, bind } = world();
    bind({ replace: MOVE });
    cluster.resultOf = () => new TriremeError("Forbidden", "exceeded quota");
    await expect(claims.reconcile("shop/data")).rejects.toThrow("exceeded quota");
    expect(cluster.events).toEqual(["PersistentVolumeClaim data: VolumeRequestFailed: exceeded quota"]);
    cluster.resultOf = () => "ok";
    for (let attempt = 0; attempt < 2; attempt++) await claims.reconcile("shop/data");
    const [, target] = cluster.list(CLAIMS.resource);
    bind();
    await claims.reconcile("shop/tri-move-r-c");
    expect(cluster.list(CLAIMS.resource)).toMatchObject([{ metadata: CLAIM }]);
    expect(cluster.deleteOptions).toEqual([{ preconditions: { uid: target!.metadata.uid } }]);
  });

  it.each([
    [300, "1Gi", "Checking"],
    [301, "1Gi", "Failed the class local has not created a volume: see `tri events -p shop`"],
    [0, "2Gi", "Failed the size of volume tri-move-r-c differs from that of data"],
  ])("after %d s, a move whose target of %s has no volume is %s", async (seconds, storage, expected) => {
    const { cluster, claims, bind, put } = world();
    const creationTimestamp = api.formatTime(Date.parse(NOW) - seconds * 1000);
    bind(
      { replace: MOVE, resources: { requests: { storage: "1Gi" } } },
      { local: { path: "/l/pv" }, capacity: { storage: "1Gi" } },
    );
    put(CLAIMS, {
      metadata: { namespace: "shop", name: "tri-move-r-c", creationTimestamp },
      spec: { resources: { requests: { storage } } },
    });
    await claims.reconcile("shop/data");
    const { phase, message } = (cluster.list(CLAIMS.resource)[0] as api.PersistentVolumeClaim).status!.data!.progress!;
    expect(phase === "Failed" ? `${phase} ${message}` : phase).toBe(expected);
  });

  it("mounts an unused share on a ready node for a backup, and only until the backup ends", async () => {
    const { cluster, claims, bind, put } = world();
    bind();
    const spec = { claimRef: CLAIM, nfs: { server: "nas", path: "/a" } };
    put(VOLUMES, { metadata: { name: "pv", annotations: { [x.BACKUP_NODE]: "lost" } }, spec });
    const podsWhile = async (phase: string): Promise<string[]> => {
      put(api.PROJECTBACKUPS, { metadata: { namespace: "shop", name: "b" }, status: { phase } });
      for (let step = 0; step < 3; step++) {
        await claims.reconcile("shop/data");
        cluster.deliver();
      }
      return cluster.list("pods").map(({ metadata }) => metadata.name);
    };
    expect([await podsWhile("Running"), await podsWhile("Succeeded")]).toEqual([["tri-mount-c"], []]);
    expect(cluster.deleteOptions).toEqual([{ preconditions: { uid: expect.stringMatching(/^uid-/) } }]);
  });

  it("force-deletes a terminating pod on a lost node that the volume has left", async () => {
    const { cluster, claims, bind, put } = world();
    bind();
    put(PODS, podOf("Running", { deletionTimestamp: NOW, deletionGracePeriodSeconds: 30 }, "lost"));
    await claims.reconcile("shop/data");
    expect(cluster.deleteOptions).toEqual([{ preconditions: { uid: "p" }, gracePeriodSeconds: 0 }]);
  });
});

it("keeps the volume of a deleted claim for a day, unless its node is removed", async () => {
  const { cluster, volumes, bind, put, remove, writesOf } = world();
  bind();
  put(api.NAMESPACES, { metadata: { name: "shop" } });
  expect(await writesOf(volumes, "/pv")).toEqual(["update persistentvolumes"]);
  remove(CLAIMS, "shop", "data");
  expect(await writesOf(volumes, "/pv")).toEqual(["status persistentvolumes", "update persistentvolumes"]);
  // Unlike the apiserver, the fake has let the update overwrite the status.
  await writesOf(volumes, "/pv");
  expect(cluster.list(VOLUMES.resource)).toMatchObject([
    { status: { phase: "Released", lastPhaseTransitionTime: NOW } },
  ]);
  expect([await volumes.reconcile("/pv"), cluster.requests]).toEqual([{ requeueAfterMs: 86_400_000 }, []]);
  remove(NODES, "", "n1");
  await volumes.reconcile("/pv");
  cluster.deliver();
  expect([await volumes.reconcile("/pv"), cluster.list(VOLUMES.resource)]).toEqual([undefined, []]);
});

it("reports a volume that cannot be recycled", async () => {
  const { cluster, volumes, put, writesOf } = world();
  put(VOLUMES, { metadata: { name: "pv" }, spec: { claimRef: CLAIM, persistentVolumeReclaimPolicy: "Recycle" } });
  expect(await writesOf(volumes, "/pv")).toEqual(["status persistentvolumes"]);
  expect(cluster.events).toEqual([
    "PersistentVolume pv: VolumeFailedRecycle: No recycler plugin found for the volume!",
  ]);
});

describe("the watches", () => {
  type Change = (world: World) => void;
  const putting =
    (resource: object, ...objects: object[]): Change =>
    ({ put }) =>
      objects.forEach((one) => put(resource, one));
  const removing =
    (resource: object, namespace: string, name: string): Change =>
    ({ remove }) =>
      remove(resource, namespace, name);
  const backup = (phase: string) => ({ metadata: { namespace: "shop", name: "b" }, status: { phase } });
  const volume = (name: string, status: object, spec = {}, annotations = {}) => ({
    metadata: { name, annotations },
    spec,
    status,
  });
  const kept = (name: string, namespace: string) =>
    volume(
      name,
      { phase: "Released" },
      { claimRef: { namespace, name }, persistentVolumeReclaimPolicy: "Delete" },
      { [x.VOLUME_RELEASED_AT]: NOW },
    );

  /** Starts with the bound claim shop/data, which has a pod and a request, and the pending claim blog/new. */
  function keysAfter(change: Change, controller: "claims" | "volumes"): string[] {
    const one = world();
    one.bind({ replace: MOVE });
    one.put(CLAIMS, { metadata: { namespace: "blog", name: "new" }, spec: {} });
    one.put(PODS, podOf("Running"));
    one.put(api.PROJECTBACKUPS, backup("Running"));
    const keys = new Set<string>();
    one[controller].watch((key) => keys.add(key));
    keys.clear();
    change(one);
    return [...keys].toSorted();
  }

  it.each<[string, Change, string[]]>([
    ["the progress of a backup", putting(api.PROJECTBACKUPS, backup("Running")), []],
    ["the end of a backup", putting(api.PROJECTBACKUPS, backup("Failed")), ["shop/data"]],
    ["a deleted backup", removing(api.PROJECTBACKUPS, "shop", "b"), ["shop/data"]],
    ["a withdrawn move", ({ bind }) => bind(), ["shop/data", "shop/tri-move-r-c"]],
    ["an available volume", putting(VOLUMES, volume("a", { phase: "Available" })), ["blog/new"]],
    ["a pending volume", putting(VOLUMES, volume("a", { phase: "Pending" })), []],
    ["a reserved volume", putting(VOLUMES, volume("a", {}, { claimRef: CLAIM })), ["shop/data"]],
    [
      "a shared request",
      putting(VOLUMES, volume("a", { data: { operation: { volumes: ["a", "pv"] } } })),
      ["shop/data"],
    ],
    ["a class", putting(api.STORAGECLASSES, CLASS), ["blog/new"]],
    ["a namespace", putting(api.NAMESPACES, { metadata: { name: "blog" } }), ["blog/new"]],
    ["a new node", putting(NODES, { metadata: { name: "n2" } }), ["blog/new"]],
    ["a changed node", putting(NODES, NODE), []],
    ["a removed node", removing(NODES, "", "n1"), ["blog/new", "shop/data"]],
    ["a pod in the same phase", putting(PODS, podOf("Running")), []],
    ["a pod in a new phase", putting(PODS, podOf("Failed")), ["shop/data"]],
    [
      "a stopped pod",
      putting(PODS, podOf("Running", { deletionTimestamp: NOW, deletionGracePeriodSeconds: 0 })),
      ["shop/data"],
    ],
    ["a deleted pod", removing(PODS, "shop", "app"), ["shop/data"]],
  ])("enqueue the claims that %s concerns", (_, change, keys) => {
    expect(keysAfter(change, "claims")).toEqual(keys);
  });

  it.each<[string, Change, string[]]>([
    ["a new volume", putting(VOLUMES, volume("a", {})), ["/a"]],
    ["a rebound claim", putting(CLAIMS, { metadata: CLAIM, spec: { volumeName: "a" } }), ["/a", "/pv", "/pvc-c"]],
    ["a setting", putting(api.CONFIGMAPS, { metadata: x.SETTINGS_CONFIGMAP }), ["/pv"]],
    ["another ConfigMap", putting(api.CONFIGMAPS, { metadata: CLAIM }), []],
    ["a changed node", putting(NODES, NODE), []],
    ["a removed node", removing(NODES, "", "n1"), ["/pv"]],
  ])("enqueue the volumes that %s concerns", (_, change, keys) => {
    expect(keysAfter(change, "volumes")).toEqual(keys);
  });

  it("enqueue the kept volumes of a namespace when it gets another", () => {
    const { volumes, put, bind } = world();
    bind();
    for (const one of [kept("a", "shop"), kept("b", "blog")]) put(VOLUMES, one);
    const keys = new Set<string>();
    volumes.watch((key) => keys.add(key));
    keys.clear();
    put(VOLUMES, kept("c", "shop"));
    expect([...keys]).toEqual(["/c", "/a"]);
  });
});
