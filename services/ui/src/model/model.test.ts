import type { KubeObject, Node, Pod } from "@trireme/api";
import type { ServerStatus } from "@trireme/contracts";
import type { LogLine } from "@trireme/history";
import { describe, expect, it } from "vitest";
import { projectsOf, podQueryOf } from "./projects.ts";
import { previewDrain } from "./drain.ts";
import { desiredOf, masked, mergePatch } from "./editing.ts";
import { quorumOf, transitionsOf } from "./elections.ts";
import { formatCpu, formatUser, printable } from "./format.ts";
import { DEPLOYMENTS, PODS, pathOf } from "./kinds.ts";
import { command } from "./links.ts";
import { MAX_LINES, withLines } from "./log-tail.ts";

const NOW = Date.parse("2026-01-01T12:00:00Z");
const READY = { phase: "Running", conditions: [{ type: "Ready", status: "True" }] };
const CRASHING = {
  phase: "Running",
  containerStatuses: [{ restartCount: 3, state: { waiting: { reason: "CrashLoopBackOff" } } }],
};

function deployment(name: string, replicas: number, available: number, labels = {}): KubeObject {
  const spec = { replicas, selector: { matchLabels: { app: name } }, template: {} };
  const status = { replicas, updatedReplicas: replicas, availableReplicas: available };
  return { kind: "Deployment", metadata: { namespace: "shop", name, labels }, spec, status } as KubeObject;
}

function pod(name: string, owner: string | undefined, status: object, spec = {}): Pod {
  const [kind, ownerName] = owner?.split("/") ?? [];
  const ownerReferences = owner === undefined ? [] : [{ kind, name: ownerName, uid: owner, controller: true }];
  const metadata = {
    namespace: "shop",
    name,
    uid: name,
    labels: { "pod-template-hash": "abc" },
    ownerReferences,
    creationTimestamp: "2026-01-01T11:59:30Z",
  };
  return { kind: "Pod", metadata, spec: { containers: [{ name: "main" }], ...spec }, status } as unknown as Pod;
}

function servers(...roles: (string | undefined)[]): ServerStatus[] {
  const term = roles.indexOf("leader") + 1;
  return roles.map(
    (role, i) => ({ name: `s${i + 1}`, address: "", isLearner: false, raft: role && { role, term } }) as ServerStatus,
  );
}

describe("projects", () => {
  const partOf = { "app.kubernetes.io/part-of": "shop" };

  it("groups workloads by label, with their pods, and puts failures first", () => {
    const services = [{ name: "api", kind: "Deployment", state: "Down", ready: 0, desired: 1 }];
    const applications = [
      { name: "shop", state: "Down", since: "", services },
      { name: "admin", state: "Healthy", since: "" },
    ];
    const projects = projectsOf(
      [
        deployment("admin", 1, 1),
        deployment("web", 1, 1, partOf),
        deployment("api", 1, 0, partOf),
        pod("web-abc-1", "ReplicaSet/web-abc", READY),
        pod("api-abc-1", "ReplicaSet/api-abc", CRASHING),
        pod("debug", undefined, READY),
      ],
      [{ metadata: { name: "shop" }, applications }],
      NOW,
    );
    expect(projects.map(({ name, status }) => `${name} ${status.label}`)).toEqual([
      "shop Down",
      "admin Healthy",
      "debug Unknown",
    ]);
    expect(projects[0]!.workloads.map(({ pods }) => pods.length)).toEqual([1, 1]);
    expect(podQueryOf(projects[0]!.workloads)).toEqual({ labelSelector: ["app=api", "app=web"] });
    expect(projects[0]!.workloads.map(({ status }) => status.tone)).toEqual(["failed", "idle"]);
  });

  it("groups the pods of an unknown controller by its name", () => {
    const pods = ["db-1", "db-2"].map((name) => pod(name, "Cluster/db", READY));
    expect(projectsOf(pods, [], NOW).map(({ name, workloads }) => [name, workloads.length])).toEqual([["db", 2]]);
  });
});

describe("servers", () => {
  it.each([
    [servers("leader", "follower", "follower"), "The cluster can lose 1 server."],
    [servers("leader", "follower", undefined), "The cluster cannot lose another server."],
    [servers("candidate", "candidate", undefined), "Electing a leader."],
    [servers("candidate", undefined, undefined), "No quorum: 1 of 3 servers respond, and 2 are needed."],
    [[{ ...servers(undefined)[0]!, version: "1", isSlow: true }], "s1 is slow."],
  ])("states the quorum", (all, label) => expect(quorumOf(all).label).toBe(label));

  it("reports an election that has happened between two observations", () => {
    expect(
      transitionsOf(servers("leader", "follower"), servers(undefined, "leader")).map(({ label }) => label),
    ).toEqual(["s1, the leader, has stopped responding.", "s2 was elected leader for term 2."]);
  });
});

it("previews a drain with the room that earlier moves take", () => {
  const allocatable = { cpu: "1", memory: "1Gi", pods: "10" };
  const nodes = ["a", "b"].map((name) => ({ metadata: { name }, spec: {}, status: { allocatable } }) as Node);
  const spec = { nodeName: "a", containers: [{ name: "main", resources: { requests: { cpu: "600m" } } }] };
  const pods = ["ReplicaSet/x", "ReplicaSet/y", "DaemonSet/z", undefined].map((owner, i) =>
    pod(`p${i}`, owner, READY, spec),
  );
  expect(previewDrain({ nodes, pods }, nodes[0]!).map(({ to, note }) => to ?? note)).toEqual([
    "b",
    expect.stringMatching(/^Stays pending: .*Insufficient cpu/),
    "Stays: it belongs to a DaemonSet.",
    "Is not replaced: it has no controller.",
  ]);
});

describe("editing", () => {
  it("patches only what has changed", () => {
    expect(mergePatch({ a: { b: 1, c: 2 }, d: [1], e: 1 }, { a: { b: 1, c: 3 }, d: [1], constructor: 1 })).toEqual({
      a: { c: 3 },
      e: null,
      constructor: 1,
    });
    expect(mergePatch([{ a: 1, b: 2 }], [{ b: 2, a: 1 }])).toBeUndefined();
  });

  it("shows no value of a Secret, also not that of its last apply", () => {
    const secret = (data: object): KubeObject => {
      const annotations = { "kubectl.kubernetes.io/last-applied-configuration": JSON.stringify(data) };
      return { kind: "Secret", metadata: { name: "s", annotations }, data } as KubeObject;
    };
    expect(masked(desiredOf(secret({ a: "eA==", b: "eQ==" })), secret({ a: "eA==" }))).toEqual({
      kind: "Secret",
      metadata: { name: "s" },
      data: { a: "(hidden)", b: "(hidden, changed)" },
    });
  });
});

describe("log lines", () => {
  const line = (second: number, pod = "a"): LogLine => ({
    time: String(second).padStart(6, "0"),
    pod,
    container: "",
    stream: "stdout",
    text: "",
  });

  it("adds late lines in order, and none twice", () => {
    const lines = [line(1), line(3)];
    expect(withLines(lines, [line(2, "b"), line(3), line(4)])).toEqual([line(1), line(2, "b"), line(3), line(4)]);
    expect(withLines(lines, [line(3)])).toBe(lines);
  });

  it("keeps the newest", () => {
    const lines = Array.from({ length: MAX_LINES }, (_, i) => line(i));
    expect(withLines(lines, [line(MAX_LINES)])).toEqual([...lines.slice(1), line(MAX_LINES)]);
  });
});

it("makes text from objects harmless in pages, commands and paths", () => {
  expect(printable("\u001b[31mred\u001b[0m \u001b[2J\u202e\r")).toBe("red ␛[2J\ufffd");
  expect(command("tri", "get", "role/a b'$(x)")).toBe(String.raw`tri get 'role/a b'\''$(x)'`);
  expect([pathOf(PODS), pathOf(DEPLOYMENTS, "shop", "a/../b?")]).toEqual([
    "/api/v1/pods",
    "/apis/apps/v1/namespaces/shop/deployments/a%2F..%2Fb%3F",
  ]);
  expect(formatUser("system:serviceaccount:trireme-users:user.shop.dana.1a2b3c4d")).toBe("dana");
});

it("shows CPU in cores", () => {
  expect([23, 1000, 3840].map(formatCpu)).toEqual(["0.023 cores", "1 core", "3.8 cores"]);
});
