import type { ProjectRevision, ProjectSpec } from "@trireme/api";
import { holdingsBefore } from "@trireme/release";
import { expect, it } from "vitest";
import {
  AUTOMATIC_ROLLBACK,
  BASELINE,
  type Change,
  ROLLBACK,
  checkpoint,
  entry,
  releasing,
  result,
  source,
  version,
  workload,
} from "../../../testing/project-fixture.ts";
import { decideReturn, decideUnreadable, fail, migrationWarnings } from "./failure.ts";

it.each([
  ["an update", {}, {}, "Return failed"],
  ["an update with Keep", {}, { onFailure: "Keep" }, "Failed failed"],
  ["the last good version", { source: source(1) }, {}, "Failed failed"],
  ["a rollback", AUTOMATIC_ROLLBACK, {}, "Failed failed"],
])("the failure of %s", (_, change, spec, expected) =>
  expect(result(fail(releasing([], change, spec), []))).toBe(expected),
);

it("names the revision for a rollback only after the release that was left in place", () => {
  const state = releasing([], {}, { onFailure: "Keep" });
  const { status } = fail(state, []);
  expect(status?.rollbackRevision).toBe(1);
  const next = decideUnreadable({ ...state, project: { ...state.project, status: status! }, reason: "" });
  expect(next.status).not.toHaveProperty("rollbackRevision");
});

it("advises no rollback for a restart that is left in place", () => {
  const restart = { source: source(1), baseline: { ...BASELINE, restartedAt: { web: "" } } };
  const { status } = fail(releasing([], restart, { onFailure: "Keep" }), []);
  expect([status?.message, status?.rollbackRevision]).toEqual(["the release stays in place", undefined]);
});

it("records the duration of a release, but not for a revision of an earlier request", () => {
  const state = releasing([]);
  const { generation = 0 } = state.project.metadata;
  const durationOf = (createdBy: number) => {
    const revisions = [{ ...entry(2), generation: createdBy, time: "2026-01-01T00:00:00Z" }];
    const project = { ...state.project, status: { ...state.project.status, revisions } };
    return fail({ ...state, project, now: Date.parse("2026-01-01T00:00:42Z") }, []).status?.revisions?.[0]
      ?.durationSeconds;
  };
  expect([durationOf(generation), durationOf(generation - 1)]).toEqual([42, undefined]);
});

it("an unreadable version rolls back only a release that is under way", () => {
  const after = (step: "Verify" | "Done") => result(decideUnreadable({ ...releasing([], { step }), reason: "" }));
  expect([after("Verify"), after("Done")]).toEqual(["Return failed", "Failed"]);
});

it("a rollback keeps the number of its target, and lacks the services that were removed before", () => {
  const target = { ...entry(1, "good"), version: version(workload("web"), workload("removed")) };
  const decision = decideReturn({ ...releasing([]), target, members: [] });
  expect(checkpoint(decision)).toMatchObject({ source: source(1), returnsTo: 1, skipped: ["removed"] });
  expect(result(decision)).toBe("Plan");
  expect(decision.status?.revisions?.at(-1)).toMatchObject({ ...source(1), revision: 1, cause: "rollback to 1" });
});

it("a rollback does not separate a service from its data", () => {
  const containers = [{ name: "web", volumeMounts: [{ name: "v", mountPath: "/data" }] }];
  const using = (claimName: string) =>
    workload("web", { containers, volumes: [{ name: "v", persistentVolumeClaim: { claimName } }] });
  const state = releasing([], { baseline: { ...BASELINE, holdings: holdingsBefore([using("new")], []) } });
  const { status } = decideReturn({ ...state, target: { ...entry(1), version: version(using("old")) }, members: [] });
  expect(status).toMatchObject({ phase: "Failed", problems: [{ id: "data-at-risk" }] });
});

it.each([
  ["a service that had worked", [], "Plan failed"],
  ["only what had failed before", ["web"], "Failed failed"],
])("a rollback that fails in %s", (_, working, expected) => {
  const remains = { source: source(2), revision: 2, working: ["web"], others: ["worker"], tasks: ["migrate"] };
  const state = releasing([], { source: source(1), ...AUTOMATIC_ROLLBACK, remains });
  state.project.status!.revisions![1]!.backup = "b";
  const decision = fail(state, [], {}, { working, others: [], tasks: [], serving: [] });
  expect(result(decision)).toBe(expected);
  const next = checkpoint(decision)!;
  const message = next.kind === "Reinstatement" ? next.finalMessage : decision.status?.message;
  expect(message).toMatch(/the task migrate .*`tri rollback --data shop --to-revision 1`/);
  if (next.step === "Plan") expect(next).toMatchObject({ source: source(2), skipped: ["worker"] });
});

it("a good revision stays good if its repetition fails", () => {
  const state = releasing([]);
  const project = { ...state.project, status: { revisions: [entry(2, "good")] } };
  expect(result(fail({ ...state, project }, []))).toBe("Failed good");
});

it.each([
  ["Keep", "Failed failed"],
  ["RollBack", "Return failed"],
])("a requested rollback that fails with %s offers nothing that would be refused", (onFailure, expected) => {
  const state = releasing([], { source: source(1), ...ROLLBACK }, { onFailure, rollbackTo: 1 });
  const revisions = [entry(1, "good"), entry(2, "rejected"), { ...entry(1), rollback: true, generation: 2 }];
  const decision = fail({ ...state, project: { ...state.project, status: { revisions } } }, []);
  expect(result(decision)).toBe(expected);
  expect(decision.status?.message).not.toContain("tri rollback");
  expect(decision.status).not.toHaveProperty("rollbackRevision");
});

it.each([
  ["web", "`tri rollback --data shop --to-revision 1`"],
  ["redis", "revision 1 is applied, but redis did not become ready; see `tri why -p shop`"],
])("a requested rollback offers older data only for a service that it has changed: %s", (name, text) => {
  const state = releasing([], { source: source(1), ...ROLLBACK, changed: ["web"] }, { onFailure: "Keep" });
  const revisions = [entry(1, "good"), { ...entry(2, "rejected"), backup: "b" }, { ...entry(1), rollback: true }];
  const services = [{ name, kind: "Deployment", phase: "starting", ready: 1, desired: 1, status: "" }];
  const { status } = fail({ ...state, project: { ...state.project, status: { revisions } } }, [], { services });
  expect(status?.message).toContain(text);
});

it.each([
  [0, "Return failed"],
  [1, "Failed failed"],
])("a requested rollback that leaves a service with %i ready pods: %s", (ready, expected) => {
  const change = { source: source(1), ...ROLLBACK, baseline: { ...BASELINE, running: ["web"] } };
  const state = releasing([], change, { onFailure: "Keep", rollbackTo: 1 });
  const revisions = [entry(1, "good"), entry(2, "rejected"), { ...entry(1), rollback: true, generation: 2 }];
  const services = [{ name: "web", kind: "Deployment", phase: "failing", ready, desired: 1, status: "" }];
  expect(result(fail({ ...state, project: { ...state.project, status: { revisions } } }, [], { services }))).toBe(
    expected,
  );
});

const KEEP = { onFailure: "Keep" };
const RESTORES = "`tri rollback shop --to-revision 1` restores the last good version";
const REMAINS = { source: source(2), revision: 2, working: [], others: [], tasks: [] };

it.each<[Change, ProjectSpec, string]>([
  [{}, KEEP, `the release stays in place; ${RESTORES}`],
  [
    { held: ["web"], deferred: ["Ingress/web"] },
    KEEP,
    `the release stays in place; the next apply updates web, the hosts and ports; ${RESTORES}`,
  ],
  [{ hasSwitched: true }, {}, `nothing was rolled back, because the new pods have passed; ${RESTORES}`],
  [{ kind: "Reinstatement", finalMessage: "it stays" }, {}, "it stays"],
  [ROLLBACK, { restore: { name: "r" } }, "the rollback to revision 2 has failed; see `tri why -p shop`"],
  [ROLLBACK, {}, "the rollback to revision 2 has failed; apply a corrected version"],
  [{ ...AUTOMATIC_ROLLBACK, remains: REMAINS }, {}, "the rollback to revision 1 failed as well; see `tri why -p shop`"],
  [
    { ...AUTOMATIC_ROLLBACK, remains: { ...REMAINS, tasks: ["a"] } },
    {},
    "the rollback to revision 1 failed as well; the task a may have changed the data: apply a corrected version",
  ],
])("a failure of %j with %j says what is left to do", (change, spec, message) => {
  expect(fail(releasing([], change, spec), []).status).toMatchObject({ phase: "Failed", message });
});

it("names the revision that a failed rollback has left only if a service is down without it", () => {
  const state = releasing([], { ...ROLLBACK, baseline: { ...BASELINE, running: ["web", "db"] } });
  const messageWith = (name: string) => {
    const services = [{ name, kind: "Deployment", phase: "ready", ready: 0, desired: 1, status: "" }];
    return fail(state, [], { services }).status?.message;
  };
  expect(messageWith("web")).toMatch(/; `tri rollback shop --to-revision 1` starts what ran before$/);
  expect(messageWith("db")).toMatch(/apply a corrected version$/);
});

it("returns to no revision that cannot be read", () => {
  expect(decideReturn({ ...releasing([], { step: "Return" }), target: "why", members: [] }).status).toMatchObject({
    phase: "Failed",
    message: "nothing was rolled back, because the return to revision 1 is not safe",
    problems: [{ id: "invalid-request", message: "why" }],
  });
});

it.each([
  [3, "Verify"],
  [2, "Failed failed"],
])(
  "an automatic rollback continues if a new spec cannot be read, but not its own version: %d",
  (generation, expected) => {
    const state = releasing([], AUTOMATIC_ROLLBACK);
    const project = { ...state.project, metadata: { name: "shop", generation } };
    const decision = decideUnreadable({ ...state, project, reason: "why" });
    expect(result(decision)).toBe(expected);
    expect(decision.status?.problems).toMatchObject([{ message: "the version cannot be used: why" }]);
  },
);

it.each([
  [2, "the latest revision is running"],
  [3, "nothing was applied"],
])("says what runs if the version of generation %d cannot be read in the step Prune", (generation, message) => {
  const state = releasing([], { step: "Prune" });
  const project = { ...state.project, metadata: { name: "shop", generation } };
  expect(decideUnreadable({ ...state, project, reason: "why" }).status).toMatchObject({ phase: "Failed", message });
});

const OMITS_CHANGED: Change = { ...ROLLBACK, changed: ["migrate"], omitted: ["migrate"] };

it.each<[string, Change, Partial<ProjectRevision>, string[], string?]>([
  ["lacks a task", ROLLBACK, {}, [], "added"],
  ["omits a changed task", OMITS_CHANGED, {}, [], "migrate, added"],
  ["omits an unchanged task", { ...ROLLBACK, omitted: ["migrate"] }, {}, [], "added"],
  ["omits a task that is due", OMITS_CHANGED, {}, ["migrate"], "added"],
  ["has restored the data", ROLLBACK, { restored: true }, []],
  ["goes to a newer revision", ROLLBACK, { revision: 3 }, []],
  ["is automatic", AUTOMATIC_ROLLBACK, {}, []],
])("the warning of migrated data after a rollback that %s", (_, change, target, dueTasks, tasks?) => {
  const state = releasing([workload("migrate")], change);
  const revisions = [entry(1), { ...entry(2), completedTasks: ["migrate", "added"] }, { ...entry(1), ...target }];
  const warnings = migrationWarnings({ ...state, project: { ...state.project, status: { dueTasks, revisions } } });
  const text = `the task ${tasks} of revision 2 may have changed the data; if revision 1 fails on it, apply a corrected version`;
  expect(warnings).toEqual(tasks ? [text] : []);
});
