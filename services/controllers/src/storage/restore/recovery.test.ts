import * as api from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { LOCAL_PATH_PROVISIONER, VOLUME_HAS_DATA } from "@trireme/contracts";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { RecoveryController } from "./recovery.ts";

const FINISHED = [{ type: "Finished", status: "True" }];
const restore = { volumes: ["db"] };
const projects = [{ name: "idle" }, { name: "shop", restore }];
const earlier = { id: "not-found", message: "no backup" };

/** The lost node n1 has a volume without a backup. */
function setUp() {
  const cluster = new FakeCluster();
  const controller = new RecoveryController(cluster.context);
  const put = (resource: object, object: object) => cluster.put(resource as api.Resource, object as api.KubeObject);
  put(api.NODES, { metadata: { name: "n1" }, status: { conditions: [{ type: "Ready", status: "Unknown" }] } });
  const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER };
  put(api.PERSISTENTVOLUMES, {
    metadata: { name: "pv", labels: { [api.HOSTNAME_LABEL]: "n1" }, annotations },
    spec: { claimRef: { namespace: "shop", name: "db", uid: "db" }, local: { path: "/pv" }, nodeAffinity: {} },
    status: { phase: "Bound" },
  });
  const creationTimestamp = api.formatTime(cluster.clock.now());
  const request = (name: string, status?: object, node = "n1") =>
    put(api.NODERECOVERIES, { metadata: { name, creationTimestamp }, spec: { node }, status });
  const step = async () => {
    await controller.reconcile();
    return (cluster.list("noderecoveries") as api.NodeRecovery[]).map(({ status }) => status);
  };
  return { cluster, controller, put, request, step };
}

it("records its plan before it removes the node, and reports a volume without a backup", async () => {
  const { cluster, request, step } = setUp();
  request("r");
  const problems = [{ id: "not-found", name: "shop/db", fix: expect.stringContaining("join n1 again") }];
  expect(await step()).toMatchObject([{ phase: "Removing", projects: [{ name: "shop" }], problems }]);
  expect(cluster.requests).toEqual(["status noderecoveries"]);
  expect(await step()).toMatchObject([{ phase: "Restoring", problems }]);
  expect(cluster.list("nodes")).toEqual([]);
  expect(cluster.list("persistentvolumes")[0]!.metadata.annotations).toHaveProperty([VOLUME_HAS_DATA]);
  expect(await step()).toMatchObject([{ phase: "Failed", reason: "Incomplete", problems, conditions: FINISHED }]);
});

it("succeeds for a node without volumes", async () => {
  const { cluster, request, step } = setUp();
  cluster.remove(api.PERSISTENTVOLUMES, "", "pv");
  request("r");
  await step();
  await step();
  const [status] = await step();
  expect([status?.phase, status?.message, status?.problems]).toEqual(["Succeeded", "n1 is removed", undefined]);
});

it("refuses a second recovery of the same node, and that of an unknown node", async () => {
  const { request, step } = setUp();
  request("first");
  request("second");
  request("typo", undefined, "n9");
  expect(await step()).toMatchObject([
    { phase: "Removing" },
    { phase: "Failed", reason: "Refused", message: 'the recovery "first" is running', problems: [{ id: "conflict" }] },
    { phase: "Failed", reason: "Refused", problems: [{ id: "not-found" }] },
  ]);
});

it.each([
  [300_000, undefined, "Removing"],
  [300_001, undefined, "Failed"],
  [300_001, { phase: "Removing" }, "Restoring"],
])("after %i ms, a recovery with the status %j enters the phase %s", async (ms, status, phase) => {
  const { cluster, request, step } = setUp();
  request("r", status);
  cluster.clock.advance(ms);
  expect(await step()).toMatchObject([{ phase }]);
});

it.each([
  [undefined, "Restoring"],
  [new TriremeError("AlreadyExists", "exists"), "Restoring"],
  [new TriremeError("NotFound", "no namespace"), "Restoring"],
  [new TriremeError("Invalid", "malformed"), "Restoring"],
  [new TriremeError("Unknown", "no response"), "retried"],
])("requests each planned restore, and after the error %s is %s", async (error, outcome) => {
  const { cluster, request, step } = setUp();
  request("r", { phase: "Removing", projects });
  cluster.resultOf = (write) => (write === "create projectrestores" && error) || "ok";
  const [status] = await step().catch(() => [{ phase: "retried" }]);
  expect(status?.phase).toBe(outcome);
  expect(cluster.list("projectrestores")).toMatchObject(error ? [] : [{ metadata: { name: "r" }, spec: restore }]);
});

it.each([
  [{}, { phase: "Restoring", message: "volume shop/db: starting" }],
  [
    { phase: "Running", message: "copying" },
    { phase: "Restoring", message: "volume shop/db: copying" },
  ],
  [
    { phase: "Succeeded", conditions: FINISHED },
    { phase: "Failed", problems: [earlier] },
  ],
  [{ phase: "Failed", message: "full", conditions: FINISHED }, { problems: [earlier, { message: "full" }] }],
  [undefined, { problems: [earlier, { name: "shop/db", message: "the restore is missing" }] }],
])("follows a restore with the status %j, and writes only a change", async (status, expected) => {
  const { cluster, put, request, step } = setUp();
  request("r", { phase: "Restoring", projects, problems: [earlier] });
  if (status) put(api.PROJECTRESTORES, { metadata: { name: "r", namespace: "shop" }, spec: restore, status });
  await step();
  expect(await step()).toMatchObject([expected]);
  expect(cluster.requests).toEqual(["status noderecoveries"]);
});

it("deletes the oldest of 21 finished recoveries", async () => {
  const { cluster, request, step } = setUp();
  for (let i = 0; i < 21; i++) request(`r${i}`, { conditions: FINISHED });
  expect(await step()).toHaveLength(20);
  expect(cluster.list("noderecoveries")[0]!.metadata.name).toBe("r1");
});

it("is queued by a recovery and by its restores, but not by other restores", () => {
  const { cluster, controller, put, request } = setUp();
  const keys: string[] = [];
  controller.watch((key) => keys.push(key));
  request("r");
  for (const name of ["r", "other", "third"]) put(api.PROJECTRESTORES, { metadata: { name, namespace: "shop" } });
  cluster.deliver();
  expect(keys).toEqual(["all", "all"]);
});
