import type { HorizontalPodAutoscaler, Pod, PodDisruptionBudget, ReplicaSet } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { WARM_UP_SECONDS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { type ClusterObjects, clusterOf, schedule } from "./index.ts";

const ownedBy = (kind: string, name: string, namespace: string) => [
  { apiVersion: "apps/v1", kind, name, uid: `${namespace}/${name}`, controller: true },
];

/** `web-2` is revision 2 of the Deployment `web`. */
function set(name: string, availableReplicas = 0, namespace = "blog"): ReplicaSet {
  const [service = "", revision] = name.split("-");
  const annotations = { "deployment.kubernetes.io/revision": revision };
  const ownerReferences = ownedBy("Deployment", service, namespace);
  const metadata = { name, namespace, uid: `${namespace}/${name}`, annotations, ownerReferences };
  return { metadata, status: { availableReplicas } } as unknown as ReplicaSet;
}

interface Traits {
  readonly kind?: string;
  readonly namespace?: string;
  readonly cpu?: string;
  readonly node?: string;
  readonly isManifest?: boolean;
  readonly isTerminating?: boolean;
  readonly isCrashing?: boolean;
}

/** `web-2-a` is a pod of `web-2`, which requests one core. */
function pending(name: string, { kind = "ReplicaSet", namespace = "blog", cpu = "1", ...traits }: Traits = {}): Pod {
  const metadata = {
    name,
    namespace,
    annotations: traits.isManifest ? {} : { [WARM_UP_SECONDS]: "6" },
    ownerReferences: ownedBy(kind, name.slice(0, -2), namespace),
    ...(traits.isTerminating && { deletionTimestamp: "2026-01-01T00:00:00Z" }),
  };
  return { metadata, spec: { containers: [{ name: "c", resources: { requests: { cpu } } }] } };
}

function placed(name: string, traits: Traits = {}): Pod {
  const { metadata, spec } = pending(name, traits);
  const status = {
    conditions: [{ type: "Ready", status: traits.isCrashing ? "False" : "True" }],
    containerStatuses: [{ state: traits.isCrashing ? { waiting: {} } : { running: {} } }],
  };
  return { metadata, spec: { ...spec, nodeName: traits.node ?? "n1" }, status } as unknown as Pod;
}

const replicas = (owner: string, count: number, traits?: Traits): Pod[] =>
  ["a", "b", "c", "d", "e", "f", "g"].slice(0, count).map((suffix) => placed(`${owner}-${suffix}`, traits));

const SETS = [set("web-1", 3), set("web-2"), set("worker-1"), set("worker-2"), set("web-1", 3, "shop")];

/** Returns the victims on a node that is full, or undefined if the pod gets no nomination. */
function victimsOf(pod: Pod, pods: Pod[], more: ClusterObjects = {}): string | undefined {
  const cpu = String(pods.filter(({ spec }) => spec.nodeName === "n1").length);
  const nodes = [
    { metadata: { name: "n1" }, status: { allocatable: { cpu, pods: "99" } } },
    { metadata: { name: "n2" } },
  ];
  const result = schedule(clusterOf({ nodes, pods, replicaSets: SETS, ...more }), pod, createPrng(1));
  if (result.kind !== "unschedulable") throw new Error("the pod fits without preemption");
  return result.preemption?.victims.map(({ metadata }) => metadata.name).join();
}

const WEB = replicas("web-1", 3);
const WORKER = pending("worker-1-z");

describe("the first pod of a service", () => {
  it.each<[string, Pod, Pod[], string | undefined]>([
    ["takes the room of an extra replica", WORKER, WEB, "web-1-c"],
    ["takes as many as it needs", pending("worker-1-z", { cpu: "2" }), WEB, "web-1-b,web-1-c"],
    ["leaves a service one pod", pending("worker-1-z", { cpu: "3" }), WEB, undefined],
    ["leaves it a ready one", WORKER, [placed("web-1-a", { isCrashing: true }), placed("web-1-b")], "web-1-a"],
    ["may be a task", pending("migrate-z", { kind: "Job" }), WEB, "web-1-c"],
    ["may be that of a release", pending("worker-2-z"), [...WEB, placed("worker-1-a")], "web-1-c"],
    ["waits for its predecessor", WORKER, [...WEB, placed("worker-1-a", { isTerminating: true })], ""],
    ["has no precedence as a second pod", WORKER, [...WEB, placed("worker-1-a")], undefined],
    ["has none beside a pod on another node", WORKER, [...WEB, placed("worker-1-a", { node: "n2" })], undefined],
    ["has none if a release replaces it", WORKER, [...WEB, placed("worker-2-a")], undefined],
    ["has none in a manifest", pending("worker-1-z", { isManifest: true }), WEB, undefined],
    ["has none until its ReplicaSet is cached", pending("worker-3-z"), WEB, undefined],
    ["spares manifests", WORKER, replicas("web-1", 3, { isManifest: true }), undefined],
    ["spares a database with standbys", WORKER, replicas("db", 3, { kind: "StatefulSet" }), undefined],
  ])("%s", (_, pod, pods, victims) => expect(victimsOf(pod, pods)).toBe(victims));

  it("violates no disruption budget", () => {
    const allowing = (disruptionsAllowed: number): ClusterObjects => {
      const budget = { metadata: { namespace: "blog" }, spec: { selector: {} }, status: { disruptionsAllowed } };
      return { budgets: [budget as PodDisruptionBudget] };
    };
    expect(victimsOf(WORKER, WEB, allowing(0))).toBeUndefined();
    expect(victimsOf(WORKER, WEB, allowing(1))).toBe("web-1-c");
    expect(victimsOf(pending("worker-1-z", { cpu: "2" }), WEB, allowing(1))).toBeUndefined();
  });

  it("takes from another project only what its autoscaler has added, and only as a last resort", () => {
    const shop = replicas("web-1", 3, { namespace: "shop" });
    const from = (minReplicas: number): ClusterObjects => {
      const spec = { minReplicas, scaleTargetRef: { kind: "Deployment", name: "web" } };
      return { autoscalers: [{ metadata: { namespace: "shop" }, spec } as HorizontalPodAutoscaler] };
    };
    expect(victimsOf(WORKER, shop)).toBeUndefined();
    expect(victimsOf(WORKER, shop, from(3))).toBeUndefined();
    expect(victimsOf(WORKER, shop, from(2))).toBe("web-1-c");
    expect(victimsOf(WORKER, [...shop, ...replicas("web-1", 2)], from(2))).toBe("web-1-b");
  });

  describe("of a hostile project", () => {
    const spec = { minReplicas: 2, scaleTargetRef: { kind: "Deployment", name: "web" } };
    const autoscalers = [{ metadata: { namespace: "shop" }, spec } as HorizontalPodAutoscaler];

    it("cannot preempt with an anti-affinity", () => {
      const term = { topologyKey: "host", labelSelector: {}, namespaces: ["shop"] };
      const pod = pending("job-z", { kind: "Job", cpu: "0" });
      pod.spec.affinity = { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } };
      const nodes = [
        { metadata: { name: "n1", labels: { host: "n1" } }, status: { allocatable: { cpu: "9", pods: "9" } } },
      ];
      const pods = [
        ...replicas("web-1", 2, { namespace: "shop", node: "n2" }),
        placed("web-1-c", { namespace: "shop" }),
      ];
      expect(victimsOf(pod, pods, { autoscalers, nodes: [...nodes, { metadata: { name: "n2" } }] })).toBeUndefined();
    });

    it("cannot fill the minimum of a service with pods that name its ReplicaSet", () => {
      const shop = replicas("web-1", 2, { namespace: "shop" });
      const forged = shop.map((pod) => ({ ...pod, metadata: { ...pod.metadata, namespace: "blog" } }));
      expect(victimsOf(WORKER, [...shop, ...forged], { autoscalers })).toBeUndefined();
    });
  });
});

describe("a pod of a release", () => {
  const NEXT = pending("web-2-z");
  const PROVEN = { replicaSets: [set("web-1", 2), set("web-2", 1), set("worker-1", 2)] };
  const [first, second] = WEB as [Pod, Pod];

  it.each<[string, Pod, Pod[], string | undefined, ClusterObjects?]>([
    ["replaces an old pod", NEXT, WEB, "web-1-c"],
    ["prefers that to another service", NEXT, [...WEB, ...replicas("worker-1", 2)], "web-1-c"],
    ["stops none if that does not make it fit", pending("web-2-z", { cpu: "3" }), WEB, undefined],
    ["leaves the only old pod", NEXT, [first], undefined],
    ["replaces the only old pod if that does not run", NEXT, [placed("web-1-a", { isCrashing: true })], "web-1-a"],
    ["waits until the previous one is available", NEXT, [first, second, placed("web-2-a")], undefined],
    [
      "waits for a nominated one",
      NEXT,
      [...WEB, { ...pending("web-2-a"), status: { nominatedNodeName: "n1" } }],
      undefined,
    ],
    ["continues then", NEXT, [first, second, placed("web-2-a")], "web-1-b", PROVEN],
    ["replaces the last old pod then", NEXT, [first, placed("web-2-a")], "web-1-a", PROVEN],
    ["replaces a quarter at once", NEXT, [...replicas("web-1", 7), placed("web-2-a")], "web-1-g"],
    ["waits for an old pod that stops anyway", NEXT, [first, second, placed("web-1-c", { isTerminating: true })], ""],
    ["does not yield to the replacement of an old pod", pending("web-1-z"), replicas("web-2", 3), undefined],
  ])("%s", (_, pod, pods, victims, more) => expect(victimsOf(pod, pods, more)).toBe(victims));

  it("yields to the earlier version in a rollback", () => {
    const restored = set("web-1", 2);
    restored.metadata.annotations = { "deployment.kubernetes.io/revision": "3" };
    const pods = [first, second, placed("web-2-a", { isCrashing: true })];
    expect(victimsOf(pending("web-1-z"), pods, { replicaSets: [restored, set("web-2")] })).toBe("web-2-a");
  });
});

it("takes no pods of another project for its own, whatever owner its ReplicaSet names", () => {
  const forged = set("web-2", 0, "evil");
  forged.metadata.ownerReferences = ownedBy("Deployment", "web", "blog");
  const spec = { minReplicas: 3, maxReplicas: 5, scaleTargetRef: { kind: "Deployment", name: "web" } };
  const autoscalers = [{ metadata: { name: "web", namespace: "blog" }, spec }] as HorizontalPodAutoscaler[];
  const more = { replicaSets: [...SETS, forged], autoscalers };
  expect(victimsOf(pending("web-2-z", { namespace: "evil" }), WEB, more)).toBeUndefined();
});
