import { FENCING, LEAVING, type Pod, type ReplicaSet, SINGLETON, WARM_UP_SECONDS, formatTime } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { LEAVING_MS, PORTS_CLOSED } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { decideReplicaSet, isMinorProgress, withReplicaFailure } from "./decide.ts";
import { podFromTemplate } from "./pod-from-template.ts";

const NOW = Date.parse("2026-11-22T10:00:00Z");
const OWNER = { apiVersion: "apps/v1", kind: "ReplicaSet", name: "web", uid: "rs-1", controller: true };

function replicaSet(replicas: number, minReadySeconds = 0): ReplicaSet {
  return {
    metadata: { name: "web", namespace: "default", uid: "rs-1", generation: 2 },
    spec: {
      replicas,
      minReadySeconds,
      selector: { matchLabels: { app: "web" } },
      template: { metadata: { labels: { app: "web" } }, spec: { containers: [{ name: "c" }] } },
    },
  };
}

interface PodShape {
  node?: string;
  phase?: string;
  readySince?: string;
  owner?: string | null;
  app?: string;
  deleting?: boolean;
  restarts?: number;
  created?: string;
  cost?: number;
}

function pod(name: string, shape: PodShape = {}): Pod {
  const { node = "n1", phase = "Running", owner = "rs-1" } = shape;
  return {
    metadata: {
      name,
      namespace: "default",
      uid: `uid-${name}`,
      labels: { app: shape.app ?? "web" },
      ...(owner === null ? {} : { ownerReferences: [{ ...OWNER, uid: owner }] }),
      ...(shape.deleting ? { deletionTimestamp: "2026-11-22T10:00:00Z" } : {}),
      ...(shape.created ? { creationTimestamp: shape.created } : {}),
      ...(shape.cost === undefined
        ? {}
        : { annotations: { "controller.kubernetes.io/pod-deletion-cost": String(shape.cost) } }),
    },
    spec: { containers: [], ...(node === "" ? {} : { nodeName: node }) },
    status: {
      phase,
      ...(shape.readySince
        ? { conditions: [{ type: "Ready", status: "True", lastTransitionTime: shape.readySince }] }
        : {}),
      containerStatuses: [{ name: "c", ready: false, restartCount: shape.restarts ?? 0, image: "", imageID: "" }],
    },
  };
}

function decide(set: ReplicaSet, pods: Pod[], related: Pod[] = []) {
  return decideReplicaSet({ replicaSet: set, pods, related, isLost: (node) => node === "lost" }, NOW);
}

describe("decideReplicaSet", () => {
  it.each<[string, number, Pod[], unknown[]]>([
    ["creates missing pods", 3, [pod("a")], [{ type: "create", count: 2 }]],
    ["is content", 1, [pod("a")], []],
    [
      "replaces finished and terminating pods",
      2,
      [pod("a", { phase: "Failed" }), pod("b", { deleting: true })],
      [{ type: "create", count: 2 }],
    ],
    ["ignores others' pods", 1, [pod("a", { owner: "rs-2" })], [{ type: "create", count: 1 }]],
    ["ignores finished orphans", 0, [pod("a", { owner: null, phase: "Failed" })], []],
    ["limits the number of created pods", 2000, [], [{ type: "create", count: 500 }]],
  ])("%s", (_name, replicas, pods, expected) => {
    expect(decide(replicaSet(replicas), pods).actions).toEqual(expected);
  });

  it("adopts a matching orphan and counts it; releases and replaces a pod that no longer matches", () => {
    const orphan = pod("orphan", { owner: null });
    expect(decide(replicaSet(1), [orphan]).actions).toEqual([{ type: "adopt", pod: orphan }]);
    const relabelled = pod("a", { app: "quarantine" });
    expect(decide(replicaSet(1), [relabelled]).actions).toEqual([
      { type: "release", pod: relabelled },
      { type: "create", count: 1 },
    ]);
  });

  it("changes nothing while it is terminating", () => {
    const terminating = replicaSet(3);
    terminating.metadata.deletionTimestamp = "2026-11-22T10:00:00Z";
    expect(decide(terminating, [pod("a", { owner: null })]).actions).toEqual([]);
  });

  it("deletes pods in Kubernetes' order", () => {
    const ready = "2026-11-22T09:00:00Z";
    const order = [
      pod("unscheduled", { node: "", phase: "Pending" }),
      pod("pending", { phase: "Pending" }),
      pod("not-ready"),
      pod("cheap", { readySince: ready, cost: -1 }),
      pod("crowded", { readySince: ready, node: "n2" }),
      pod("just-ready", { readySince: "2026-11-22T09:30:00Z", node: "n3" }),
      pod("restarting", { readySince: ready, node: "n4", restarts: 3 }),
      pod("young", { readySince: ready, node: "n5", created: "2026-11-22T08:00:00Z" }),
      pod("old", { readySince: ready, node: "n6", created: "2026-11-22T07:00:00Z" }),
    ];
    const related = [
      ...order,
      pod("x", { owner: "rs-2", node: "n2" }),
      pod("y", { owner: "rs-2", node: "n2" }),
      pod("z", { owner: "rs-2", node: "n2", deleting: true }),
    ];
    const shuffled = order.toReversed();
    const deleted = decide(replicaSet(0), shuffled, related).actions;
    expect(deleted.map((one) => (one.type === "delete" ? one.pod.metadata.name : one.type))).toEqual(
      order.map((one) => one.metadata.name),
    );
    expect(decide(replicaSet(7), shuffled, related).actions).toHaveLength(2);
  });

  it("counts ready and available pods, and requeues for minReadySeconds", () => {
    const pods = [
      pod("a", { readySince: "2026-11-22T09:59:00Z" }),
      pod("b", { readySince: "2026-11-22T09:59:57Z" }),
      pod("c"),
    ];
    const { status, requeueAfterMs } = decide(replicaSet(3, 10), pods);
    expect(status).toEqual({
      replicas: 3,
      terminatingReplicas: 0,
      fullyLabeledReplicas: 3,
      readyReplicas: 2,
      availableReplicas: 1,
      observedGeneration: 2,
      conditions: [],
    });
    expect(requeueAfterMs).toBe(7000);
  });

  it("does not count pods as ready whose node no longer reports", () => {
    const since = "2026-11-22T09:00:00Z";
    const { status } = decide(replicaSet(2), [
      pod("a", { readySince: since }),
      pod("b", { readySince: since, node: "lost" }),
    ]);
    expect([status.replicas, status.readyReplicas, status.availableReplicas]).toEqual([2, 1, 1]);
  });

  it("reports failed creations until they succeed", () => {
    const { status } = decide(replicaSet(1), []);
    const failed = withReplicaFailure(status, { reason: "FailedCreate", message: "quota" }, NOW);
    expect(failed.conditions).toEqual([
      {
        type: "ReplicaFailure",
        status: "True",
        reason: "FailedCreate",
        message: "quota",
        lastTransitionTime: "2026-11-22T10:00:00Z",
      },
    ]);
    expect(withReplicaFailure(failed, { reason: "FailedCreate", message: "quota" }, NOW + 5000)).toEqual(failed);
    expect(withReplicaFailure(failed, undefined, NOW).conditions).toEqual([]);
  });

  it("keeps its status if a failure differs only in the pod's random name", () => {
    const failure = (pod: string, cause: string) =>
      ({ reason: "FailedCreate", message: `pods "${pod}" is forbidden: ${cause}` }) as const;
    const failed = withReplicaFailure(decide(replicaSet(1), []).status, failure("web-g65jm", "exceeded quota"), NOW);
    expect(withReplicaFailure(failed, failure("web-z7tnw", "exceeded quota"), NOW + 5000)).toEqual(failed);
    const other = failure("web-v8fvx", "violates PodSecurity");
    expect(withReplicaFailure(failed, other, NOW).conditions).toMatchObject([other]);
  });
});

describe("podFromTemplate", () => {
  it("creates name, labels and owner reference, and limits the name to the length of a host name", () => {
    const template = { metadata: { labels: { app: "web" }, annotations: { a: "b" } }, spec: { containers: [] } };
    const name = "a".repeat(100);
    const created = podFromTemplate({ name, namespace: "default", reference: OWNER }, template, createPrng(1));
    expect(created.metadata.name).toMatch(/^a{58}[bcdfghjklmnpqrstvwxz2456789]{5}$/);
    expect(created.metadata).toMatchObject({
      labels: { app: "web" },
      annotations: { a: "b" },
      ownerReferences: [OWNER],
    });
  });
});

it.each([
  ["one more of many", { readyReplicas: 11, availableReplicas: 11 }, true],
  ["many more", { readyReplicas: 20 }, false],
  ["the last pod", { readyReplicas: 30 }, false],
  ["a pod that is no longer ready", { readyReplicas: 9 }, false],
  ["a new generation", { readyReplicas: 11, observedGeneration: 2 }, false],
  ["no change", {}, false],
])("isMinorProgress: %s", (_, change, isMinor) => {
  const before = { replicas: 30, readyReplicas: 10, availableReplicas: 10, observedGeneration: 1 };
  expect(isMinorProgress(before, { ...before, ...change })).toBe(isMinor);
});

it.each([
  ["one", []],
  ["many", [{ type: "create", count: 1 }]],
])("with %s writer of a volume, a terminating pod leads to %j", (writers, expected) => {
  const set = replicaSet(1);
  set.metadata.annotations = { "trireme.dev/writers": writers };
  set.spec.template.spec = {
    containers: [{ name: "c", volumeMounts: [{ name: "v", mountPath: "/data" }] }],
    volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }],
  };
  const actionsWith = (...pods: Pod[]) =>
    decideReplicaSet({ replicaSet: set, pods, related: [], isLost: () => false }, NOW).actions;
  expect(actionsWith(pod("a", { deleting: true }))).toEqual(expected);
  expect(actionsWith(pod("a", { deleting: true, phase: "Failed" }))).toHaveLength(1);
});

it.each([
  ["waits for its end", false, "false", []],
  ["does not wait for a lost node", true, "false", ["create"]],
  ["waits for a lost node that is fenced", true, "true", []],
])("the replacement of a singleton %s", (_, isLost, fencing, expected) => {
  const old = pod("old", { deleting: true });
  old.metadata.annotations = { [SINGLETON]: "true", [FENCING]: fencing };
  const { actions } = decideReplicaSet(
    { replicaSet: replicaSet(1), pods: [old], related: [], isLost: () => isLost },
    NOW,
  );
  expect(actions.map(({ type }) => type)).toEqual(expected);
});

describe("a leaving pod", () => {
  const serving = (name: string, node = "n1"): Pod => pod(name, { node, readySince: formatTime(NOW - 60_000) });
  const warming = pod("new", { node: "n2", readySince: formatTime(NOW - 2000) });
  const closed = serving("new", "n2");
  closed.status!.conditions!.push({ type: PORTS_CLOSED, status: "True" });

  function marked(name: string, agoMs = 0, annotations = {}): Pod {
    const one = serving(name);
    one.metadata.annotations = { [WARM_UP_SECONDS]: "6", [LEAVING]: formatTime(NOW - agoMs), ...annotations };
    return one;
  }

  const summarize = (set: ReplicaSet, pods: Pod[]): string[] =>
    decide(set, pods).actions.map((one) => `${one.type} ${"pod" in one ? one.pod.metadata.name : one.count}`);

  it.each<[string, number, Pod[], string[]]>([
    ["gets a replacement", 2, [marked("old"), serving("a")], ["create 1"]],
    ["stays while the replacement starts", 1, [marked("old"), pod("new")], []],
    ["stays while the replacement warms up", 1, [marked("old"), warming], []],
    ["stays until the replacement listens", 1, [marked("old"), closed], []],
    ["stays if the node of the replacement is lost", 1, [marked("old"), serving("new", "lost")], []],
    ["stays while another replica is down", 2, [marked("old"), pod("a"), serving("new")], []],
    ["is deleted once the replacement serves", 1, [marked("old"), serving("new")], ["delete old"]],
    ["is deleted for each replacement", 2, [marked("a"), marked("b"), serving("c"), pod("d")], ["delete a"]],
    ["is deleted in a scale-down", 0, [marked("old"), pod("new")], ["delete new", "delete old"]],
    ["outlasts a replacement that is late", 2, [marked("old", LEAVING_MS), serving("a"), warming], ["delete new"]],
    ["counts if its time is far ahead", 1, [marked("old", -3_600_000)], []],
    ["counts if its time is malformed", 1, [marked("old", 0, { [LEAVING]: "soon" })], []],
    ["counts if it must not run twice", 1, [marked("old", 0, { [SINGLETON]: "true" })], []],
  ])("%s", (_, replicas, pods, expected) => {
    expect(summarize(replicaSet(replicas, 6), pods)).toEqual(expected);
  });

  it("gets no second writer of its volume", () => {
    const writer = marked("old");
    writer.spec.volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
    expect(summarize(replicaSet(1), [writer])).toEqual([]);
  });

  it("counts if the template has the mark", () => {
    const set = replicaSet(1);
    set.spec.template.metadata!.annotations = { [LEAVING]: formatTime(NOW) };
    expect(summarize(set, [marked("old")])).toEqual([]);
  });

  it("requeues its ReplicaSet for the expiry of the mark", () => {
    expect(decide(replicaSet(1), [marked("old", 1000), pod("new")]).requeueAfterMs).toBe(LEAVING_MS - 1000);
  });
});
