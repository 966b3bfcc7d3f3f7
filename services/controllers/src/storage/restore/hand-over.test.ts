import {
  HAND_OVER,
  HOSTNAME_LABEL,
  type KubeObject,
  NODES,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolumeClaim,
  REPLICATED_CLAIM,
  type Resource,
  formatTime,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type HandOverPhase, LOCAL_PATH_PROVISIONER, MAX_LOSS, PRIMARY_LABELS, handOverOf } from "@trireme/contracts";
import { BIND_COMPLETED } from "@trireme/scheduling";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { DEADLINE_MS } from "./hand-over-pods.ts";
import { HandOverController } from "./hand-over.ts";

/** Returns a cluster in which n1 is leaving, and has a pod with the volumes `a` and `b`. */
function setUp(limited = ["a", "b"]) {
  const cluster = new FakeCluster();
  const controller = new HandOverController(cluster.context);
  const put = (resource: unknown, object: object) => cluster.put(resource as Resource, object as KubeObject);
  const setNode = (name: string, status: string, phase?: HandOverPhase) =>
    put(NODES, {
      metadata: { name, annotations: phase ? { [HAND_OVER]: phase } : {} },
      spec: { taints: phase ? [{ key: "node.kubernetes.io/unschedulable", effect: "NoSchedule" }] : [] },
      status: { conditions: [{ type: "Ready", status }], allocatable: { pods: "10" } },
    });
  const setVolume = (name: string, operation?: object) =>
    put(PERSISTENTVOLUMES, {
      metadata: {
        name,
        labels: { [HOSTNAME_LABEL]: "n1" },
        annotations: {
          "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER,
          ...(limited.includes(name) && { [MAX_LOSS]: "2m" }),
        },
      },
      spec: { claimRef: { namespace: "shop", name, uid: name }, local: {}, nodeAffinity: {} },
      status: { phase: "Bound", data: { operation } },
    });
  const resetClaim = (name: string, replace?: object) =>
    put(PERSISTENTVOLUMECLAIMS, {
      metadata: { name, namespace: "shop", uid: name, annotations: { [BIND_COMPLETED]: "yes" } },
      spec: { volumeName: name, replace },
      status: { phase: "Bound" },
    });
  setNode("n1", "True", "Requested");
  setNode("n2", "True");
  const volumes = ["a", "b"].map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
  for (const { name } of volumes) setVolume(name);
  for (const { name } of volumes) resetClaim(name);
  put(PODS, { metadata: { name: "web", namespace: "shop" }, spec: { nodeName: "n1", containers: [], volumes } });
  /** Returns the phase of n1 and the request, after enough reconciliations. */
  const run = async () => {
    for (let step = 0; step < 3; step++) {
      cluster.deliver();
      await controller.reconcile("n1");
    }
    const node = cluster.list("nodes").find(({ metadata }) => metadata.name === "n1") as Node;
    const claims = cluster.list("persistentvolumeclaims") as PersistentVolumeClaim[];
    const request = claims.map(({ spec }) => spec.replace).find((one) => one?.id);
    return { phase: handOverOf(node), request };
  };
  return { cluster, put, resetClaim, run, setNode, setVolume };
}

const FINISHED = { phase: "Finished", request: undefined };

it("moves the volumes of a pod together", async () => {
  const request = { source: "move", isHandOver: true, node: "n2", others: ["b"] };
  expect(await setUp().run()).toMatchObject({ phase: "Moving", request });
});

it("moves no volume until a primary has stopped", async () => {
  const { cluster, put, run } = setUp();
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "db", controller: true }];
  const member = { annotations: { [REPLICATED_CLAIM]: "data" }, labels: PRIMARY_LABELS, ownerReferences };
  const metadata = { name: "db-0", namespace: "shop", deletionTimestamp: formatTime(0), ...member };
  put(PODS, { metadata, spec: { nodeName: "n1", containers: [] } });
  expect(await run()).toEqual({ phase: "Moving", request: undefined });
  cluster.remove(PODS as Resource, "shop", "db-0");
  expect((await run()).request).toMatchObject({ node: "n2" });
});

it("moves no volume whose pod has another one without max_loss", async () => {
  expect(await setUp(["a"]).run()).toEqual(FINISHED);
});

it("finishes at once if the only other node is leaving too", async () => {
  const { cluster, run, setNode } = setUp();
  setNode("n2", "True", "Finished");
  expect(await run()).toEqual(FINISHED);
  expect(cluster.events).toEqual([expect.stringContaining("no ready node can run the pods of shop/a, shop/b")]);
});

it("finishes after three moves that have failed", async () => {
  const { resetClaim, run } = setUp();
  const phases = [];
  for (let round = 0; round < 4; round++) {
    phases.push((await run()).phase);
    resetClaim("a");
  }
  expect(phases).toEqual(["Moving", "Moving", "Moving", "Finished"]);
});

it.each([
  ["n1", "False", "Moving"],
  ["n1", "True", undefined],
  ["n2", "True", "Requested"],
] as const)("withdraws a move that has stopped no pod if %s has Ready=%s and is %s", async (name, status, own) => {
  for (const phase of ["Preparing", "Stopping"]) {
    const { run, setNode, setVolume } = setUp();
    const { request } = await run();
    setVolume("a", { ...request, phase });
    setNode(name, status, own);
    expect((await run()).request).toEqual(phase === "Stopping" ? request : undefined);
  }
});

/** Adds the volume `c`, whose claim has a request that a tenant has written. */
function withForgedRequest(request: object, limited = ["a", "b", "c"]) {
  const world = setUp(limited);
  world.setVolume("c");
  world.resetClaim("c", { id: "forged", source: "move", isHandOver: true, node: "n2", ...request });
  return world;
}

it("moves the other volumes beside a move that it has not requested", async () => {
  expect((await withForgedRequest({}).run()).request).toMatchObject({ others: ["b"] });
});

it("moves the other volumes if an obsolete move cannot be withdrawn", async () => {
  const { cluster, run } = withForgedRequest({ node: "gone" });
  // Each reconciliation begins with the withdrawal, and has one further write.
  cluster.resultOf = () => (cluster.requests.length % 2 === 1 ? new TriremeError("Conflict", "modified") : "ok");
  expect((await run()).request).toMatchObject({ others: ["b"] });
});

it("does not wait for the move of a claim that only names a volume", async () => {
  const { put, run } = setUp([]);
  const spec = { volumeName: "a", replace: { id: "forged", source: "move", isHandOver: true, node: "n2" } };
  put(PERSISTENTVOLUMECLAIMS, { metadata: { name: "second", namespace: "shop", uid: "second" }, spec });
  expect((await run()).phase).toBe("Finished");
});

it.each([{ upTo: "Preparing" }, { source: "upload" }])("stops waiting for a request with %j", async (request) => {
  const { cluster, run } = withForgedRequest(request, ["c"]);
  expect((await run()).phase).toBe("Moving");
  cluster.clock.advance(DEADLINE_MS.all);
  expect((await run()).phase).toBe("Finished");
});
