import type { Node, Pod, PodSpec } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { describe, expect, it } from "vitest";
import { type ClusterObjects, type Remedy, clusterOf, explainScheduling, schedule } from "./index.ts";

const ZONE = "topology.kubernetes.io/zone";

/** The first letter of a node's name is its zone. */
const node = (name: string, spec: Node["spec"] = {}): Node => ({
  metadata: { name, labels: { host: name, [ZONE]: name[0]! } },
  spec,
  status: { allocatable: { cpu: "2", memory: "1Gi", pods: "110" } },
});
const nodes = ["a1", "a2", "b1"].map((name) => node(name));
const pod = (app: string, spec: Partial<PodSpec> = {}, name = app): Pod => ({
  metadata: { name, namespace: "ns", labels: { app } },
  spec: { containers: [{ name: "c" }], ...spec },
});
const term = (app: string, topologyKey: string) => ({ topologyKey, labelSelector: { matchLabels: { app } } });
const required = (kind: string, app: string, key: string): Partial<PodSpec> => ({
  affinity: { [kind]: { requiredDuringSchedulingIgnoredDuringExecution: [term(app, key)] } },
});
const preferred = (kind: string, app: string, key: string): Partial<PodSpec> => ({
  affinity: {
    [kind]: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 1, podAffinityTerm: term(app, key) }] },
  },
});
const spread = (key: string, change: object = {}): Partial<PodSpec> => ({
  topologySpreadConstraints: [{ ...term("web", key), maxSkew: 1, whenUnsatisfiable: "DoNotSchedule", ...change }],
});
const db = (spec: Partial<PodSpec> = {}): ClusterObjects => ({ pods: [pod("db", { nodeName: "a2", ...spec })] });

describe("four replicas", () => {
  const services = [{ metadata: { name: "web", namespace: "ns" }, spec: { selector: { app: "web" } } }];
  const skewed = "3 node(s) didn't match pod topology spread constraints";
  it.each<[string, Partial<PodSpec>, ClusterObjects, string]>([
    ["without rules", {}, {}, "a1 a2 b1 a1"],
    ["of a Service", {}, { services }, "a1 b1 a2 b1"],
    [
      "with anti-affinity",
      required("podAntiAffinity", "web", ZONE),
      {},
      "a1 b1 3 node(s) didn't match pod anti-affinity rules",
    ],
    ["with affinity to each other", required("podAffinity", "web", ZONE), {}, "a1 a2 a1 a2"],
    [
      "with affinity to a missing pod",
      required("podAffinity", "db", ZONE),
      {},
      "3 node(s) didn't match pod affinity rules",
    ],
    [
      "that another pod repels",
      {},
      { ...db(required("podAntiAffinity", "web", ZONE)), nodes: nodes.slice(0, 2) },
      "2 node(s) didn't satisfy existing pods anti-affinity rules",
    ],
    ["with preferred affinity", preferred("podAffinity", "db", "host"), { ...db(), services }, "a2 a2 a2 a2"],
    ["with preferred anti-affinity", preferred("podAntiAffinity", "db", ZONE), db(), "b1 b1 b1 b1"],
    ["that another pod prefers", {}, db(preferred("podAffinity", "web", "host")), "a2 a2 a2 a2"],
    ["that must be spread", spread(ZONE), {}, "a1 b1 a2 b1"],
    ["that should be spread", spread(ZONE, { whenUnsatisfiable: "ScheduleAnyway" }), {}, "a1 b1 a2 b1"],
    ["with too few domains", spread(ZONE, { minDomains: 3 }), {}, `a1 b1 ${skewed}`],
    ["spread by a missing label", spread("rack"), {}, `${skewed} (missing required label)`],
  ])("%s", (_, spec, objects, expected) => {
    const cluster = clusterOf({ nodes, ...objects });
    const results: string[] = [];
    for (const one of ["1", "2", "3", "4"].map((name) => pod("web", spec, name))) {
      const result = schedule(cluster, one, createPrng(1));
      results.push(result.kind === "placement" ? result.node : /: (.*?)\./.exec(result.message)![1]!);
      if (result.kind !== "placement") break;
      cluster.assume(one, result.node);
    }
    expect(results.join(" ")).toBe(expected);
  });
});

it.each([required("podAntiAffinity", "web", ZONE), spread(ZONE)])("preempts only the pod that violates %j", (spec) => {
  const pods = [pod("web", { nodeName: "a2" }), pod("db", { nodeName: "a2" })];
  const important = pod("web", { ...spec, priority: 1 }, "new");
  const cluster = clusterOf({ nodes: [node("a1"), node("a2"), node("b1", { unschedulable: true })], pods });
  expect(schedule(cluster, important, createPrng(1))).toMatchObject({ preemption: { node: "a2", victims: [pods[0]] } });
});

describe("explainScheduling", () => {
  const cpu = (amount: string) => ({ containers: [{ name: "c", resources: { requests: { cpu: amount } } }] });
  const port = { containers: [{ name: "c", ports: [{ containerPort: 80, hostPort: 80 }] }] };
  it.each<[Remedy, Partial<PodSpec>, ClusterObjects]>([
    [
      { type: "reduceRequest", resource: "cpu", by: 300, requested: 1000, free: 700, allocatable: 2000 },
      cpu("1"),
      db(cpu("1300m")),
    ],
    [
      { type: "labelNode", requirement: { key: "disk", operator: "In", values: ["ssd"] } },
      { nodeSelector: { disk: "ssd", host: "a2" } },
      {},
    ],
    [{ type: "freePort", port: 80, protocol: "TCP", pods: ["ns/db"] }, port, db(port)],
    [
      { type: "separate", topologyKey: ZONE, pods: ["ns/db"], declaredBy: "pod" },
      required("podAntiAffinity", "db", ZONE),
      db({ nodeName: "a1" }),
    ],
    [{ type: "colocate", topologyKey: ZONE, selector: "app=db" }, required("podAffinity", "db", ZONE), {}],
    [
      { type: "raiseMaxSkew", topologyKey: ZONE, from: 1, to: 2 },
      spread(ZONE),
      { pods: [pod("web", { nodeName: "a1" }, "old")] },
    ],
    [
      { type: "provideVolume", claim: "data" },
      { volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }] },
      {},
    ],
  ])("suggests %j", (remedy, spec, objects) => {
    const { failures } = explainScheduling(clusterOf({ nodes, ...objects }), pod("web", spec)).nodes.find(
      (one) => one.node === "a2",
    )!;
    expect(failures.flatMap(({ remedies }) => remedies)).toEqual([remedy]);
  });

  it("lists all failed filters of a node, and the node with the smallest change first", () => {
    const [cordon, taint] = ["node.kubernetes.io/unschedulable", "gpu"].map((key) => ({ key, effect: "NoSchedule" }));
    const cordoned = [
      node("a1", { unschedulable: true, taints: [taint!] }),
      node("a2", { unschedulable: true, taints: [cordon!] }),
    ];
    const uncordon = { filter: "NodeUnschedulable", remedies: [{ type: "uncordon" }] };
    expect(explainScheduling(clusterOf({ nodes: cordoned }), pod("web")).nodes).toMatchObject([
      { node: "a2", failures: [uncordon] },
      { node: "a1", failures: [uncordon, { filter: "TaintToleration", remedies: [{ type: "tolerate", taint }] }] },
    ]);
  });
});
