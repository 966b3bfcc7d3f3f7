import * as api from "@trireme/api";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { RestoreController } from "./controller.ts";

const FINISHED = { conditions: [{ type: "Finished", status: "True" }] };

/** The claim `db` has a snapshot, and may have the request `replace`. */
function setUp(replace?: object) {
  const cluster = new FakeCluster();
  const controller = new RestoreController(cluster.context);
  const put = (resource: object, object: object) => cluster.put(resource as api.Resource, object as api.KubeObject);
  const claimRef = { name: "db", namespace: "shop", uid: "db" };
  const touch = (): void => {
    const status = { data: { snapshots: [{ id: "s", at: 1000 }] } };
    put(api.PERSISTENTVOLUMECLAIMS, { metadata: claimRef, spec: { volumeName: "pv", replace }, status });
    const metadata = { name: "pv", labels: { [api.HOSTNAME_LABEL]: "n1" } };
    put(api.PERSISTENTVOLUMES, { metadata, spec: { claimRef, nodeAffinity: {} } });
    put(api.PROJECTS, { metadata: { name: "shop", namespace: "shop" }, spec: {} });
    put(api.NODES, { metadata: { name: "n1" }, status: { conditions: [{ type: "Ready", status: "True" }] } });
    cluster.deliver();
  };
  touch();
  const creationTimestamp = api.formatTime(cluster.clock.now());
  const request = (name: string, status?: object, spec = {}) =>
    put(api.PROJECTRESTORES, { metadata: { name, namespace: "shop", uid: name, creationTimestamp }, spec, status });
  const state = () => ({
    status: (cluster.list("projectrestores")[0] as api.ProjectRestore | undefined)?.status,
    replace: (cluster.list("persistentvolumeclaims")[0] as api.PersistentVolumeClaim | undefined)?.spec.replace,
  });
  return { cluster, controller, put, touch, request, state, step: () => controller.reconcile("shop") };
}

it("records a step before it passes the step to a claim", async () => {
  const { cluster, request, state, step } = setUp();
  request("r");
  expect(await step()).toEqual({ requeueAfterMs: 2000 });
  expect(cluster.requests).toEqual(["status projectrestores"]);
  await step();
  await step();
  expect(cluster.requests).toEqual(["status projectrestores", "patch persistentvolumeclaims"]);
  expect(state()).toMatchObject({
    status: { phase: "Running", step: "Preparing", volumes: [{ name: "db", part: "db", undoable: true }] },
    replace: { id: "r", source: "snapshot", upTo: "Preparing" },
  });
});

it("passes no step to a claim once the restore has failed", async () => {
  const { cluster, request, state, step } = setUp();
  request("r");
  await step();
  cluster.clock.advance(300_001);
  await step();
  expect([state().status?.reason, state().replace]).toEqual(["Expired", undefined]);
});

it.each([
  ["a move", { source: "move" }, undefined, "Busy"],
  ["a committed restore", { source: "snapshot", upTo: "Switching" }, undefined, "Busy"],
  ["a failover", { source: "snapshot", isFailover: true }, undefined, "Busy"],
  ["an early restore", { source: "snapshot", isFailover: true, upTo: "Preparing" }, undefined, "other"],
  ["an ended restore", { source: "snapshot", upTo: "Confirming" }, undefined, "r"],
  ["a complete upload", { source: "upload", isUploaded: true }, undefined, "Busy"],
  ["a running upload", { source: "upload" }, {}, "Busy"],
  ["an upload without its pod", { source: "upload" }, { uid: "unrelated" }, "r"],
  ["an upload whose pod terminates", { source: "upload" }, { deletionTimestamp: api.formatTime(0) }, "r"],
])("replaces the request of another only if that is abandoned: %s", async (_, other, pod, outcome) => {
  const { cluster, put, request, state, step } = setUp({ id: "other", ...other });
  if (pod)
    put(api.PODS, { metadata: { name: "p", namespace: "shop", uid: "other", ...pod }, spec: { containers: [] } });
  cluster.deliver();
  request("r");
  await step();
  await step();
  expect(state().status?.reason ?? state().replace?.id).toBe(outcome);
});

it.each([
  [{ volumes: ["typo"] }, undefined, "NoVolume", 'the project has no volume "typo"'],
  [{}, ["gone", "Preparing"], "NoVolume", "the volume gone was deleted"],
  [{}, ["db", "Stopping"], "Cancelled", "the request for volume db was withdrawn"],
  [{}, ["db", "Switching"], "SwitchFailed", "the switch of db failed: the outcome is unknown"],
])("fails with the spec %j and the part and step %j as %s", async (spec, running, reason, message) => {
  const { request, state, step } = setUp();
  const volumes = running && [{ name: running[0], part: running[0], undoable: true }];
  request("r", running && { phase: "Running", step: running[1], volumes }, spec);
  await step();
  expect(state().status).toMatchObject({ phase: "Failed", reason, message, ...FINISHED });
  expect(state().status?.volumes?.[0]?.undoable).toBe(running && false);
});

it("refuses a claim whose volume is bound to another", async () => {
  const { cluster, put, request, state, step } = setUp();
  put(api.PERSISTENTVOLUMES, { metadata: { name: "pv" }, spec: { claimRef: { uid: "victim" } } });
  cluster.deliver();
  request("r");
  await step();
  expect(state().status?.message).toBe("volume db has no data, because it is on no node");
});

it("deletes the oldest of 21 finished restores, and does not requeue", async () => {
  const { cluster, request, step } = setUp();
  for (let i = 0; i < 21; i++) request(`r${i}`, FINISHED);
  expect(await step()).toBeUndefined();
  expect(cluster.requests).toEqual(["delete projectrestores"]);
  expect(cluster.list("projectrestores")[0]!.metadata.name).toBe("r1");
});

it.each([
  ["its claims, volumes and project while a restore runs", {}, undefined, 4],
  ["only its restores once they have finished", FINISHED, undefined, 1],
  ["a claim that is still a part of a restore", FINISHED, { upTo: "Preparing" }, 2],
])("queues a namespace for %s", (_, status, replace, count) => {
  const { controller, request, touch } = setUp(replace);
  const keys: string[] = [];
  controller.watch((key) => keys.push(key));
  keys.length = 0;
  request("r", status);
  touch();
  expect(keys).toEqual(Array.from({ length: count }, () => "shop"));
});
