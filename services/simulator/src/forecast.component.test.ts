import { type KubeObject, NODES, PODS, type PersistentVolume, resourceForKind } from "@trireme/api";
import { createPrng, sleepOn } from "@trireme/base";
import { FORECAST_RESOURCES, type Forecast, type WhatIf } from "@trireme/controller";
import {
  DEPENDS_ON,
  FENCED_PODS,
  LOCAL_PATH_ROOT,
  MAX_LOSS,
  NAME_LABEL,
  formatDependencies,
  withCopies,
} from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { describe, expect, it } from "vitest";
import { SimulatedCluster } from "./cluster.ts";
import { forecast } from "./forecast.ts";
import { RELIABLE_NETWORK } from "./network.ts";
import { VirtualTime } from "./virtual-time.ts";

const DRAIN: WhatIf = { type: "drain", nodes: ["a"], options: {} };

function object(apiVersion: string, kind: string, name: string, spec: object): KubeObject {
  return { apiVersion, kind, metadata: { name, namespace: "default" }, spec } as KubeObject;
}

function workload(
  kind: string,
  name: string,
  replicas: number,
  { cpu = "100m", image = "app:1", spec = {}, annotations = {} } = {},
) {
  const containers = [{ name, image, resources: { requests: { cpu } } }];
  const template = { metadata: { labels: { name, [NAME_LABEL]: name }, annotations }, spec: { containers } };
  return object("apps/v1", kind, name, { replicas, selector: { matchLabels: { name } }, template, ...spec });
}

function budget(name: string, maxUnavailable: number): KubeObject {
  return object("policy/v1", "PodDisruptionBudget", name, { selector: { matchLabels: { name } }, maxUnavailable });
}

/** Starts a cluster with the nodes a, b and c, whose pods need 7 s to start. */
async function startCluster(...manifests: KubeObject[]) {
  const time = new VirtualTime(Date.parse("2026-01-01T00:00:00Z"));
  const model = () => ({ startMs: 7000, runMs: Infinity, stopMs: 3000 });
  const options = { time, model, objects: [], relayed: [], network: RELIABLE_NETWORK, log: silentLogger };
  const cluster = await time.run(SimulatedCluster.create({ ...options, prng: createPrng(1) }));
  cluster.start("scheduler");
  cluster.start("controllers");
  const status = {
    allocatable: { cpu: "1", memory: "1Gi", pods: "110" },
    nodeInfo: { kubeletVersion: "v1" },
    conditions: [{ type: "Ready", status: "True" }],
  };
  for (const name of ["a", "b", "c"]) {
    const metadata = { name, labels: { "kubernetes.io/hostname": name }, annotations: { [LOCAL_PATH_ROOT]: "/v" } };
    await time.run(cluster.client.resource(NODES).create({ metadata, status } as KubeObject));
  }
  for (const manifest of manifests) {
    await time.run(
      cluster.client.resource(resourceForKind(manifest.apiVersion!, manifest.kind!)!, "default").create(manifest),
    );
    await time.run(sleepOn(time, 30_000));
  }
  const objects = FORECAST_RESOURCES.flatMap((resource) => cluster.api.objects(resource));
  const predict = (whatIf: WhatIf): Promise<Forecast> => forecast({ whatIf, objects, nowMs: time.now() });
  return { cluster, time, predict };
}

describe("forecast", { timeout: 120_000 }, () => {
  it("predicts the placements of a drain, and how long a budget delays it", async () => {
    // The replacement of a pod with dependencies is gated at first.
    const annotations = { [DEPENDS_ON]: formatDependencies([{ service: "web", condition: "started" }]) };
    const manifests = [
      workload("Deployment", "web", 6),
      workload("StatefulSet", "db", 3, { annotations }),
      budget("web", 1),
    ];
    const { cluster, time, predict } = await startCluster(...manifests);
    const { moves, blocked, unavailable, failures } = await predict(DRAIN);
    const actual: object[] = [];
    await time.run(
      cluster.drain(["a"], {}, (event) => {
        if (event.type === "replaced")
          actual.push({ pod: event.pod.metadata.name, to: event.replacement.spec.nodeName });
      }),
    );
    expect(actual).toHaveLength(3);
    expect(new Set(moves.map(({ pod, to }) => ({ pod, to })))).toEqual(new Set(actual));
    expect(cluster.api.objects(PODS).filter(({ spec }) => spec.nodeName === "a")).toEqual([]);
    expect(blocked).toMatchObject([
      { reason: expect.stringContaining("web needs 5"), seconds: expect.closeTo(7, -0.5) },
    ]);
    expect(unavailable[0]).toMatchObject({
      workload: "deployment/web",
      lowestReady: 5,
      degradedSeconds: 14,
      downSeconds: 0,
    });
    expect(failures).toEqual([]);
  });

  it("reports a budget that never allows an eviction, and a pod that fits nowhere", async () => {
    const large = workload("Deployment", "large", 1, { cpu: "900m" });
    const { predict } = await startCluster(large, workload("Deployment", "api", 3), budget("api", 0));
    const result = await predict({ ...DRAIN, nodes: ["a", "b", "c"] });
    expect(result.blocked).toMatchObject([{ seconds: null }]);
    expect(result.moves).toMatchObject([{ from: "a", pending: expect.stringContaining("0/3 nodes are available") }]);
    expect(result.unavailable).toMatchObject([{ workload: "deployment/large", downSeconds: null }]);
    expect(result.failures).toEqual(["the drain would not complete"]);
  });

  it("moves a volume with max_loss in a drain, and leaves one without", async () => {
    const withVolume = (name: string, annotations: object) => {
      const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
      const volumeClaimTemplates = [{ metadata: { name: "data", annotations }, spec: claim }];
      return workload("StatefulSet", name, 1, { spec: { volumeClaimTemplates } });
    };
    const { predict } = await startCluster(withVolume("files", { [MAX_LOSS]: "2m" }), withVolume("plain", {}));
    const { failures, unavailable, volumes } = await predict({ ...DRAIN, nodes: ["a", "b"] });
    expect(volumes).toEqual([{ namespace: "default", claim: "data-files-0", from: "a", to: "c" }]);
    expect(unavailable).toMatchObject([{ downSeconds: expect.closeTo(12, -1) }, { downSeconds: null }]);
    expect(failures).toEqual([]);
  });

  it("continues a volume with max_loss from its copy after the loss of its node", async () => {
    const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    const volumeClaimTemplates = [{ metadata: { name: "data", annotations: { [MAX_LOSS]: "2m" } }, spec: claim }];
    const { cluster, time } = await startCluster(
      workload("StatefulSet", "files", 1, { spec: { volumeClaimTemplates } }),
    );
    const fresh = { copy: { id: "abc", at: time.now(), bytes: 1, holder: "b" }, fenceMs: 100_000 };
    const objects = FORECAST_RESOURCES.flatMap((resource) => cluster.api.objects(resource)).map((one) =>
      one.kind === "PersistentVolume" ? withCopies(one as PersistentVolume, { fresh }) : one,
    );
    const { unavailable, volumes, warnings } = await forecast({
      whatIf: { type: "lose", nodes: ["a"] },
      objects,
      nowMs: time.now(),
    });
    expect(volumes).toEqual([{ namespace: "default", claim: "data-files-0", from: "a", to: "b" }]);
    expect(unavailable).toMatchObject([{ downSeconds: expect.any(Number) }]);
    expect(warnings).toEqual([]);
  });

  it("moves the pods that a lost node fences", async () => {
    const { cluster, time } = await startCluster(workload("StatefulSet", "db", 1));
    const { metadata, spec } = cluster.api.objects(PODS)[0]!;
    const body = { metadata: { annotations: { [FENCED_PODS]: `v1 40 ${metadata.uid}` } } };
    await time.run(cluster.client.resource(NODES).patch(spec.nodeName!, { type: "merge", body }));
    const objects = FORECAST_RESOURCES.flatMap((resource) => cluster.api.objects(resource));
    const whatIf: WhatIf = { type: "lose", nodes: [spec.nodeName!] };
    const { unavailable, warnings } = await forecast({ whatIf, objects, nowMs: time.now() });
    expect(unavailable).toMatchObject([{ downSeconds: expect.closeTo(5 + 43 + 7, -1) }]);
    expect(warnings).toEqual([]);
  });

  it.each([
    ["ebs.csi.aws.com", expect.closeTo(5 + 5 + 7, -0.7)],
    ["rbd.csi.ceph.com", null],
  ])("moves a disk of %s only if its detach fences", async (driver, downSeconds) => {
    const size = { storage: "1Gi" };
    const common = { accessModes: ["ReadWriteOnce"], storageClassName: "disk" };
    const volumeClaimTemplates = [{ metadata: { name: "data" }, spec: { ...common, resources: { requests: size } } }];
    const { cluster, predict } = await startCluster(
      object("v1", "PersistentVolume", "disk", { ...common, capacity: size, csi: { driver, volumeHandle: "h" } }),
      workload("StatefulSet", "db", 1, { spec: { volumeClaimTemplates } }),
    );
    const { unavailable } = await predict({ type: "lose", nodes: [cluster.api.objects(PODS)[0]!.spec.nodeName!] });
    expect(unavailable).toMatchObject([{ downSeconds }]);
  });

  it("includes detection and toleration in the outage after the loss of a node", async () => {
    const { predict } = await startCluster(workload("Deployment", "web", 1), workload("StatefulSet", "db", 3));
    const { unavailable, warnings } = await predict({ type: "lose", nodes: ["a"] });
    expect(unavailable).toMatchObject([
      { workload: "deployment/web", downSeconds: expect.closeTo(5 + 5 + 7, -0.5) },
      { workload: "statefulset/db", lowestReady: 2, degradedSeconds: null },
    ]);
    expect(warnings).toEqual([expect.stringContaining("replaced only when its node returns")]);
  });

  it("reports the outage of an update, but not of a scale-down, and rejected objects", async () => {
    const spec = { strategy: { type: "Recreate" } };
    const { predict } = await startCluster(workload("Deployment", "db", 1, { spec }), workload("Deployment", "web", 2));
    const objects = [
      workload("Deployment", "db", 1, { spec, image: "app:2" }),
      workload("Deployment", "web", 1),
      workload("Deployment", "bad", -1),
    ];
    const applied = objects.map((one) => ({ object: one, fieldManager: "tri" }));
    const { moves, unavailable, failures } = await predict({ type: "apply", deleted: [], applied });
    expect(moves.map(({ to }) => to)).toEqual(["a", undefined]);
    expect(unavailable).toMatchObject([{ workload: "deployment/db", downSeconds: 8 }]);
    expect(failures).toEqual([expect.stringContaining("spec.replicas")]);
  });
});
