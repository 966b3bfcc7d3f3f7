import { CONFIGMAPS, DEPLOYMENTS, type KubeObject, NODES, PODS, type Pod } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { DEPENDS_ON, NAME_LABEL, ON_SUCCESS, WARM_UP_SECONDS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { diagnose } from "./diagnose.ts";
import { type Facts, gatherFacts } from "./facts.ts";
import { sh } from "./fixes.ts";
import { nodesToCheck, withNetwork } from "./network.ts";

function pod(name: string, spec: object, status: object = {}, annotations = {}): Pod {
  const metadata = { name, namespace: "shop", uid: name, labels: { [NAME_LABEL]: name }, annotations };
  return { kind: "Pod", metadata, spec: { containers: [{ name: "app" }], ...spec }, status } as Pod;
}

it("quotes values for the shell", () => {
  expect(sh`push ${"\u001b]\n"}`).toBe("push '?]?'");
  expect(sh`push ${"a:1"} ${"x'; reboot"} ${{ a: "$(b)" }}`).toBe(`push a:1 'x'\\''; reboot' '{"a":"$(b)"}'`);
});

it("quotes the scheduler if the caller cannot read other namespaces", async () => {
  const message = "0/3 nodes are available preemption: 3 Preemption is not helpful for scheduling.";
  const pending = pod("api", {}, { conditions: [{ type: "PodScheduled", message }] });
  const list = async (resource: unknown, namespace: string | undefined): Promise<KubeObject[]> => {
    if (namespace === undefined) throw new TriremeError("Forbidden", "forbidden");
    return resource === PODS ? [pending] : [];
  };
  expect(diagnose(await gatherFacts(list, "shop", 0), PODS, pending).details).toEqual(["0/3 nodes are available"]);
});

it("pauses while it builds the scheduler's state", async () => {
  const pods = [pod("api", {}), pod("db", { nodeName: "node1" })];
  let pauses = 0;
  const list = async (resource: unknown): Promise<KubeObject[]> => (resource === PODS ? pods : []);
  const facts = await gatherFacts(list, "shop", 0, { pause: () => void pauses++ });
  expect(pauses).toBe(pods.length);
  expect(diagnose(facts, PODS, pods[0]!).message).toContain("the cluster has none");
});

it("proposes to run pods on the server if the cluster has no nodes", async () => {
  const pending = pod("api", {});
  const facts = await gatherFacts(async (resource) => (resource === PODS ? [pending] : []), "shop", 0);
  const commands = diagnose(facts, PODS, pending).fixes.map(({ command }) => command);
  expect(commands).toEqual(["tri server --with-node --install", "tri cluster token create"]);
});

it.each([
  ["of a manifest", {}, "node1: had untolerated taint(s)"],
  ["of a compose file", { [WARM_UP_SECONDS]: "6" }, "node1: down, unhealthy or reserved"],
])("words the reason of each node for the user %s", async (_, annotations, detail) => {
  const pending = pod("api", {}, {}, annotations);
  const taints = [{ key: "node.kubernetes.io/unreachable", effect: "NoSchedule" }];
  const node = { kind: "Node", metadata: { name: "node1" }, spec: { taints }, status: { allocatable: { pods: "9" } } };
  const list = async (resource: unknown): Promise<KubeObject[]> =>
    resource === PODS ? [pending] : resource === NODES ? [node] : [];
  expect(diagnose(await gatherFacts(list, "shop", 0), PODS, pending)).toMatchObject({
    message: "does not fit on any node: node1 takes no new pods (unreachable)",
    details: [detail],
  });
});

function avoids(service: string): object {
  const term = { labelSelector: { matchLabels: { [NAME_LABEL]: service } }, topologyKey: "host" };
  return { affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } } };
}

it.each([
  { plain: "cordoned", ofNode: { unschedulable: true } },
  { plain: "didn't match the pod's placement", ofPod: { nodeSelector: { disk: "fast" } } },
  { plain: "had a pod that excludes this one", ofPod: avoids("db") },
  { plain: "had a pod that excludes this one", ofOther: avoids("api") },
])("has plain words for what the scheduler reports: $plain", async ({ plain, ofNode = {}, ofOther, ofPod = {} }) => {
  const pods = [pod("api", ofPod, {}, { [WARM_UP_SECONDS]: "6" }), pod("db", { nodeName: "node1", ...ofOther })];
  const metadata = { name: "node1", labels: { host: "node1" } };
  const node = { kind: "Node", metadata, spec: ofNode, status: { allocatable: { pods: "9" } } };
  const list = async (resource: unknown): Promise<KubeObject[]> =>
    resource === PODS ? pods : resource === NODES ? [node] : [];
  const { details } = diagnose(await gatherFacts(list, "shop", 0), PODS, pods[0]!);
  expect(details).toEqual([expect.stringContaining(`node1: ${plain}`)]);
});

it("follows dependencies to a failed node, and stops at cycles", async () => {
  const waiting = (name: string, on: string): Pod =>
    pod(name, { schedulingGates: [{ name: DEPENDS_ON }] }, {}, { [DEPENDS_ON]: on });
  const pods = [waiting("web", "api"), waiting("api", "db,api"), pod("db", { nodeName: "node1" })];
  const lists = new Map<unknown, KubeObject[]>([
    [PODS, pods],
    [NODES, [{ metadata: { name: "node1" } }]],
  ]);
  const facts = await gatherFacts(async (resource) => lists.get(resource) ?? [], "shop", 0);
  expect(diagnose(facts, PODS, pods[0]!).causes).toMatchObject([
    { object: "pod/api", causes: [{ object: "pod/db", causes: [{ object: "node/node1", healthy: false }] }] },
  ]);
});

it.each([
  ["PullImage", ["kubectl patch", "tri image"]],
  ["Authenticate", ["kubectl patch", "tri image", "tri login"]],
  ["RefreshImage", ["kubectl patch", "kubectl patch", "tri image"]],
])("selects the fixes for a failed pull by the action of its event: %s", (action, commands) => {
  const containerStatuses = [{ name: "app", state: { waiting: { reason: "ImagePullBackOff" } } }];
  const failing = pod("api", { nodeName: "node1" }, { containerStatuses });
  const events = [{ type: "Warning", involvedObject: { uid: "api" }, action, message: "the cause" }];
  const { details, fixes } = diagnose({ now: 0, events } as unknown as Facts, PODS, failing);
  expect(details).toEqual(["the cause"]);
  expect(fixes.map(({ command }) => command.split(" ", 2).join(" "))).toEqual(commands);
});

it("reports a container that is ready between two crashes", () => {
  const state = { running: { startedAt: new Date(0).toISOString() } };
  const containerStatuses = [
    { name: "app", ready: true, restartCount: 2, state, lastState: { terminated: { exitCode: 3 } } },
  ];
  const crashing = pod(
    "api",
    { nodeName: "n" },
    { conditions: [{ type: "Ready", status: "True" }], containerStatuses },
  );
  expect(diagnose({ now: 5000 }, PODS, crashing).message).toBe('keeps restarting: container "app" exited with code 3');
  expect(diagnose({ now: 600_000 }, PODS, crashing).healthy).toBe(true);
});

it.each([
  ["complete", "has completed"],
  ["stop", 'has ended: container "app" exited with code 0, and is not restarted'],
])("reports a container that stays ended: %s", (onSuccess, message) => {
  const containerStatuses = [{ name: "app", ready: onSuccess === "complete", state: { terminated: { exitCode: 0 } } }];
  const spec = { nodeName: "n", restartPolicy: "Always" };
  const ended = pod("api", spec, { containerStatuses }, { [`${ON_SUCCESS}app`]: onSuccess });
  expect(diagnose({ now: 0 }, PODS, ended).message).toBe(message);
});

it.each([
  ["readiness probe", {}],
  ["healthcheck", { [WARM_UP_SECONDS]: "6" }],
])("names a failing %s in the words of the pod's file", (check, annotations) => {
  const containers = [{ name: "app", readinessProbe: { exec: { command: ["false"] } } }];
  const containerStatuses = [{ name: "app", state: { running: {} } }];
  const unready = pod("api", { nodeName: "n", containers }, { containerStatuses });
  unready.metadata.annotations = annotations;
  const event = {
    type: "Warning",
    involvedObject: { uid: "api" },
    reason: "Unhealthy",
    message: "Readiness probe failed",
  };
  expect(diagnose({ now: 0, events: [event] } as unknown as Facts, PODS, unready).message).toContain(`the ${check} of`);
});

it.each([
  ["a manifest", {}, undefined, "tri delete pod api -n shop"],
  ["a compose file", { [WARM_UP_SECONDS]: "6" }, "api", "tri start api -p shop"],
])("names a service of %s in its own words", (_, marker, subject, command) => {
  const containerStatuses = [{ name: "app", state: { terminated: { exitCode: 0 } } }];
  const ended = pod("api", { nodeName: "n" }, { containerStatuses }, { ...marker, [`${ON_SUCCESS}app`]: "stop" });
  expect(diagnose({ now: 0 }, PODS, ended).fixes[0]!.command).toBe(command);
  const workload = { metadata: { name: "api" }, spec: { template: ended } };
  const diagnosis = diagnose({ now: 0 }, DEPLOYMENTS, workload);
  expect([diagnosis.object, diagnosis.subject]).toEqual(["deployment/api", subject]);
});

it("rejects other resources", () => {
  expect(() => diagnose({ now: 0 }, CONFIGMAPS, { metadata: { name: "a" } })).toThrow("supported resources: pods");
});

it("reports no health for a ready pod on a node whose network fails", () => {
  const ready = { conditions: [{ type: "Ready", status: "True" }] };
  const containerStatuses = [{ name: "app", ready: true }];
  const api = pod("api", { nodeName: "node1" }, { ...ready, phase: "Running", containerStatuses });
  const facts = { now: 0, pods: [api], nodes: [{ metadata: { name: "node1" }, status: ready }] } as Facts;
  const selecting = (selector: object) => ({ metadata: { name: "api" }, spec: { selector } });
  expect(nodesToCheck(facts, "Service", selecting({ [NAME_LABEL]: "api" }))).toEqual(["node1"]);
  expect(nodesToCheck(facts, "Deployment", selecting({ matchLabels: { [NAME_LABEL]: "db" } }))).toEqual([]);
  const after = (status: "failed" | "skipped") =>
    withNetwork(
      diagnose(facts, PODS, api),
      new Map([["node1", { paths: [{ path: "p", status, message: "m" }], droppedBy: [] }]]),
    );
  expect(after("skipped").healthy).toBe(true);
  expect(after("failed")).toMatchObject({ healthy: false, causes: [{ object: "node/node1", details: ["p: m"] }] });
});
