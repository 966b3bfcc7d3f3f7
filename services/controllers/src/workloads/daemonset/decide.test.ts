import type { DaemonSet, DaemonSetSpec, Node, Pod } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { REVISION_LABEL } from "../revisions.ts";
import { decideDaemonSet } from "./decide.ts";
import { nodeOfDaemonPod, specFor } from "./node-fit.ts";

const NOW = Date.parse("2026-11-22T10:00:00Z");
const LABELS = { app: "agent" };

function daemonSet(spec: Partial<DaemonSetSpec> = {}, pod: Partial<Pod["spec"]> = {}): DaemonSet {
  return {
    metadata: { name: "agent", namespace: "default", uid: "ds-1", generation: 1 },
    spec: {
      selector: { matchLabels: LABELS },
      template: { metadata: { labels: LABELS }, spec: { containers: [{ name: "c" }], ...pod } },
      ...spec,
    },
  };
}

function node(name: string, spec: Node["spec"] = {}, labels: Record<string, string> = {}): Node {
  return { metadata: { name, labels }, spec };
}

interface Shape {
  revision?: string;
  phase?: string;
  ready?: boolean;
  deleting?: boolean;
  waiting?: boolean;
  name?: string;
}

function pod(on: string, shape: Shape = {}): Pod {
  const { revision = "new", phase = "Running", ready = true, name = `agent-${on}` } = shape;
  return {
    metadata: {
      name,
      namespace: "default",
      uid: name,
      labels: { ...LABELS, [REVISION_LABEL]: revision },
      creationTimestamp: "2026-11-22T09:59:55Z",
      ownerReferences: [{ apiVersion: "apps/v1", kind: "DaemonSet", name: "agent", uid: "ds-1", controller: true }],
      ...(shape.deleting ? { deletionTimestamp: "2026-11-22T10:00:00Z" } : {}),
    },
    spec: shape.waiting ? specFor({ containers: [] }, on) : { containers: [], nodeName: on },
    status: { phase, conditions: [{ type: "Ready", status: ready ? "True" : "False" }] },
  };
}

const THREE = [node("n1"), node("n2"), node("n3")];
function decide(of: DaemonSet, nodes: Node[], pods: Pod[], lost: string[] = [], now = NOW) {
  return decideDaemonSet({ daemonSet: of, revision: "new", nodes, pods, isLost: (name) => lost.includes(name) }, now);
}
function actionsOf(of: DaemonSet, nodes: Node[], pods: Pod[], lost: string[] = []): string[] {
  return decide(of, nodes, pods, lost).actions.map((one) =>
    one.type === "create" ? `create on ${one.node}` : `${one.type} ${one.pod.metadata.name}`,
  );
}

describe("a DaemonSet", () => {
  it("has one pod per node, including pending ones", () => {
    expect(actionsOf(daemonSet(), THREE, [pod("n1"), pod("n2", { waiting: true })])).toEqual(["create on n3"]);
    expect(actionsOf(daemonSet(), THREE.slice(0, 1), [pod("n1"), pod("n1", { name: "z" })])).toEqual(["delete z"]);
    expect(actionsOf(daemonSet(), [], [pod("n9", { waiting: true }), pod("n8")])).toEqual(["delete agent-n9"]);
  });

  it("waits until the old pod is gone before it creates a new one on the node", () => {
    expect(actionsOf(daemonSet(), [node("n1")], [pod("n1", { deleting: true })])).toEqual([]);
  });

  it("respects node selector, taints and tolerations", () => {
    const tainted = node("n2", { taints: [{ key: "gpu", value: "yes", effect: "NoSchedule" }] });
    const cordoned = node("n3", {
      unschedulable: true,
      taints: [{ key: "node.kubernetes.io/unschedulable", effect: "NoSchedule" }],
    });
    expect(actionsOf(daemonSet(), [node("n1"), tainted, cordoned], [])).toEqual(["create on n1", "create on n3"]);
    const tolerant = daemonSet({}, { tolerations: [{ key: "gpu", operator: "Exists" }] });
    expect(actionsOf(tolerant, [tainted], [])).toEqual(["create on n2"]);
    const choosy = daemonSet({}, { nodeSelector: { disk: "ssd" } });
    expect(actionsOf(choosy, [node("n1"), node("n2", {}, { disk: "ssd" })], [pod("n1")])).toEqual([
      "create on n2",
      "delete agent-n1",
    ]);
    // NoSchedule does not affect a running pod.
    expect(actionsOf(daemonSet(), [tainted], [pod("n2")])).toEqual([]);
    const evicting = node("n2", { taints: [{ key: "gpu", effect: "NoExecute" }] });
    expect(actionsOf(daemonSet(), [evicting], [pod("n2")])).toEqual(["delete agent-n2"]);
  });

  it("replaces outdated pods one node at a time", () => {
    const old = THREE.map(({ metadata }) => pod(metadata.name, { revision: "old" }));
    expect(actionsOf(daemonSet(), THREE, old)).toEqual(["delete agent-n1"]);
    expect(actionsOf(daemonSet(), THREE, [pod("n1", { ready: false }), ...old.slice(1)])).toEqual([]);
    expect(actionsOf(daemonSet(), THREE, [pod("n1", { ready: false, revision: "old" }), ...old.slice(1)])).toEqual([
      "delete agent-n1",
    ]);
    expect(actionsOf(daemonSet(), THREE, [pod("n1"), ...old.slice(1)], ["n1"])).toEqual([]);
    const many = { updateStrategy: { rollingUpdate: { maxUnavailable: "50%" } } };
    expect(actionsOf(daemonSet(many), THREE, old)).toHaveLength(2);
    expect(actionsOf(daemonSet({ updateStrategy: { type: "OnDelete" } }), THREE, old)).toEqual([]);
  });

  it("replaces only the pods of a failed update after a rollback", () => {
    const pods = [pod("n1", { ready: false, revision: "failed" }), pod("n2"), pod("n3")];
    expect(actionsOf(daemonSet(), THREE, pods)).toEqual(["delete agent-n1"]);
  });

  it("replaces a finished pod after a delay", () => {
    const ended = pod("n1", { phase: "Failed", ready: false });
    expect(decide(daemonSet(), [node("n1")], [ended])).toMatchObject({ actions: [], requeueAfterMs: 5_000 });
    expect(decide(daemonSet(), [node("n1")], [ended], [], NOW + 5_000).actions).toMatchObject([{ type: "delete" }]);
  });

  it("counts nodes in its status", () => {
    const tainted = node("n4", { taints: [{ key: "gpu", effect: "NoSchedule" }] });
    const pods = [pod("n1"), pod("n2", { ready: false, revision: "old" }), pod("n4")];
    expect(decide(daemonSet(), [...THREE, tainted], pods).status).toEqual({
      desiredNumberScheduled: 3,
      currentNumberScheduled: 2,
      numberMisscheduled: 1,
      numberReady: 1,
      numberAvailable: 1,
      numberUnavailable: 2,
      updatedNumberScheduled: 1,
      observedGeneration: 1,
    });
  });
});

it("assigns a pod to its node by affinity, in addition to the template's preferences", () => {
  const preferred = { preferredDuringSchedulingIgnoredDuringExecution: [] };
  const spec = specFor({ containers: [], affinity: { nodeAffinity: preferred } }, "n7");
  expect(spec.affinity?.nodeAffinity).toMatchObject(preferred);
  expect(nodeOfDaemonPod({ metadata: { name: "p" }, spec })).toBe("n7");
  expect(spec.tolerations).toContainEqual({
    key: "node.kubernetes.io/unreachable",
    operator: "Exists",
    effect: "NoExecute",
  });
});
