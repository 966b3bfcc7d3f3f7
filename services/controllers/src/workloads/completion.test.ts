import { COMPLETED, ON_SUCCESS, type Pod, type ReplicaSet } from "@trireme/api";
import { expect, it } from "vitest";
import { inheritCompletion, withCompletion } from "./completion.ts";

const pod = (state: object, metadata = {}) =>
  ({
    metadata: { name: "seed", ownerReferences: [{ uid: "set", controller: true }], ...metadata },
    status: { containerStatuses: [{ ready: true, state }] },
  }) as Pod;
const EXITED = { terminated: { exitCode: 0 } };
const DONE = pod(EXITED);

function setOf(replicas: number, onSuccess = "complete"): ReplicaSet {
  const template = {
    metadata: { annotations: { [`${ON_SUCCESS}c`]: onSuccess } },
    spec: { containers: [{ name: "c" }] },
  };
  return { metadata: { name: "seed", uid: "set", generation: 1 }, spec: { replicas, selector: {}, template } };
}

const changed = (set: ReplicaSet): ReplicaSet => ({ ...set, metadata: { ...set.metadata, generation: 2 } });
const runs = (set: ReplicaSet): boolean => inheritCompletion(pod({}), set).metadata.annotations?.[COMPLETED] !== "true";

function synced(set: ReplicaSet, ...pods: Pod[]): ReplicaSet {
  const status = { ...set.status, replicas: pods.length, observedGeneration: set.metadata.generation! };
  return { ...set, status: withCompletion(status, set, pods, 0) };
}

it("runs no replacement of a completed pod", () => {
  expect(runs(synced(synced(setOf(1), DONE)))).toBe(false);
});

it.each([
  ["the spec has changed", changed(synced(setOf(1), DONE))],
  ["that change has been observed", synced(changed(synced(setOf(1), DONE)))],
  ["a node has reported the completion of a server", synced(setOf(1, "stop"), DONE)],
  ["another replica still runs", synced(setOf(2), DONE, pod({ running: {} }))],
  ["the completed pod was being deleted", synced(setOf(1), pod(EXITED, { deletionTimestamp: "2027-01-01T00:00:00Z" }))],
  ["the completed pod is an orphan", synced(setOf(1), pod(EXITED, { ownerReferences: [] }))],
])("runs a new pod if %s", (_, set) => expect(runs(set)).toBe(true));
