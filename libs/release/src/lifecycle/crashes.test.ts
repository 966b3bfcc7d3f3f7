import { type Pod, type ProjectRevision, formatTime } from "@trireme/api";
import { NAME_LABEL, ON_FAILURE } from "@trireme/contracts";
import { expect, it } from "vitest";
import { withCrashes } from "./crashes.ts";
import { previousRevision } from "../revisions.ts";

/** Returns the time at some seconds after the start of a release, which has taken 10 s. */
const at = (seconds: number): string => formatTime(1_800_000_000_000 + 1000 * seconds);

function entry(revision: number, ...crashed: string[]): ProjectRevision {
  const source = { secretName: `v${revision}`, digest: `v${revision}` };
  const release = { revision, time: at(0), durationSeconds: 10, cause: "apply", outcome: "good" } as const;
  return { ...source, ...release, ...(crashed.length > 0 && { crashed }) };
}

const exitAt = (seconds: number) => ({
  terminated: { exitCode: 1, startedAt: at(seconds - 15), finishedAt: at(seconds) },
});

/** Returns a pod that runs again since its last exit. */
function worker(restartCount: number, lastExit: number, metadata = {}, container = {}): Pod {
  const state = { running: { startedAt: at(lastExit) } };
  const status = { name: "worker", ready: true, restartCount, state, lastState: exitAt(lastExit), ...container };
  return {
    metadata: { name: "worker", creationTimestamp: at(1), labels: { [NAME_LABEL]: "worker" }, ...metadata },
    spec: { containers: [{ name: "worker" }] },
    status: { conditions: [{ type: "Ready", status: status.ready ? "True" : "False" }], containerStatuses: [status] },
  } as unknown as Pod;
}

const crashedAt = (seconds: number, latest: ProjectRevision, ...pods: Pod[]) =>
  withCrashes([latest], pods, Date.parse(at(seconds)))[0]!.crashed;

const ENDED = worker(
  0,
  20,
  { annotations: { [`${ON_FAILURE}worker`]: "stop" } },
  { ready: false, state: exitAt(20), lastState: {} },
);

it.each([
  ["keeps crashing", 31, worker(2, 30)],
  ["crashes at the end of the 15 minutes", 901, worker(2, 900)],
  ["has stayed ended after an error", 86_400, ENDED],
])("a revision has crashed if its worker %s", (_, now, pod) => {
  expect(crashedAt(now, entry(2), pod)).toEqual(["worker"]);
});

it.each([
  ["has crashed once", 31, worker(1, 30)],
  ["has only crashed during the release", 11, worker(3, 4)],
  ["crashes after the 15 minutes", 1001, worker(2, 1000)],
  ["is older than the revision", 31, worker(2, 30, { creationTimestamp: at(-60) })],
  ["is being deleted", 31, worker(2, 30, { deletionTimestamp: at(30) })],
  ["is a run of a task", 31, worker(2, 30, { ownerReferences: [{ kind: "Job", controller: true }] })],
])("a revision has not crashed if its worker %s", (_, now, pod) => {
  expect(crashedAt(now, entry(2), pod)).toBeUndefined();
});

it("a crash counts until its service has run for 15 minutes", () => {
  const crashed = entry(2, "worker");
  expect(crashedAt(86_400, crashed, worker(999, 86_390))).toEqual(["worker"]);
  expect(crashedAt(86_400, crashed)).toEqual(["worker"]);
  expect(crashedAt(929, crashed, worker(2, 30))).toEqual(["worker"]);
  expect(crashedAt(930, crashed, worker(2, 30))).toBeUndefined();
  expect(crashedAt(930, crashed, worker(2, 30), worker(2, 30, { deletionTimestamp: at(30) }))).toBeUndefined();
});

it("a rollback skips a revision that has crashed, unless all have", () => {
  expect(previousRevision([entry(1), entry(2, "worker"), entry(3)])?.revision).toBe(1);
  expect(previousRevision([entry(1, "worker"), entry(2, "worker"), entry(3)])?.revision).toBe(2);
  const { outcome: _, ...unfinished } = entry(2, "worker");
  expect(previousRevision([entry(1), entry(2, "worker"), entry(3), unfinished])?.revision).toBe(2);
});

it("a rollback does not repeat a failed return to a revision that has crashed", () => {
  const failed: ProjectRevision = { ...entry(2, "worker"), outcome: "failed", rollback: true };
  expect(previousRevision([entry(1), entry(2, "worker"), failed])?.revision).toBe(1);
});
