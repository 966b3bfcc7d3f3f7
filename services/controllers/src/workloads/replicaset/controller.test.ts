import {
  PODS,
  type Pod,
  REPLICASETS,
  REPLICATIONCONTROLLERS,
  type ReplicaSet,
  type ReplicationController,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { FakeCluster, type WriteResult } from "../../../testing/fake-api.ts";
import { ReplicaSetController, ReplicationManager } from "./controller.ts";

const KEY = "default/web";

function replicaSet(replicas: number): ReplicaSet {
  return {
    metadata: { name: "web", namespace: "default", uid: "rs", generation: 1 },
    spec: {
      replicas,
      selector: { matchLabels: { app: "web" } },
      template: { metadata: { labels: { app: "web" } }, spec: { containers: [{ name: "c" }] } },
    },
  };
}

function setup(replicas: number) {
  const cluster = new FakeCluster();
  cluster.put(REPLICASETS, replicaSet(replicas));
  cluster.deliver();
  const controller = new ReplicaSetController(cluster.context);
  const scale = (to: number): void => {
    const [current] = cluster.list("replicasets") as ReplicaSet[];
    cluster.put(REPLICASETS, { ...current!, spec: { ...current!.spec, replicas: to } } as ReplicaSet);
  };
  return { cluster, controller, scale, pods: () => cluster.list("pods") as Pod[] };
}

it("maintains the pods of a ReplicationController", async () => {
  const cluster = new FakeCluster();
  const { metadata, spec } = replicaSet(2);
  const object = { metadata, spec: { ...spec, selector: { app: "web" } } } as ReplicationController;
  const controller = new ReplicationManager(cluster.context);
  const enqueued: string[] = [];
  controller.watch((key) => void enqueued.push(key));
  cluster.put(REPLICATIONCONTROLLERS, object);
  const orphan = { name: "orphan", namespace: "default", labels: { app: "web" } };
  cluster.put(PODS, { metadata: orphan, spec: { containers: [] } } as Pod);
  cluster.deliver();
  expect(enqueued).toEqual([KEY, KEY]);
  await controller.reconcile(KEY);
  const owners = (cluster.list("pods") as Pod[]).map(({ metadata: of }) => of.ownerReferences?.[0]);
  expect(owners).toMatchObject([
    { apiVersion: "v1", kind: "ReplicationController", name: "web", controller: true },
    { apiVersion: "v1", kind: "ReplicationController", name: "web", controller: true },
  ]);
  const [written] = cluster.list("replicationcontrollers") as ReplicationController[];
  expect(written).toMatchObject({ spec: { selector: { app: "web" } }, status: { replicas: 1 } });
});

describe("the ReplicaSet controller", () => {
  it("creates missing pods once with a stale cache", async () => {
    const { cluster, controller, pods } = setup(20);
    await controller.reconcile(KEY);
    expect(pods()).toHaveLength(20);
    expect(await controller.reconcile(KEY)).toEqual({ requeueAfterMs: 250 });
    cluster.deliver(5);
    await controller.reconcile(KEY);
    expect(pods()).toHaveLength(20);
    cluster.deliver();
    await controller.reconcile(KEY);
    expect(pods()).toHaveLength(20);
    expect((cluster.list("replicasets")[0] as ReplicaSet).status?.replicas).toBe(20);
    expect(cluster.events).toContain(`ReplicaSet web: SuccessfulCreate: Created pod: ${pods()[0]!.metadata.name}`);
  });

  it("deletes surplus pods once with a stale cache", async () => {
    const { cluster, controller, scale, pods } = setup(10);
    await controller.reconcile(KEY);
    scale(4);
    cluster.deliver();
    await controller.reconcile(KEY);
    expect(pods()).toHaveLength(4);
    cluster.deliver(2);
    await controller.reconcile(KEY);
    expect(pods()).toHaveLength(4);
  });

  it("does not repeat a creation whose response was lost", async () => {
    const { cluster, controller, pods } = setup(3);
    cluster.resultOf = (request) => (request === "create pods" ? "lost response" : "ok");
    await controller.reconcile(KEY);
    expect(pods()).toHaveLength(3);
    cluster.deliver();
    await controller.reconcile(KEY);
    expect(pods()).toHaveLength(3);
  });

  it("stops a burst early if all creations fail, and reports why", async () => {
    const { cluster, controller } = setup(100);
    cluster.resultOf = (request) =>
      request === "create pods" ? new TriremeError("Forbidden", "exceeded quota") : "ok";
    await expect(controller.reconcile(KEY)).rejects.toMatchObject({ code: "Forbidden" });
    expect(cluster.requests.filter((request) => request === "create pods")).toHaveLength(4);
    expect(cluster.events).toEqual(["ReplicaSet web: FailedCreate: Error creating: exceeded quota"]);
    const { status } = cluster.list("replicasets")[0] as ReplicaSet;
    expect(status!.conditions).toMatchObject([{ type: "ReplicaFailure", status: "True", reason: "FailedCreate" }]);
  });

  it("does not adopt if the API shows that it is terminating, whatever the cache holds", async () => {
    const { cluster, controller, pods } = setup(1);
    cluster.put(PODS, {
      metadata: { name: "orphan", namespace: "default", labels: { app: "web" } },
      spec: { containers: [] },
    } as Pod);
    cluster.deliver();
    cluster.remove(REPLICASETS, "default", "web");
    await controller.reconcile(KEY).catch(() => undefined);
    expect(pods()[0]!.metadata.ownerReferences).toBeUndefined();
  });

  /**
   * Goal: no order of reconciliations, deliveries, lost responses and failures leads to too many or too few pods.
   * Method: random steps against the fake API; after each the running pods are counted; without faults the number must
   * converge.
   */
  it("never has more pods than replicas, and converges", async () => {
    const results: WriteResult[] = ["ok", "ok", "ok", "lost response", new TriremeError("Timeout", "too slow")];
    const step = fc.oneof(
      fc.constant({ what: "reconcile" as const }),
      fc.record({ what: fc.constant("deliver" as const), count: fc.integer({ min: 1, max: 6 }) }),
      fc.record({ what: fc.constant("kill" as const), pick: fc.nat(20) }),
    );
    await fc.assert(
      fc.property(
        fc.integer({ min: 0, max: 12 }),
        fc.array(step, { maxLength: 25, size: "max" }),
        fc.array(fc.constantFrom(...results), { minLength: 1, maxLength: 30, size: "max" }),
        async (replicas, steps, drawn) => {
          const { cluster, controller, pods } = setup(replicas);
          let next = 0;
          cluster.resultOf = () => drawn[next++ % drawn.length]!;
          const reconcile = (): Promise<unknown> => controller.reconcile(KEY).catch(() => undefined);
          for (const one of steps) {
            if (one.what === "reconcile") await reconcile();
            else if (one.what === "deliver") cluster.deliver(one.count);
            else {
              const live = pods();
              const victim = live[one.pick % Math.max(1, live.length)];
              if (victim !== undefined) cluster.remove(PODS, "default", victim.metadata.name);
            }
            expect(pods().length).toBeLessThanOrEqual(replicas);
          }
          cluster.resultOf = () => "ok";
          for (let round = 0; round < 6; round++) {
            cluster.deliver();
            await reconcile();
          }
          expect(pods()).toHaveLength(replicas);
        },
      ),
      { numRuns: 100 },
    );
  });
});
