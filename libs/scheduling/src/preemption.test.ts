import type { Node, Pod, PodDisruptionBudget } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { describe, expect, it } from "vitest";
import { clusterOf, schedule } from "./index.ts";

const node = (name: string, cpu = "300m"): Node => ({
  metadata: { name },
  status: { allocatable: { cpu, memory: "1Gi", pods: "10" } },
});

/** A pod that requests 100m. */
function pod(name: string, priority: number, spec: Partial<Pod["spec"]> = {}, metadata: object = {}): Pod {
  const containers = [{ name: "c", resources: { requests: { cpu: "100m" } } }];
  return {
    metadata: { name, namespace: "default", uid: name, labels: { app: name }, ...metadata },
    spec: { containers, priority, ...spec },
  };
}

const on = (nodeName: string, name: string, priority: number, metadata?: object): Pod =>
  pod(name, priority, { nodeName }, metadata);

const needing = (cpu: string, priority = 10, spec: object = {}): Pod =>
  pod("new", priority, { containers: [{ name: "c", resources: { requests: { cpu } } }], ...spec });

function decide(nodes: Node[], pods: Pod[], one: Pod, budgets: PodDisruptionBudget[] = []): string | undefined {
  const result = schedule(clusterOf({ nodes, pods, budgets }), one, createPrng(1));
  if (result.kind !== "unschedulable") throw new Error("the pod fits without preemption");
  const found = result.preemption;
  return found && `${found.node}: ${found.victims.map(({ metadata }) => metadata.name).join()}`;
}

const N1 = [on("n1", "a", 1), on("n1", "b", 2), on("n1", "c", 20)];
const N2 = [on("n2", "d", 3), on("n2", "e", 3), on("n2", "f", 3)];
const budget: PodDisruptionBudget = {
  metadata: { name: "a", namespace: "default" },
  spec: { selector: { matchLabels: { app: "a" } } },
  status: { disruptionsAllowed: 0 },
} as PodDisruptionBudget;

describe("preemption", () => {
  it.each<[string, Pod[], Pod, string | undefined]>([
    ["evicts the least important pod", N1, needing("100m"), "n1: a"],
    ["evicts as many pods as necessary", N1, needing("200m"), "n1: b,a"],
    ["evicts no pod of higher or equal priority", N1, needing("300m"), undefined],
    ["evicts no pod for one of the same priority", N2, needing("100m", 3), undefined],
    ["prefers victims of lower priority to fewer ones", [...N1, ...N2], needing("200m"), "n1: b,a"],
    ["respects preemptionPolicy", N1, needing("100m", 10, { preemptionPolicy: "Never" }), undefined],
    ["does not help against a node selector", N1, needing("100m", 10, { nodeSelector: { a: "b" } }), undefined],
    [
      "waits for pods that are terminating",
      [...N1.slice(1), on("n1", "a", 1, { deletionTimestamp: "2026-01-01T00:00:00Z" })],
      needing("100m"),
      "n1: ",
    ],
  ])("%s", (_, pods, one, expected) => {
    const nodes = ["n1", "n2"].filter((name) => pods.some(({ spec }) => spec.nodeName === name));
    expect(
      decide(
        nodes.map((name) => node(name)),
        pods,
        one,
      ),
    ).toBe(expected);
  });

  it("reserves a nominated node against pods of equal or lower priority only", () => {
    const nominated = { ...pod("waiting", 10), status: { nominatedNodeName: "n1" } };
    const cluster = clusterOf({ nodes: [node("n1", "100m")], pods: [nominated] });
    const kinds = [pod("equal", 10), pod("higher", 11), nominated].map(
      (one) => schedule(cluster, one, createPrng(1)).kind,
    );
    expect(kinds).toEqual(["unschedulable", "placement", "placement"]);
  });

  it("takes the nomination from a pod of lower priority", () => {
    const nominated = { ...pod("waiting", 5), status: { nominatedNodeName: "n1" } };
    const cluster = clusterOf({ nodes: [node("n1")], pods: [...N1, nominated] });
    expect(schedule(cluster, needing("100m"), createPrng(1))).toMatchObject({ preemption: { displaced: [nominated] } });
  });

  it("reports why it does not help", () => {
    const nodes = [node("n1"), node("n2"), node("tiny", "1m")];
    expect(schedule(clusterOf({ nodes, pods: [...N1, ...N2] }), needing("300m", 3), createPrng(1))).toMatchObject({
      message:
        "0/3 nodes are available: 3 Insufficient cpu. preemption: 0/3 nodes are available: 1 Insufficient cpu, " +
        "1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.",
    });
  });

  it("violates a disruption budget only if there is no alternative", () => {
    expect(decide([node("n1")], N1, needing("100m"), [budget])).toBe("n1: b");
    expect(decide([node("n1")], N1, needing("200m"), [budget])).toBe("n1: a,b");
    expect(decide([node("n1"), node("n2")], [...N1, ...N2], needing("200m"), [budget])).toBe("n2: e,f");
  });
});
