import {
  ENDPOINTS,
  GENERATION,
  HOSTNAME_LABEL,
  type KubeObject,
  NODES,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  REPLICATED_CLAIM,
  type Resource,
  SCOPE_LABEL,
  SEED,
  STATEFULSETS,
} from "@trireme/api";
import { LOCAL_PATH_PROVISIONER, MEMBER_STATUS, generationOf } from "@trireme/contracts";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { STALE_CACHE_REQUEUE_MS } from "../../shared/expectations.ts";
import { PROVISIONED_BY } from "../persistentvolume/claim-decision.ts";
import { GenerationController } from "./controller.ts";

it("does not delete a lock that another member has taken, and follows that member first", async () => {
  const cluster = new FakeCluster();
  const controller = new GenerationController(cluster.context);
  const members = ["n0", "n1"].map((node) => ({ node, token: `of-${node}` }));
  const status = { data: { copies: { standbys: { id: "g", workload: "db", members, phase: "Ending" } } } };
  const metadata = { name: "pv", labels: { [HOSTNAME_LABEL]: "n0" } };
  const spec = { claimRef: { namespace: "ns" }, local: { path: "/root/pv" } };
  const lead = (leader: string) =>
    cluster.put(ENDPOINTS, { metadata: { name: "db-g", namespace: "ns", annotations: { leader } } });
  cluster.put(PERSISTENTVOLUMES, { metadata, spec, status } as PersistentVolume);
  cluster.put(NODES, { metadata: { name: "n0" } });
  lead("db-0");
  cluster.deliver();
  lead("db-1");
  await expect(controller.reconcile("pv")).rejects.toMatchObject({ code: "Conflict" });
  for (let step = 0; step < 3; step++) {
    cluster.deliver();
    await controller.reconcile("pv");
  }
  expect(cluster.list("endpoints")).toEqual([]);
  expect(cluster.list("persistentvolumes")[0]).toHaveProperty("status.data.ended", [
    { epoch: 0, home: "n1", outcome: "Continued", generation: "g" },
  ]);
});

it("reconciles the volumes when a node becomes ready, and not for its other changes", () => {
  const cluster = new FakeCluster();
  const report = (status: string): void => {
    cluster.put(NODES, { metadata: { name: "n0" }, status: { conditions: [{ type: "Ready", status }] } } as Node);
    cluster.deliver();
  };
  cluster.put(PERSISTENTVOLUMES, { metadata: { name: "pv" } });
  report("Unknown");
  const keys: string[] = [];
  new GenerationController(cluster.context).watch((key) => keys.push(key));
  keys.length = 0;
  for (const status of ["True", "True"]) report(status);
  expect(keys).toEqual(["pv"]);
});

const CLAIM = { namespace: "ns", name: "data", uid: "c" };
const REPLICATED = { [REPLICATED_CLAIM]: "data" };

/** A StatefulSet of three members, whose volume on n0 has no generation yet. */
function database(claim = { metadata: CLAIM, spec: { volumeName: "pv" } }) {
  const cluster = new FakeCluster();
  const controller = new GenerationController(cluster.context);
  const put = (resource: object, object: object): void => {
    cluster.put(resource as Resource, object as KubeObject);
    cluster.deliver();
  };
  const putSet = (annotations: object) =>
    put(STATEFULSETS, {
      metadata: { namespace: "ns", name: "db" },
      spec: { replicas: 3, template: { metadata: { annotations } } },
    });
  const putMember = (annotations = {}, nodeName = "n0", more = {}) => {
    const ownerReferences = [{ kind: "StatefulSet", name: "db", controller: true }];
    const metadata = {
      namespace: "ns",
      name: "db-0",
      uid: "p",
      ownerReferences,
      annotations: { ...REPLICATED, ...annotations },
      ...more,
    };
    put(PODS, {
      metadata,
      spec: { nodeName, containers: [], volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }] },
    });
  };
  put(NODES, { metadata: { name: "n0" }, status: { conditions: [{ type: "Ready", status: "True" }] } });
  put(PERSISTENTVOLUMECLAIMS, claim);
  put(PERSISTENTVOLUMES, {
    metadata: {
      name: "pv",
      labels: { [HOSTNAME_LABEL]: "n0" },
      annotations: { [PROVISIONED_BY]: LOCAL_PATH_PROVISIONER },
    },
    spec: { claimRef: CLAIM, local: { path: "/l/pv" } },
  });
  putSet(REPLICATED);
  const generation = () => generationOf(cluster.list("persistentvolumes")[0] as PersistentVolume);
  return { cluster, controller, put, putSet, putMember, generation };
}

it("starts a generation, creates its state and admits the seed, each once the cache has the last write", async () => {
  const { cluster, controller, putMember, generation } = database();
  putMember();
  for (const writes of [["status persistentvolumes"], Array(4).fill("create endpoints"), ["patch pods"]]) {
    await controller.reconcile("pv");
    expect(await controller.reconcile("pv")).toEqual({ requeueAfterMs: STALE_CACHE_REQUEUE_MS });
    expect(cluster.requests.splice(0)).toEqual(writes);
    cluster.deliver();
  }
  const { id } = generation()!;
  expect(id).toMatch(/^[a-z0-9]{8}$/);
  expect(cluster.list("pods")).toMatchObject([
    { metadata: { annotations: { [GENERATION]: id, [SEED]: "true" }, labels: { [SCOPE_LABEL]: `db-${id}` } } },
  ]);
  expect(cluster.events).toEqual([
    "PersistentVolumeClaim data: GenerationStarted: the members start from the data on node n0",
  ]);
});

it.each([
  ["another uid", { metadata: { ...CLAIM, uid: "other" }, spec: { volumeName: "pv" } }],
  ["another volume", { metadata: CLAIM, spec: { volumeName: "other" } }],
])("starts no generation for a claim with %s", async (_, claim) => {
  const { cluster, controller } = database(claim);
  for (const name of ["pv", "missing"]) await controller.reconcile(name);
  expect(cluster.requests).toEqual([]);
});

it.each([
  ["/l/pv", "Bound", undefined],
  ["/l/pv", "Released", "Starting"],
  ["/l/other", "Bound", "Starting"],
])("beside a volume of the folder %s that is %s, the generation is %s", async (path, phase, expected) => {
  const { controller, put, generation } = database();
  put(PERSISTENTVOLUMES, { metadata: { name: "borrower" }, spec: { hostPath: { path } }, status: { phase } });
  await controller.reconcile("pv");
  expect(generation()?.phase).toBe(expected);
});

it.each([
  ["n0", {}],
  ["lost", { gracePeriodSeconds: 0 }],
])("deletes a member of an ended generation on the node %s with %j", async (node, grace) => {
  const { cluster, controller, putMember } = database();
  putMember({ [GENERATION]: "ended" }, node);
  await controller.reconcile("pv");
  expect([cluster.list("pods"), cluster.deleteOptions]).toEqual([[], [{ preconditions: { uid: "p" }, ...grace }]]);
});

it("reconciles a volume for its claim, workload, members and lock, but not for a heartbeat or a renewal", () => {
  const { controller, put, putSet, putMember } = database();
  const keys: string[] = [];
  controller.watch((key) => keys.push(key));
  const labels = { [SCOPE_LABEL]: "db-g" };
  const putLock = (annotations: object, more: object = { labels }) =>
    put(ENDPOINTS, {
      metadata: { namespace: "ns", name: "db-g", ownerReferences: [{ name: "pv" }], annotations, ...more },
    });
  const steps: [string, () => void, string[]][] = [
    ["claim", () => put(PERSISTENTVOLUMECLAIMS, { metadata: CLAIM, spec: { volumeName: "pv" } }), ["pv"]],
    ["standbys removed", () => putSet({}), ["pv"]],
    ["plain workload", () => putSet({}), []],
    ["new member", () => putMember({}, "n0", { labels }), ["pv"]],
    ["heartbeat", () => putMember({ [MEMBER_STATUS]: "1" }, "n0", { labels }), []],
    ["changed member", () => putMember({ [SEED]: "true" }, "n0", { labels }), ["pv"]],
    ["new lock", () => putLock({ leader: "db-0" }), ["pv"]],
    ["renewal", () => putLock({ leader: "db-0", renewTime: "1" }), []],
    ["new leader", () => putLock({ leader: "db-1" }), ["pv"]],
    ["no scope", () => putLock({ leader: "db-2" }, {}), []],
  ];
  for (const [name, change, expected] of steps) {
    keys.length = 0;
    change();
    expect(keys, name).toEqual(expected);
  }
});
