import { DEPLOYMENTS, type Deployment, REPLICASETS, type ReplicaSet } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { describe, expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { DeploymentController } from "./controller.ts";
import { templateHash } from "./template.ts";

const KEY = "default/web";

function deployment(image = "web:1"): Deployment {
  return {
    metadata: { name: "web", namespace: "default", uid: "d", generation: 1 },
    spec: {
      replicas: 3,
      selector: { matchLabels: { app: "web" } },
      template: { metadata: { labels: { app: "web" } }, spec: { containers: [{ name: "c", image }] } },
      progressDeadlineSeconds: 600,
    },
  };
}

function setup() {
  const cluster = new FakeCluster();
  cluster.put(DEPLOYMENTS, deployment());
  cluster.deliver();
  const controller = new DeploymentController(cluster.context);
  const sets = (): ReplicaSet[] => cluster.list("replicasets") as ReplicaSet[];
  const current = (): Deployment => cluster.list("deployments")[0] as Deployment;
  return { cluster, controller, sets, current };
}

describe("the Deployment controller", () => {
  it("creates a ReplicaSet, reports it, and writes nothing more", async () => {
    const { cluster, controller, sets, current } = setup();
    await controller.reconcile(KEY);
    expect(sets().map((set) => set.spec.replicas)).toEqual([3]);
    expect(cluster.events).toEqual([
      `Deployment web: ScalingReplicaSet: Scaled up replica set ${sets()[0]!.metadata.name} from 0 to 3`,
    ]);
    expect(current().metadata.annotations).toEqual({ "deployment.kubernetes.io/revision": "1" });
    for (let round = 0; round < 4; round++) {
      cluster.deliver();
      await controller.reconcile(KEY);
    }
    const before = cluster.requests.length;
    cluster.deliver();
    await controller.reconcile(KEY);
    expect(cluster.requests.length).toBe(before);
  });

  it("does nothing until the informers have received its writes", async () => {
    const { cluster, controller, sets } = setup();
    await controller.reconcile(KEY);
    const before = cluster.requests.length;
    expect(await controller.reconcile(KEY)).toEqual({ requeueAfterMs: 250 });
    expect([cluster.requests.length, sets().length]).toEqual([before, 1]);
  });

  it("finds its ReplicaSet if the response to the creation was lost", async () => {
    const { cluster, controller, sets, current } = setup();
    cluster.resultOf = (request) => (request === "create replicasets" ? "lost response" : "ok");
    await expect(controller.reconcile(KEY)).rejects.toMatchObject({ code: "Unknown" });
    cluster.resultOf = () => "ok";
    await controller.reconcile(KEY);
    cluster.deliver();
    await controller.reconcile(KEY);
    expect(sets()).toHaveLength(1);
    expect(current().status?.collisionCount).toBeUndefined();
  });

  it("uses another name if that of the new set is in use", async () => {
    const { cluster, controller, sets, current } = setup();
    const name = `web-${templateHash(deployment().spec.template, undefined)}`;
    const theirs = { metadata: { name, namespace: "default", labels: {} }, spec: { selector: {}, template: {} } };
    cluster.put(REPLICASETS, theirs as unknown as ReplicaSet);
    await controller.reconcile(KEY);
    expect(current().status?.collisionCount).toBe(1);
    cluster.deliver();
    await controller.reconcile(KEY);
    expect(sets().map((set) => set.metadata.name === name)).toEqual([true, false]);
  });

  it("reports why a ReplicaSet could not be created", async () => {
    const { cluster, controller } = setup();
    cluster.resultOf = (request) =>
      request === "create replicasets" ? new TriremeError("Invalid", "spec.template is wrong") : "ok";
    await expect(controller.reconcile(KEY)).rejects.toMatchObject({ code: "Invalid" });
    expect(cluster.events[0]).toMatch(
      /^Deployment web: ReplicaSetCreateError: Failed to create new replica set "web-.*wrong$/,
    );
  });

  it("passes a fencing error on without an event", async () => {
    const { cluster, controller } = setup();
    cluster.resultOf = () => new TriremeError("Fenced", "another server leads");
    await expect(controller.reconcile(KEY)).rejects.toMatchObject({ code: "Fenced" });
    expect(cluster.events).toEqual([]);
  });
});
