import * as api from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { LOCAL_PATH_PROVISIONER, SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { STALE_CACHE_REQUEUE_MS } from "../../shared/expectations.ts";
import { BackupController } from "./controller.ts";

const HOUR = 3600_000;
const STALE = { requeueAfterMs: STALE_CACHE_REQUEUE_MS };

/** The claim `db` on n1 is new, and has hourly backups. */
function setUp(peers = "on") {
  const cluster = new FakeCluster();
  const controller = new BackupController(cluster.context);
  const put = (resource: object, object: object) => cluster.put(resource as api.Resource, object as api.KubeObject);
  const creationTimestamp = api.formatTime(cluster.clock.now());
  const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER };
  const bind = (name: string): void => {
    const claimRef = { name, namespace: "shop", uid: name };
    put(api.PERSISTENTVOLUMECLAIMS, { metadata: claimRef, spec: { volumeName: name } });
    put(api.PERSISTENTVOLUMES, {
      metadata: { name, creationTimestamp, annotations, labels: { [api.HOSTNAME_LABEL]: "n1" } },
      spec: { claimRef, local: { path: "/pv" }, nodeAffinity: {} },
      status: { phase: "Bound" },
    });
  };
  bind("db");
  put(api.NODES, { metadata: { name: "n1" }, status: { conditions: [{ type: "Ready", status: "True" }] } });
  const data = { "backup.peers": peers, "backup.schedule": "0 * * * *" };
  put(api.CONFIGMAPS, { metadata: SETTINGS_CONFIGMAP, data });
  const request = (status?: object, metadata = {}) =>
    put(api.PROJECTBACKUPS, { metadata: { name: "b", namespace: "shop", ...metadata }, spec: {}, status });
  const step = (namespace = "shop") => {
    cluster.deliver();
    return controller.reconcile(namespace);
  };
  return { cluster, controller, put, bind, request, step };
}

it("creates one backup when the schedule is due, although its cache lags", async () => {
  const { cluster, controller, step } = setUp();
  cluster.clock.advance(20_000);
  expect(await step()).toEqual({ requeueAfterMs: 40_000 });
  cluster.clock.advance(HOUR - 20_000);
  expect(await step()).toBeUndefined();
  expect(await controller.reconcile("shop")).toEqual(STALE);
  expect(cluster.list("projectbackups")).toMatchObject([{ spec: { cause: "Schedule" } }]);
});

it("starts a backup with a volume that the cache lacks, and then waits for its own write", async () => {
  const { cluster, controller, bind, request, step } = setUp();
  request();
  cluster.deliver();
  bind("files");
  await controller.reconcile("shop");
  const status = { phase: "Running", volumes: [{ name: "db" }, { name: "files" }], nodes: [{ name: "n1" }] };
  expect(cluster.list("projectbackups")).toMatchObject([{ status }]);
  expect(await controller.reconcile("other")).toEqual(STALE);
  expect(await step()).toEqual({ requeueAfterMs: 1000 });
});

it.each([
  ["Prepared", 1],
  ["Finished", 2],
])("updates its caches before the end of a backup, but not before a pause: %s", async (phase, claims) => {
  const { cluster, controller, bind, request } = setUp();
  const startTime = api.formatTime(cluster.clock.now());
  request({ phase: "Running", startTime, pause: 1, nodes: [{ name: "n1", phase, pause: 1 }] });
  cluster.deliver();
  bind("files");
  await controller.reconcile("shop");
  expect([cluster.requests, cluster.context.caches.claims.list().length]).toEqual([["status projectbackups"], claims]);
});

it("counts the running backups of other namespaces against the limit of a node", async () => {
  const { cluster, request, step } = setUp();
  for (const namespace of ["a", "b", "c", "d"]) request({ phase: "Running", nodes: [{ name: "n1" }] }, { namespace });
  request();
  expect([await step(), cluster.requests]).toEqual([{ requeueAfterMs: 1000 }, []]);
});

it.each(["Conflict", "NotFound"] as const)("ignores the error %s of an update and of a deletion", async (code) => {
  const { cluster, request, step } = setUp();
  cluster.resultOf = () => new TriremeError(code, "changed");
  for (const status of [undefined, { phase: "Failed" }]) {
    request(status);
    await step();
  }
  expect(cluster.requests).toEqual(["status projectbackups", "delete projectbackups"]);
});

it("deletes an expired backup, unless that is terminating", async () => {
  const { cluster, request, step } = setUp();
  request({ phase: "Failed" });
  request({ phase: "Failed" }, { name: "terminating", deletionTimestamp: api.formatTime(0) });
  await step();
  expect(cluster.list("projectbackups").map(({ metadata }) => metadata.name)).toEqual(["terminating"]);
});

it("schedules nothing without backups, without claims, during a restore or in a terminating namespace", async () => {
  expect(await setUp("off").step()).toBeUndefined();
  const { cluster, put, step } = setUp();
  cluster.clock.advance(HOUR);
  expect(await step("empty")).toBeUndefined();
  put(api.PROJECTRESTORES, { metadata: { name: "r", namespace: "shop" }, status: { phase: "Running" } });
  expect(await step()).toEqual({ requeueAfterMs: 60_000 });
  put(api.NAMESPACES, { metadata: { name: "shop", deletionTimestamp: api.formatTime(0) } });
  expect([await step(), cluster.requests]).toEqual([undefined, []]);
});

it("queues a namespace for its backups, its claims and the settings, but for no other ConfigMap", () => {
  const { cluster, controller, put, request } = setUp();
  const keys: string[] = [];
  controller.watch((key) => keys.push(key));
  request(undefined, { namespace: "blog" });
  for (const name of ["a", "b"]) put(api.CONFIGMAPS, { metadata: { name, namespace: "shop" } });
  cluster.deliver();
  expect(keys).toEqual(["shop", "shop", "blog"]);
});
