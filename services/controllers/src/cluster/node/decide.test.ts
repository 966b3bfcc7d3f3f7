import { NODE_LEASE_MS, type Node, type Pod, type Taint, type Toleration } from "@trireme/api";
import { FENCED_PODS } from "@trireme/contracts";
import { inLinearTime } from "@trireme/fixtures";
import { describe, expect, it } from "vitest";
import { type NodeAction, type NodeObserved, decideNode, decideStranded } from "./decide.ts";
import { HEARTBEAT_GRACE_MS, NodeHealth } from "./health.ts";

const NOW = Date.parse("2026-11-22T10:00:00Z");
const unreachable = (effect: string): Taint => ({ key: "node.kubernetes.io/unreachable", effect });

function node(ready: string | undefined, taints: Taint[] = [], unschedulable = false): Node {
  return {
    metadata: { name: "n1" },
    spec: { taints, ...(unschedulable ? { unschedulable } : {}) },
    status: ready === undefined ? {} : { conditions: [{ type: "Ready", status: ready }] },
  };
}

function withCondition(type: string, status: string, taint?: string, reason = ""): Node {
  const taints = taint === undefined ? [] : [{ key: `node.kubernetes.io/${taint}`, effect: "NoSchedule" }];
  const healthy = node("True", taints);
  return { ...healthy, status: { conditions: [...healthy.status!.conditions!, { type, status, reason }] } };
}

function pod(name: string, tolerations: Toleration[] = []): Pod {
  return { metadata: { name, uid: name }, spec: { containers: [], tolerations, nodeName: "n1" } };
}

function decide(one: Node, change: Partial<NodeObserved> = {}) {
  const observed = {
    node: one,
    pods: [],
    msUntilLost: 3000,
    msUntilFenced: Infinity,
    volumeFence: () => undefined,
    massLoss: false,
    evictionDelayMs: 0,
    taintedSince: () => NOW,
    defaultTolerationSeconds: 5,
  };
  return decideNode({ ...observed, ...change }, NOW);
}

function taintsOf(actions: readonly NodeAction[]): string[] | undefined {
  const action = actions.find((one) => one.type === "taints");
  return action?.type === "taints"
    ? action.taints.map((taint) => `${taint.key.split("/")[1]}:${taint.effect}`)
    : undefined;
}

function evicted(actions: readonly NodeAction[]): string[] {
  return actions.flatMap((one) => (one.type === "evict" ? [one.pod.metadata.name] : []));
}

describe("decideNode", () => {
  it("changes nothing for a healthy node and requeues for when it could be unreachable", () => {
    expect(decide(node("True"))).toEqual({ actions: [], becameLost: false, requeueAfterMs: 3000 });
  });

  it("evicts a fenced pod that no StatefulSet controls only once the node has killed it", () => {
    const { spec, status } = node("Unknown");
    const metadata = { name: "n1", annotations: { [FENCED_PODS]: "v1 12 fenced" } };
    const cut = { metadata, spec, status: { ...status, nodeInfo: { kubeletVersion: "v1" } } } as unknown as Node;
    const observed = { pods: [pod("fenced"), pod("other")], msUntilLost: 0, defaultTolerationSeconds: 0 };
    const waiting = decide(cut, { ...observed, msUntilFenced: 700 });
    expect([evicted(waiting.actions), waiting.requeueAfterMs]).toEqual([["other"], 700]);
    expect(evicted(decide(cut, { ...observed, msUntilFenced: 0 }).actions)).toEqual(["fenced", "other"]);
  });

  it.each([
    ["complete", "other", true, "forceDelete"],
    ["pending", "other", false, "evict"],
    ["impossible", "p", false, "evict"],
    [undefined, "p", true, "forceDelete"],
    [undefined, "other", false, "forceDelete"],
  ] as const)(
    "with the volume fence %s and a killed pod %s, deletes p by force: %s",
    (fence, uid, forces, stranded) => {
      const metadata = { name: "n1", annotations: { [FENCED_PODS]: `v1 12 ${uid}` } };
      const cut = {
        metadata,
        status: { ...node("Unknown").status, nodeInfo: { kubeletVersion: "v1" } },
      } as unknown as Node;
      const pods = [{ ...pod("p"), metadata: { name: "p", uid: "p", deletionGracePeriodSeconds: 30 } }];
      const { actions } = decide(cut, { pods, msUntilLost: 0, msUntilFenced: 0, volumeFence: () => fence });
      expect(actions.some(({ type }) => type === "forceDelete")).toBe(forces);
      expect(decideStranded([pod("p")], () => fence)).toMatchObject([{ type: stranded }]);
    },
  );

  it("deletes terminating pods by force only if the node is both out of service and not ready", () => {
    const taint = { key: "node.kubernetes.io/out-of-service", effect: "NoExecute" };
    const metadata = { name: "p", deletionTimestamp: "2026-11-22T10:00:00Z", deletionGracePeriodSeconds: 30 };
    const pods = [{ ...pod("p"), metadata }];
    const forces = (one: Node): boolean => decide(one, { pods }).actions.some(({ type }) => type === "forceDelete");
    expect([node("Unknown", [taint]), node("True", [taint]), node("Unknown")].map(forces)).toEqual([
      true,
      false,
      false,
    ]);
  });

  it("sets the conditions of an unreachable node to Unknown and taints it in one reconciliation", () => {
    const { actions, becameLost } = decide(node("True"), { msUntilLost: 0 });
    expect(becameLost).toBe(true);
    const conditions = actions.find((one) => one.type === "conditions");
    expect(conditions?.type === "conditions" && conditions.conditions[0]).toMatchObject({
      type: "Ready",
      status: "Unknown",
      reason: "NodeStatusUnknown",
      message: "Kubelet stopped posting node status.",
    });
    expect(taintsOf(actions)).toEqual(["unreachable:NoSchedule", "unreachable:NoExecute"]);
  });

  it.each<[string, Node, Partial<NodeObserved>, string[] | undefined]>([
    ["not ready", node("False"), {}, ["not-ready:NoSchedule", "not-ready:NoExecute"]],
    ["never reported", node(undefined), {}, ["not-ready:NoSchedule"]],
    ["ready again", node("True", [unreachable("NoSchedule"), unreachable("NoExecute")]), {}, []],
    ["cordoned", node("True", [], true), {}, ["unschedulable:NoSchedule"]],
    ["short of memory", withCondition("MemoryPressure", "True"), {}, ["memory-pressure:NoSchedule"]],
    ["short of process ids", withCondition("PIDPressure", "True"), {}, ["pid-pressure:NoSchedule"]],
    [
      "low on disk space",
      withCondition("DiskPressure", "True", "disk-pressure", "DiskIsLow"),
      {},
      ["disk-pressure:PreferNoSchedule"],
    ],
    ["no longer short of disk space", withCondition("DiskPressure", "False", "disk-pressure"), {}, []],
    [
      "reachable, with a taint of another owner",
      node("True", [{ key: "a/dedicated", effect: "NoSchedule" }, unreachable("NoExecute")]),
      {},
      ["dedicated:NoSchedule"],
    ],
    [
      "still unreachable",
      node("Unknown", [unreachable("NoSchedule"), unreachable("NoExecute")]),
      { msUntilLost: -1 },
      undefined,
    ],
    [
      "reachable again, without a new status",
      node("Unknown", [unreachable("NoSchedule"), unreachable("NoExecute")]),
      {},
      undefined,
    ],
  ])("updates the taints of a node that is %s", (_name, one, change, expected) => {
    expect(taintsOf(decide(one, change).actions)).toEqual(expected);
  });

  it("marks the pods of an unreachable node once, and records which were ready", () => {
    const of = (name: string, status: string, phase = "Running", reason = ""): Pod => ({
      ...pod(name),
      status: { phase, conditions: [{ type: "Ready", status, reason }] },
    });
    const marked = ["NodeNotReady", "NodeLost"].map((reason) => of(reason, "False", "Running", reason));
    const pods = [of("ready", "True"), of("unready", "False"), of("over", "True", "Succeeded"), pod("new"), ...marked];
    const unready = (one: Node, change: Partial<NodeObserved>) =>
      decide(one, { pods, taintedSince: () => NOW, ...change }).actions.flatMap((action) =>
        action.type === "unready" ? [[action.pod.metadata.name, action.condition.status, action.condition.reason]] : [],
      );
    expect(unready(node("True"), { msUntilLost: 0 })).toEqual([
      ["ready", "False", "NodeNotReady"],
      ["unready", "False", "NodeLost"],
      ["new", "False", "NodeLost"],
    ]);
    expect(unready(node("Unknown"), { msUntilLost: -1, massLoss: true })).toHaveLength(3);
    expect(unready(node("False"), {})).toEqual([]);
    expect(unready(node("True"), {})).toEqual([]);
  });

  it("evicts after the pod's own toleration, or the cluster's default", () => {
    const lost = node("Unknown", [unreachable("NoSchedule"), unreachable("NoExecute")]);
    const key = "node.kubernetes.io/unreachable";
    const pods = [
      pod("default"),
      pod("long", [{ key, operator: "Exists", effect: "NoExecute", tolerationSeconds: 60 }]),
      pod("for-ever", [{ key, operator: "Exists" }]),
      pod("everything", [{ operator: "Exists" }]),
      pod("none", [{ key, operator: "Exists", tolerationSeconds: 0 }]),
      { ...pod("ending"), metadata: { name: "ending", deletionTimestamp: "2026-11-22T10:00:00Z" } },
    ];
    const at = (seconds: number) => decide(lost, { msUntilLost: -1, pods, taintedSince: () => NOW - seconds * 1000 });
    expect(evicted(at(0).actions)).toEqual(["none"]);
    expect(at(0).requeueAfterMs).toBe(5000);
    expect(evicted(at(5).actions)).toEqual(["default", "none"]);
    expect(at(5).requeueAfterMs).toBe(55_000);
    expect(evicted(at(60).actions)).toEqual(["default", "long", "none"]);
  });

  it("leaves the pods of a node that shuts down to its agent", () => {
    const taints = [{ key: "node.kubernetes.io/not-ready", effect: "NoExecute" }];
    const observed = { pods: [pod("a")], taintedSince: () => NOW - 60_000 };
    expect(evicted(decide(node("False", taints), observed).actions)).toEqual(["a"]);
    const conditions = [{ type: "Ready", status: "False", message: "node is shutting down" }];
    expect(evicted(decide({ ...node("False", taints), status: { conditions } }, observed).actions)).toEqual([]);
  });

  it("evicts no pod once the taint is removed, even after its toleration", () => {
    const maintenance = { key: "maintenance", effect: "NoExecute" } as const;
    const pods = [pod("a", [{ key: "maintenance", operator: "Exists", tolerationSeconds: 10 }])];
    const observed = { pods, taintedSince: () => NOW - 11_000 };
    expect(evicted(decide(node("True", [maintenance]), observed).actions)).toEqual(["a"]);
    expect(decide(node("True"), observed).actions).toEqual([]);
  });

  it("stops evictions while most nodes are unreachable, except for other NoExecute taints", () => {
    const lost = node("Unknown", [unreachable("NoSchedule"), unreachable("NoExecute")]);
    const change = { msUntilLost: -1, pods: [pod("a")], massLoss: true, taintedSince: () => 0 };
    expect(decide(lost, change).actions.map(({ type }) => type)).toEqual(["unready"]);
    const drained = node("True", [{ key: "maintenance", effect: "NoExecute" }]);
    expect(evicted(decide(drained, { ...change, msUntilLost: 3000 }).actions)).toEqual(["a"]);
  });
});

describe("NodeHealth", () => {
  function three(): NodeHealth {
    const health = new NodeHealth();
    for (const name of ["a", "b", "c"]) {
      health.add(name, 0);
      health.heartbeat(name, 0);
    }
    return health;
  }

  it("reports a node as lost that stops sending heartbeats while others continue", () => {
    const health = three();
    for (let t = 1000; t <= 5000; t += 1000) for (const name of ["a", "b"]) health.heartbeat(name, t);
    expect(health.msUntilLost("c", 4000)).toBe(1000);
    expect(health.msUntilLost("c", 5000)).toBe(0);
    expect(health.msUntilLost("a", 5000)).toBe(HEARTBEAT_GRACE_MS);
  });

  it("checks a heartbeat in constant time, and finds the lost nodes in linear time", () => {
    const health = new NodeHealth();
    const names = Array.from({ length: 60_000 }, (_, i) => `node${i}`);
    for (const name of names) {
      health.add(name, 0);
      health.heartbeat(name, 0);
    }
    inLinearTime(() => {
      for (const name of names.slice(8000)) if (health.msUntilLost(name, 4000) > 0) health.heartbeat(name, 4000);
      expect(health.silentNodes(5000).size).toBe(8000);
    });
  });

  it("counts all nodes as silent if this server is cut off, although only the first one is lost", () => {
    const health = new NodeHealth();
    for (const [i, name] of ["a", "b"].entries()) {
      health.add(name, 0);
      health.heartbeat(name, 900 * i);
    }
    expect(health.msUntilLost("a", 5000)).toBe(0);
    expect(health.msUntilLost("b", 6000)).toBeGreaterThan(0);
    expect([...health.silentNodes(6000)]).toEqual(["a", "b"]);
  });

  it("tolerates the rare heartbeats of the only node, also while a second one joins", () => {
    const health = new NodeHealth();
    health.add("a", 0);
    health.heartbeat("a", 0);
    expect([...health.silentNodes(9000)]).toEqual([]);
    health.add("b", 9000);
    health.heartbeat("b", 9000);
    expect(health.msUntilLost("a", 9000)).toBeGreaterThan(0);
    health.heartbeat("a", 10_000);
    health.heartbeat("b", 15_000);
    expect(health.msUntilLost("a", 15_000)).toBe(0);
  });

  it("uses Leases if most nodes stop sending heartbeats at once", () => {
    const health = three();
    health.heartbeat("a", 6000);
    expect(health.msUntilLost("b", 6000)).toBe(NODE_LEASE_MS - 6000);
    health.lease("b", "t1", 10_000);
    expect(health.msUntilLost("b", 10_000)).toBe(NODE_LEASE_MS);
    health.lease("b", "t1", 20_000);
    expect(health.msUntilLost("b", 50_000)).toBe(0);
  });

  it("uses Leases if the nodes of one NATS server stop sending heartbeats, but not after they are lost", () => {
    const health = new NodeHealth();
    const names = Array.from({ length: 60 }, (_, i) => `node${i}`);
    for (const [i, name] of names.entries()) {
      health.add(name, 0);
      health.heartbeat(name, i < 20 ? 50 * i : 5000);
    }
    expect(health.msUntilLost("node0", 5000)).toBe(NODE_LEASE_MS - 5000);
    for (const name of names.slice(20)) health.heartbeat(name, name === "node59" ? 45_000 : 50_000);
    expect([...health.silentNodes(50_000)]).toEqual([...names.slice(0, 20), "node59"]);
  });

  it("does not count missing heartbeats while the bus is disconnected", () => {
    const health = three();
    health.busDisconnected();
    expect(health.msUntilLost("a", 6000)).toBe(NODE_LEASE_MS - 6000);
    for (const name of ["a", "b", "c"]) health.heartbeat(name, 7000);
    expect(health.msUntilLost("a", 7000)).toBe(HEARTBEAT_GRACE_MS);
  });

  it("uses the longer grace period for a node that reaches only the API", () => {
    const health = three();
    for (let t = 1000; t <= 9000; t += 1000) for (const name of ["a", "b"]) health.heartbeat(name, t);
    health.lease("c", "t1", 4000);
    expect(health.msUntilLost("c", 9000)).toBe(NODE_LEASE_MS - 5000);
  });

  it("restarts the grace periods when a term begins", () => {
    const health = three();
    health.restartGracePeriods(100_000);
    expect(health.msUntilLost("a", 100_000)).toBe(HEARTBEAT_GRACE_MS);
  });

  it("uses the grace period of Leases during a planned restart of the agent", () => {
    const health = three();
    health.restarting("c", true, 0);
    for (const name of ["a", "b"]) health.heartbeat(name, 12_000);
    expect(health.msUntilLost("c", 12_000)).toBe(NODE_LEASE_MS - 12_000);
    health.restarting("c", false, 12_000);
    health.heartbeat("c", 12_000);
    expect(health.msUntilLost("c", 12_000)).toBe(HEARTBEAT_GRACE_MS);
  });

  it("counts any changed timestamp in the status as an update of the node", () => {
    const health = new NodeHealth();
    health.status("a", "2001-01-01T00:00:00Z", 0);
    health.status("a", "2001-01-01T00:00:10Z", 30_000);
    expect(health.msUntilLost("a", 30_000)).toBe(NODE_LEASE_MS);
    health.status("a", "2001-01-01T00:00:10Z", 60_000);
    expect(health.msUntilLost("a", 60_000)).toBe(10_000);
  });
});

it("deletes the replicas that a shutdown has ended, once their node is ready again", () => {
  const failed = (name: string, reason: string, kind: string): Pod => {
    const ownerReferences = [{ apiVersion: "apps/v1", kind, name: "owner", uid: "owner", controller: true }];
    return { ...pod(name), metadata: { name, ownerReferences }, status: { phase: "Failed", reason } };
  };
  const pods = [
    failed("ended", "Terminated", "ReplicaSet"),
    failed("rejected", "NodeShutdown", "ReplicaSet"),
    failed("evicted", "Evicted", "ReplicaSet"),
    failed("job", "Terminated", "Job"),
  ];
  const deleted = (ready: string): string[] =>
    decide(node(ready), { pods }).actions.flatMap((one) => (one.type === "forceDelete" ? [one.pod.metadata.name] : []));
  expect([deleted("False"), deleted("True")]).toEqual([[], ["ended", "rejected"]]);
});
