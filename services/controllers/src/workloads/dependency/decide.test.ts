import type { Pod } from "@trireme/api";
import {
  DEPENDS_ON,
  NAME_LABEL,
  ON_FAILURE,
  PRIMARY_LABELS,
  REPLICATED_CLAIM,
  STANDBYS_LABEL,
  STOPPED,
} from "@trireme/contracts";
import { expect, it } from "vitest";
import { type DependencyState, decideGate } from "./decide.ts";

const metadata = { name: "db", labels: { [NAME_LABEL]: "db" }, generation: 2 };
const terminating = { ...metadata, deletionTimestamp: "2026-01-01T00:00:00Z" };
const pending = { metadata, status: { phase: "Pending" } };
const running = { metadata, status: { phase: "Running" } };
const ready = { metadata, status: { phase: "Running", conditions: [{ type: "Ready", status: "True" }] } };
const member = (labels: object) => ({
  ...ready,
  metadata: {
    name: "db-1",
    labels: { ...metadata.labels, ...labels },
    annotations: { [REPLICATED_CLAIM]: "data" },
    ownerReferences: [{ controller: true, kind: "StatefulSet", name: "db" }],
  },
});
const job = (type: string) => ({ metadata, status: { conditions: [{ type, status: "True" }] } });
const update = (observedGeneration: number, updatedReplicas: number, spec = {}) => ({
  pods: [ready],
  workloads: [{ metadata, spec, status: { observedGeneration, updatedReplicas } }],
});

function decide(annotation: string, state: object, now = 0) {
  const pod = {
    metadata: { creationTimestamp: "1970-01-01T00:00:00Z", annotations: { [DEPENDS_ON]: annotation } },
  } as unknown as Pod;
  return decideGate(pod, { pods: [], jobs: [], workloads: [], ...state } satisfies DependencyState, now);
}

it.each<[string, object, string[]]>([
  ["a missing service", {}, []],
  ["a pending pod", { pods: [pending] }, []],
  ["a running pod", { pods: [running] }, ["started"]],
  ["one ready pod of two", { pods: [pending, ready] }, ["started", "healthy"]],
  ["a standby", { pods: [member({})] }, []],
  ["a primary", { pods: [member(PRIMARY_LABELS)] }, ["started", "healthy"]],
  ["a terminating pod", { pods: [{ ...ready, metadata: terminating }] }, []],
  ["a complete Job", { jobs: [job("Complete")] }, ["started", "healthy", "completed"]],
  ["a recorded completion", { completed: ["db"] }, ["started", "healthy", "completed"]],
  ["a recorded task that has failed since", { completed: ["db"], jobs: [job("Failed")] }, []],
  ["a failed Job", { jobs: [job("Failed")] }, []],
  ["a Job that is being replaced", { jobs: [{ ...job("Complete"), metadata: terminating }] }, []],
  ["an update that is not observed yet", update(1, 1), []],
  ["an update without a new pod", update(2, 0), []],
  ["an update with a new pod", update(2, 1), ["started", "healthy"]],
  ["a paused update", update(2, 0, { paused: true }), ["started", "healthy"]],
  ["a manual update", update(2, 0, { updateStrategy: { type: "OnDelete" } }), ["started", "healthy"]],
])("%s meets the expected conditions", (_, state, met) => {
  const conditions = ["started", "healthy", "completed"];
  expect(conditions.filter((condition) => decide(`db=${condition}`, state).type === "release")).toEqual(met);
});

it("waits only briefly for a service that the user has stopped", () => {
  const state = { workloads: [{ metadata: { ...metadata, annotations: { [STOPPED]: "1" } }, spec: { replicas: 0 } }] };
  expect(decide("db", state, 4000)).toMatchObject({ type: "wait", recheckMs: 6000 });
  expect([decide("db", state, 10_000).type, decide("db,cache", state, 10_000).type]).toEqual(["release", "wait"]);
});

it("does not wait for a service that has no replicas, is left out, or had ended earlier", () => {
  const after = (state: object) => decide("db=healthy", state, 10_000).type;
  const ended = (createdMs: number, endedMs: number) => {
    const terminated = { exitCode: 1, finishedAt: new Date(endedMs).toISOString() };
    const own = {
      creationTimestamp: new Date(createdMs).toISOString(),
      annotations: { [`${ON_FAILURE}db`]: "stop" },
      ownerReferences: [{ controller: true }],
    };
    const status = { containerStatuses: [{ name: "db", state: { terminated } }] };
    return after({ pods: [{ metadata: { ...metadata, ...own }, status }] });
  };
  expect(after({ workloads: [{ metadata, spec: { replicas: 0 } }] })).toBe("release");
  const skipped = ["db"];
  expect([{}, { skipped }, { skipped, pods: [pending] }].map(after)).toEqual(["wait", "release", "wait"]);
  expect([ended(-9000, 0), ended(-9000, 1000), ended(-1000, 0)]).toEqual(["release", "wait", "wait"]);
});

it("names the unmet dependencies", () => {
  expect(decide("db,cache=healthy,migrate=completed", { pods: [ready] })).toEqual({
    type: "wait",
    message: "Waiting for cache (healthy), migrate (completed)",
  });
});

it("does not evaluate an unbounded list of dependencies", () => {
  expect(decide(`${"db,".repeat(50_000)}db`, { pods: [ready] })).toEqual({
    type: "wait",
    message: `Annotation ${DEPENDS_ON} is malformed`,
  });
});

it.each([
  ["NewReplicaSetAvailable", "release"],
  ["NewReplicaSetCreated", "wait"],
])("without its Job, decides for a pod of a Deployment in state %s: %s", (reason, type) => {
  const metadata = { name: "api", labels: { [NAME_LABEL]: "api" }, annotations: { [DEPENDS_ON]: "migrate=completed" } };
  const own = { metadata, spec: {}, status: { conditions: [{ type: "Progressing", reason }] } };
  const state = { pods: [], jobs: [], workloads: [own as never] };
  expect(decideGate({ metadata, spec: { containers: [] } }, state).type).toBe(type);
});

it("lets the primary of a database that is not updated yet meet a dependency, but not that of a task", () => {
  const spec = { selector: { matchLabels: { [STANDBYS_LABEL]: "2" } } };
  const workloads = [{ kind: "StatefulSet", metadata, spec, status: { observedGeneration: 2, replicas: 3 } }];
  const state = { pods: [member(PRIMARY_LABELS)], workloads, changed: ["db"] };
  const states = [state, { ...state, tasks: [""] }, { ...state, tasks: [""], changed: [] }];
  expect(states.map((one) => decide("db=healthy", one).type)).toEqual(["release", "wait", "release"]);
});

it("does not wait in a rollback for a service on a node that is down", () => {
  const lost = {
    metadata: { ...metadata, ownerReferences: [{ controller: true }] },
    spec: { nodeName: "node3" },
    status: { phase: "Running", conditions: [{ type: "Ready", status: "False", reason: "NodeNotReady" }] },
  };
  const spec = { selector: { matchLabels: metadata.labels } };
  const state = { pods: [lost], workloads: [{ apiVersion: "apps/v1", kind: "StatefulSet", metadata, spec }] };
  const types = [false, true].map((isReturning) => decide("db=healthy", { ...state, isReturning }, 10_000).type);
  expect(types).toEqual(["wait", "release"]);
});

it("holds a task until its dependency has no old pod", () => {
  const task = { metadata: { labels: { [NAME_LABEL]: "seed" }, annotations: { [DEPENDS_ON]: "db=healthy" } } };
  const typeWith = (replicas: number, tasks: string[]) => {
    const workloads = [{ metadata, spec: {}, status: { observedGeneration: 2, replicas, updatedReplicas: 1 } }];
    return decideGate(task as unknown as Pod, { pods: [ready], jobs: [], workloads, tasks } as never).type;
  };
  expect([typeWith(2, ["seed"]), typeWith(1, ["seed"]), typeWith(2, [])]).toEqual(["wait", "release", "release"]);
});
