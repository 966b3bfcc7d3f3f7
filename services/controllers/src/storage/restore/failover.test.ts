import {
  HOSTNAME_LABEL,
  type KubeObject,
  NODES,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolumeClaim,
  type Resource,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { LOCAL_PATH_PROVISIONER, MAX_LOSS, NO_REQUEST, replaceRequestOf } from "@trireme/contracts";
import type { RecoveryFacts } from "@trireme/operations";
import { BIND_COMPLETED } from "@trireme/scheduling";
import { describe, expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { FailoverController, continuingVolumes } from "./failover.ts";

const node = (name: string, status: string, reason = "") => ({
  metadata: { name },
  status: { conditions: [{ type: "Ready", status, reason }], allocatable: { memory: "2Gi", pods: "10" } },
});
const fresh = (holder = "n2", fenceMs = 120_000) => ({
  annotations: { [MAX_LOSS]: "2m" },
  data: { copies: { fresh: { copy: { id: "0a", at: 0, bytes: 1, holder }, fenceMs, revision: 1 } } },
});

interface VolumeParts {
  readonly annotations?: object;
  readonly data?: object;
}

const volume = (name: string, { annotations, data }: VolumeParts) => ({
  metadata: {
    name,
    resourceVersion: "2",
    labels: { [HOSTNAME_LABEL]: "n1" },
    annotations: { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, ...annotations },
  },
  spec: { claimRef: { namespace: "shop", name, uid: name }, local: {}, nodeAffinity: {} },
  status: { phase: "Bound", data },
});

/** Returns the volumes that continue after the loss of n1, where one pod mounts `a` and `b`. */
function continuing(parts: Record<string, VolumeParts>): string[] {
  const volumes = Object.entries(parts).map(([name, own]) => volume(name, own));
  const mounts = ["a", "b"].map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
  const templates = [{ metadata: { namespace: "shop" }, spec: { volumes: mounts } }];
  const nodes = [node("n1", "Unknown"), node("n2", "True"), node("n3", "Unknown")];
  const facts = { nodes, volumes, templates, pods: [], claims: [], namespaces: [] } as unknown as RecoveryFacts;
  return continuingVolumes("n1", facts).map((group) => group.map(({ metadata }) => metadata.name).join(""));
}

it("continues the volumes of a pod together, and leaves all others", () => {
  expect(continuing({ a: fresh(), b: fresh(), c: {}, d: fresh() }).toSorted()).toEqual(["ab", "d"]);
  expect(continuing({ a: fresh(), b: {} })).toEqual([]);
});

it.each([
  ["without max_loss", { data: fresh().data }],
  ["from before a shorter max_loss", fresh("n2", 300_000)],
  ["on a node that is down", fresh("n3")],
  ["if the record names none", { ...fresh(), data: { copies: { fresh: { fenceMs: 1, revision: 1 } } } }],
])("continues from no copy %s", (_, a) => expect(continuing({ a })).toEqual([]));

it("continues the other volumes of a node if a claim is gone or rejects the request", async () => {
  const cluster = new FakeCluster();
  for (const one of [node("n1", "Unknown"), node("n2", "True")]) cluster.put(NODES as Resource, one);
  for (const name of ["gone", "a", "b"]) cluster.put(PERSISTENTVOLUMES as Resource, volume(name, fresh()));
  for (const name of ["a", "b"])
    cluster.put(
      PERSISTENTVOLUMECLAIMS as Resource,
      { metadata: { name, namespace: "shop", uid: name }, spec: {} } as KubeObject,
    );
  cluster.deliver();
  cluster.resultOf = () => (cluster.requests.length === 1 ? new TriremeError("Invalid", "too long") : "ok");
  await new FailoverController(cluster.context, () => 0).reconcile("n1");
  expect(cluster.events).toEqual(["PersistentVolumeClaim a: VolumeRequestFailed: too long"]);
  expect(JSON.stringify(cluster.list("persistentvolumeclaims")[1])).toContain("isFailover");
});

it("continues the other volumes of a node if a prepared request cannot be changed", async () => {
  const cluster = new FakeCluster();
  for (const one of [node("n1", "Unknown"), node("n2", "True")]) cluster.put(NODES as Resource, one);
  const prepared = { id: "x", source: "snapshot", isFailover: true, upTo: "Preparing" };
  for (const [name, replace] of Object.entries({ a: prepared, b: prepared, c: undefined })) {
    cluster.put(PERSISTENTVOLUMES as Resource, volume(name, fresh()));
    const claim = { metadata: { name, namespace: "shop", uid: name }, spec: { replace } };
    cluster.put(PERSISTENTVOLUMECLAIMS as Resource, claim as KubeObject);
  }
  cluster.deliver();
  cluster.resultOf = () => (cluster.requests.length === 1 ? new TriremeError("Conflict", "modified") : "ok");
  expect(await new FailoverController(cluster.context, () => 0).reconcile("n1")).toEqual({ requeueAfterMs: 1000 });
  const requests = (cluster.list("persistentvolumeclaims") as PersistentVolumeClaim[]).map(replaceRequestOf);
  expect(requests.map((one) => one?.isFailover && (one.upTo ?? "Done"))).toEqual(["Preparing", "Done", "Done"]);
});

describe("after the loss of n1 with one volume", () => {
  function setUp(msUntilAbandoned = 0) {
    const cluster = new FakeCluster();
    const wait = { ms: msUntilAbandoned };
    const controller = new FailoverController(cluster.context, () => wait.ms);
    const keys: string[] = [];
    controller.watch((key) => keys.push(key));
    const setReady = (status: string, reason = "") => cluster.put(NODES as Resource, node("n1", status, reason));
    setReady("Unknown");
    cluster.put(NODES as Resource, node("n2", "True"));
    cluster.put(PERSISTENTVOLUMES as Resource, volume("a", fresh()));
    for (const name of ["b", "c"]) cluster.put(PERSISTENTVOLUMES as Resource, volume(name, {}));
    const claim = { metadata: { name: "a", namespace: "shop", uid: "a" }, spec: {} };
    cluster.put(PERSISTENTVOLUMECLAIMS, claim);
    cluster.deliver();
    return { cluster, keys, setReady, wait, step: () => controller.reconcile("n1") };
  }

  it("queues the node for its outage and for its volume with max_loss", () => {
    expect(setUp().keys).toEqual(["n1", "n1"]);
  });

  it("requests nothing before the node is abandoned, or if only the cache still shows its outage", async () => {
    const early = setUp(1);
    const stale = setUp();
    stale.setReady("True");
    for (const { cluster, step } of [early, stale])
      expect([await step(), cluster.requests]).toEqual([{ requeueAfterMs: 1000 }, []]);
  });

  it.each([
    ["switches only after its wait", 0, "Done"],
    ["is withdrawn if its wait grows", Infinity, "none"],
  ])("restores the volume of a dead node early, which %s", async (_, lastMs, last) => {
    const { cluster, setReady, step, wait } = setUp();
    setReady("Unknown", "NodeDead");
    /** Returns the last phase that the request may enter. */
    const requestAt = async (ms: number) => {
      wait.ms = ms;
      cluster.deliver();
      await step();
      const request = replaceRequestOf(cluster.list("persistentvolumeclaims")[0] as PersistentVolumeClaim);
      return request?.isFailover ? (request.upTo ?? "Done") : "none";
    };
    expect(await requestAt(300_000)).toBe("none");
    for (const ms of [15_000, 1]) expect(await requestAt(ms)).toBe("Preparing");
    expect(await requestAt(lastMs)).toBe(last);
  });

  /** Returns the state after the early restore of `a` was requested. */
  async function setUpPrepared() {
    const world = setUp(15_000);
    world.setReady("Unknown", "NodeDead");
    world.cluster.deliver();
    await world.step();
    world.cluster.deliver();
    const requests = () =>
      world.cluster.list("persistentvolumeclaims").map((claim) => replaceRequestOf(claim as PersistentVolumeClaim));
    expect(requests()).toMatchObject([{ upTo: "Preparing" }]);
    return { ...world, requests };
  }

  it.each(["is removed", "returns, but is not ready"])("withdraws an early restore if the node %s", async (event) => {
    const { cluster, keys, requests, setReady, step } = await setUpPrepared();
    keys.length = 0;
    if (event === "is removed") await cluster.context.client.resource(NODES).delete("n1");
    else setReady("False");
    cluster.deliver();
    await step();
    expect([keys, requests()]).toMatchObject([["n1"], [NO_REQUEST]]);
  });

  it("switches the other early restores if a claim rejects the write", async () => {
    const { cluster, requests, step, wait } = await setUpPrepared();
    cluster.put(PERSISTENTVOLUMES as Resource, volume("b", fresh()));
    const metadata = { name: "b", namespace: "shop", uid: "b" };
    cluster.put(PERSISTENTVOLUMECLAIMS, { metadata, spec: { replace: requests()[0]! } } as KubeObject);
    cluster.deliver();
    const rejected = cluster.requests.length + 1;
    cluster.resultOf = () => (cluster.requests.length === rejected ? new TriremeError("Invalid", "too long") : "ok");
    wait.ms = 0;
    await step();
    expect(requests().map((request) => request!.upTo ?? "Done")).toEqual(["Preparing", "Done"]);
  });

  it("does not delay the failover by the backoff of its early attempts", async () => {
    const { cluster, setReady, step, wait } = setUp(1);
    setReady("Unknown", "NodeDead");
    cluster.deliver();
    cluster.resultOf = () => new TriremeError("Invalid", "rejected");
    await step();
    wait.ms = 0;
    await step();
    expect(cluster.requests).toHaveLength(2);
  });

  it("retries with a backoff, which ends with the outage", async () => {
    const { cluster, setReady, step } = setUp();
    cluster.resultOf = () => new TriremeError("Invalid", "rejected");
    const attempts: number[] = [];
    for (const ms of [0, 4999, 1, 9999, 1]) {
      cluster.clock.advance(ms);
      await step();
      attempts.push(cluster.requests.length);
    }
    expect(attempts).toEqual([1, 1, 2, 2, 3]);
    for (const status of ["True", "Unknown"]) {
      setReady(status);
      cluster.deliver();
      expect(await step()).toEqual(status === "True" ? undefined : { requeueAfterMs: 1000 });
    }
    expect(cluster.requests).toHaveLength(4);
  });
});

describe("with room for one project on each of n2 and n3", () => {
  interface Project {
    readonly memory?: string;
    readonly home?: string;
    readonly nodeName?: string;
    readonly replace?: object;
    readonly onVolume?: VolumeParts;
  }

  function addProject(cluster: FakeCluster, name: string, project: Project): void {
    const { memory = "1500Mi", home = "n1", nodeName, replace, onVolume = fresh() } = project;
    const metadata = { name, namespace: name, uid: name };
    const data = volume(name, onVolume);
    data.metadata.labels[HOSTNAME_LABEL] = home;
    data.spec.claimRef = metadata;
    cluster.put(PERSISTENTVOLUMES as Resource, data);
    cluster.put(PERSISTENTVOLUMECLAIMS, {
      metadata: { ...metadata, annotations: { [BIND_COMPLETED]: "yes" } },
      spec: { volumeName: name, replace },
      status: { phase: "Bound" },
    } as KubeObject);
    const containers = [{ name, resources: { requests: { memory } } }];
    cluster.put(PODS, {
      metadata,
      spec: { nodeName, containers, volumes: [{ name, persistentVolumeClaim: { claimName: name } }] },
    } as KubeObject);
  }

  /** Returns the node that each project's claim requests after the loss of n1. */
  async function targets(...projects: Project[]): Promise<(string | undefined)[]> {
    const cluster = new FakeCluster();
    for (const one of [node("n1", "Unknown"), node("n2", "True"), node("n3", "True")])
      cluster.put(NODES as Resource, one);
    projects.forEach((project, index) => addProject(cluster, `p${index}`, project));
    cluster.deliver();
    await new FailoverController(cluster.context, () => 0).reconcile("n1");
    return cluster
      .list("persistentvolumeclaims")
      .map((claim) => replaceRequestOf(claim as PersistentVolumeClaim)?.node);
  }

  it("places all projects together, and leaves those that do not fit", async () => {
    expect(await targets({ memory: "3Gi" }, {}, {}, {})).toEqual([undefined, "n2", "n3", undefined]);
  });

  it("spreads projects without reservations", async () => {
    expect(await targets({ memory: "0" }, { memory: "0" })).toEqual(["n2", "n3"]);
  });

  const toN2 = { id: "earlier", source: "snapshot", node: "n2" };
  it.each<[string, Project]>([
    ["is requested", { replace: toN2 }],
    ["is switching", { onVolume: { data: { operation: { ...toN2, phase: "Switching" } } } }],
    ["is done, but its pod is not scheduled", { home: "n2" }],
  ])("leaves room for an earlier failover that %s", async (_, earlier) => {
    expect((await targets(earlier, {}, {})).slice(1)).toEqual(["n3", undefined]);
    expect((await targets({}, earlier))[0]).toBe("n3");
  });

  it.each([
    ["Preparing", "n2"],
    ["Stopping", undefined],
  ])("during the phase %s of a move from n3 to n2, which may still fail, continues on %s", async (phase, target) => {
    const onVolume = { data: { operation: { ...toN2, source: "move", phase } } };
    expect((await targets({ home: "n3", nodeName: "n3", onVolume }, {}))[1]).toBe(target);
  });

  it("leaves no room for a pod that its node can never run", async () => {
    expect(await targets({ home: "n2", memory: "3Gi" }, {}, {})).toEqual([undefined, "n2", "n3"]);
  });
});
