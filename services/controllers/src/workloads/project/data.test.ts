import type { KubeObject, ProjectBackupVolume, ProjectRestoreStatus, ProjectSpec } from "@trireme/api";
import { cancelPatch } from "@trireme/contracts";
import { hasOlderData } from "@trireme/release";
import { expect, it } from "vitest";
import {
  AUTOMATIC_ROLLBACK,
  BASELINE,
  type Change,
  ROLLBACK,
  checkpoint,
  deleted,
  entry,
  member,
  releasing,
  result,
  source,
  workload,
} from "../../../testing/project-fixture.ts";
import type { Attempt } from "./apply.ts";
import { dataRequest, decideBackup, decidePlanWithData, decideRestore, restoreGate } from "./data.ts";

const db = (image: string): KubeObject => workload("db", { containers: [{ name: "db", image }] });
const web = workload("web");
const task = member("Job", "migrate", {}, { spec: { template: { spec: { containers: [] } } } });
const changed = (object: KubeObject, before = object): Attempt => ({ object, before, result: "changed" });
const WITH_DATA = { restore: { name: "r" }, onFailure: "Keep" };

function plan(attempts: Attempt[], spec: ProjectSpec = {}, change: Change = {}, backups = {}) {
  const members = attempts.flatMap(({ before }) => before ?? []);
  const state = releasing(
    attempts.map(({ object }) => object),
    { step: "Plan", ...change },
    spec,
  );
  return checkpoint(decidePlanWithData({ ...state, attempts, members, pods: [], hasBackups: true, ...backups }));
}

it.each([
  ["a changed task", changed(task), "Backup"],
  ["a new image", changed(db("shop:2"), db("shop:1")), "Backup"],
  ["a new image and kind", { object: db("shop:2"), result: "changed" } as const, "Backup"],
  ["another change of a database", changed(db("postgres:15")), "Apply"],
  ["an unchanged task", { ...changed(task), result: "unchanged" } as const, "Apply"],
  ["a changed service", changed(web), "Apply"],
])("the backup before %s", (_, attempt, step) => {
  expect(plan([attempt])?.step).toBe(step);
});

it("takes no backup if they are off, skipped or taken, or on the way back", () => {
  const attempts = [changed(task)];
  const others = [
    plan(attempts, {}, {}, { hasBackups: false }),
    plan(attempts, { skipBackup: true }),
    plan(attempts, {}, AUTOMATIC_ROLLBACK),
    plan(attempts, {}, ROLLBACK),
    plan(attempts, {}, { step: "Replan" }),
  ];
  expect(others.map((one) => one?.step)).toEqual(others.map(() => "Apply"));
});

it("applies nothing before the backup has succeeded, and records it", () => {
  const state = releasing([task], { step: "Backup" });
  const after = (phase: string) =>
    decideBackup({ ...state, request: { metadata: { name: "" }, spec: {}, status: { phase } } });
  expect(after("Running").status).toBeUndefined();
  expect([result(after("Failed")), after("Failed").status?.message]).toEqual(["Failed", "nothing was applied"]);
  expect(after("Failed").status?.problems?.[0]?.fix).toContain("--no-backup");
  expect(checkpoint(after("Succeeded"))?.step).toBe("Replan");
  expect(after("Succeeded").status?.revisions?.at(-1)?.backup).toMatch(/^before-release-/);
});

it("takes a backup before the first release only if the data has outlasted its services", () => {
  const first = (wasSaved: boolean) =>
    plan([{ object: db("shop:2"), result: "changed" }], {}, { baseline: { ...BASELINE, services: [] } }, { wasSaved });
  expect([first(false)?.step, first(true)?.step]).toEqual(["Apply", "Backup"]);
});

it("goes on without the volumes that are out of reach, and names them", () => {
  const after = (...volumes: ProjectBackupVolume[]) => {
    const request = { metadata: { name: "" }, spec: {}, status: { phase: "Failed", volumes } };
    return decideBackup({ ...releasing([task], { step: "Backup" }), request });
  };
  const lost = { name: "rows", reason: "NodeUnavailable", message: "n2 is down" };
  const partial = after({ name: "files", snapshot: "s" }, lost);
  expect(checkpoint(partial)?.step).toBe("Replan");
  expect(partial.status?.revisions?.at(-1)?.backup).toBeDefined();
  expect(partial.status?.warnings).toEqual(["volume rows has no backup from before this release: n2 is down"]);
  const empty = after({ ...lost, reason: "HolderUnavailable" });
  expect([checkpoint(empty)?.step, empty.status?.revisions?.at(-1)?.backup]).toEqual(["Replan", undefined]);
  expect(result(after(lost, { name: "files", reason: "RepositoryUnusable" }))).toBe("Failed");
});

it("keeps no revision of a release whose backup has failed, so that a rollback leaves the running one", () => {
  const state = releasing([task], { step: "Backup" });
  const ran = [entry(1, "good"), entry(2, "good")];
  const status = { revisions: [...ran, { ...entry(3), generation: state.project.metadata.generation! }] };
  const request = { metadata: { name: "" }, spec: {}, status: { phase: "Failed" } };
  expect(decideBackup({ ...state, project: { ...state.project, status }, request }).status?.revisions).toEqual(ran);
});

it("cancels a release during its backup, but not a later one", () => {
  const state = releasing([task], { step: "Backup" });
  const after = (generation: number) => {
    const { metadata } = cancelPatch({ metadata: { ...state.project.metadata, generation } }).body;
    const status = { revisions: [entry(1, "good"), { ...entry(2), generation: state.project.metadata.generation! }] };
    const project = { ...state.project, metadata: { ...state.project.metadata, ...metadata }, status };
    return decideBackup({ ...state, project, request: { metadata: { name: "" }, spec: {} } }).status;
  };
  const { generation = 0 } = state.project.metadata;
  expect(after(generation)).toMatchObject({ phase: "Interrupted", message: "nothing was applied" });
  expect(after(generation)?.revisions).toEqual([entry(1, "good")]);
  expect(after(generation - 1)).toBeUndefined();
});

it("stops the changed services only for the switch of a restore, and applies the old code only after it", () => {
  const members = [web, db("postgres")];
  const release = plan([changed(web), { ...changed(members[1]!), result: "unchanged" }], WITH_DATA)!;
  const next = (status: ProjectRestoreStatus, left = members) =>
    decideRestore({
      ...releasing(members, release, WITH_DATA),
      request: { metadata: { name: "r" }, spec: {}, status },
      members: left,
    });
  expect(next({ step: "Stopping" })).toEqual({ recheckMs: expect.any(Number) });
  expect(next({ step: "Stopping", phase: "Failed" }).status).toMatchObject({
    phase: "Failed",
    message: "nothing was changed",
  });
  expect([deleted(next({ step: "Waiting" })), next({ step: "Waiting" }).status]).toEqual([
    ["Deployment/web"],
    undefined,
  ]);
  const stopped = checkpoint(next({ step: "Waiting" }, members.slice(1)));
  expect([stopped?.step, stopped?.stopping]).toEqual(["Restore", undefined]);
  expect(checkpoint(next({ phase: "Succeeded" }))?.step).toBe("Replan");
});

it("does not stop a StatefulSet that would take its claims along", () => {
  const owner = workload("db", {}, { persistentVolumeClaimRetentionPolicy: { whenDeleted: "Delete" } });
  const state = releasing([owner], { step: "Plan" }, WITH_DATA);
  const { status } = decidePlanWithData({
    ...state,
    attempts: [changed(owner)],
    members: [owner],
    pods: [],
    hasBackups: true,
  });
  expect(status).toMatchObject({
    phase: "Failed",
    message: "nothing was applied",
    problems: [{ id: "data-at-risk", message: "stopping Deployment/db would delete its claims" }],
  });
});

it("keeps no revision of a rollback whose restore has failed, so that an undo returns to the code that ran", () => {
  const state = releasing([web], { step: "Restore" }, WITH_DATA);
  const ran = state.project.status!.revisions!;
  const project = { ...state.project, status: { revisions: [...ran, { ...ran[0]!, revision: 3, generation: 2 }] } };
  const request = { metadata: { name: "r" }, spec: {}, status: { phase: "Failed" } };
  expect(decideRestore({ ...state, project, request, members: [] }).status?.revisions).toEqual(ran);
  // A rollback that keeps a password has a version of its own.
  const kept = { ...project, status: { revisions: [...ran, { ...entry(3), generation: 2, rollback: true }] } };
  expect(decideRestore({ ...state, project: kept, request, members: [] }).status?.revisions).toEqual(ran);
  // This rollback has added no revision.
  expect(decideRestore({ ...state, request, members: [] }).status?.revisions).toHaveLength(2);
});

it("names its backup after the request, and lets the Project own its restore", () => {
  const metadata = { name: "shop", uid: "abcdefgh", generation: 7 };
  expect(dataRequest({ metadata, spec: {} })).toEqual({
    metadata: { name: "before-release-abcde7" },
    spec: { cause: "Release" },
  });
  expect(dataRequest({ metadata, spec: { restore: { name: "r", spec: { backup: "b" } } } })).toMatchObject({
    metadata: { name: "r", ownerReferences: [{ kind: "Project", uid: "abcdefgh", controller: true }] },
    spec: { backup: "b" },
  });
});

it.each<[string, ProjectBackupVolume[], string]>([
  ["Succeeded", [], "backup before-release-2 is taken (3 s)"],
  [
    "Failed",
    [
      { name: "a", snapshot: "s" },
      { name: "b", reason: "NodeUnavailable" },
    ],
    "backup before-release-2 is taken (3 s), without b",
  ],
  ["Failed", [{ name: "b", reason: "NodeUnavailable" }], "b cannot be backed up"],
])("reports a backup that has %s with %j, and does not count its time", (phase, volumes, message) => {
  const request = { metadata: { name: "" }, spec: {}, status: { phase, volumes } };
  const decision = decideBackup({ ...releasing([], { step: "Backup", startedAt: 1000 }), now: 4000, request });
  expect([decision.status?.message, checkpoint(decision)?.startedAt]).toEqual([message, 4000]);
});

it("rolls back a superseded release if the backup of its successor is refused", () => {
  const decision = decideBackup({ ...releasing([], { step: "Backup", hasSuperseded: true }), request: "quota" });
  expect(result(decision)).toBe("Return failed");
  expect(decision.status?.problems).toMatchObject([
    { id: "backup-failed", message: expect.stringMatching(/: quota$/) },
  ]);
});

const STOPPED = "the services that differ are stopped; run the command again, or `tri up`";

it.each<[ProjectRestoreStatus, number, object | undefined]>([
  [{ phase: "Failed", reason: "Cancelled" }, 0, { phase: "Interrupted", problems: [{ id: "interrupted" }] }],
  [{ phase: "Failed", reason: "Cancelled", step: "Switching" }, 0, { phase: "Failed", message: STOPPED }],
  [{ phase: "Failed", message: "why" }, 0, { problems: [{ id: "backup-failed", message: "the restore failed: why" }] }],
  [{ phase: "Succeeded", message: "done" }, 0, { message: "done", revisions: [entry(1, "good"), { restored: true }] }],
  [{ step: "Waiting", message: "50%" }, 400_000, { message: "50%", release: { startedAt: 400_000 } }],
  [{ step: "Waiting" }, 300_000, undefined],
  [{ step: "Waiting" }, 300_001, { message: STOPPED, problems: [{ message: "web is still terminating" }] }],
])("the status beside the restore %j after %d ms", (status, now, expected) => {
  const state = releasing([web], { step: "Restore", stopping: ["Deployment/web"] }, WITH_DATA);
  const decision = decideRestore({
    ...state,
    now,
    request: { metadata: { name: "r" }, spec: {}, status },
    members: [web],
  });
  expect({ status: decision.status }).toMatchObject({ status: expected });
});

it.each<[Change, string, string]>([
  [{ step: "Restore" }, "r", "Open"],
  [{ step: "Restore", stopping: [] }, "r", "Closed"],
  [{ step: "Restore" }, "other", "Cancelled"],
  [{ step: "Done" }, "r", "Cancelled"],
])("the gate of a release with %j for the restore %s is %s", (change, name, gate) => {
  expect([restoreGate(releasing([], change, WITH_DATA).project, name), restoreGate(undefined, name)]).toEqual([
    gate,
    "Cancelled",
  ]);
});

it("records a restore although the plan after it is refused", () => {
  const state = releasing([web], { ...ROLLBACK, step: "Replan", source: source(1) }, WITH_DATA);
  const revisions = [
    entry(1, "good"),
    entry(2, "good"),
    { ...entry(1), generation: 2, rollback: true, restored: true },
  ];
  const project = { ...state.project, status: { ...state.project.status, revisions } };
  const attempts: Attempt[] = [{ object: web, result: "rejected", message: "no" }];
  const { status } = decidePlanWithData({ ...state, project, attempts, members: [], pods: [], hasBackups: true });
  expect(hasOlderData(status!.revisions!, 2)).toBe(true);
  expect(status).toMatchObject({ phase: "Failed", message: expect.stringMatching(/^the rollback to revision 1 has/) });
});
