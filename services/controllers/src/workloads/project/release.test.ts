import type { Project, ProjectStatus } from "@trireme/api";
import { expect, it } from "vitest";
import { AUTOMATIC_ROLLBACK, type Change, entry, releasing } from "../../../testing/project-fixture.ts";
import { decideSuspend } from "./accept.ts";
import { decideRecovery, mayRecover } from "./recovery.ts";
import { advance, currentStep, finish, withProblems } from "./release.ts";

const conditionsOf = ({ conditions = [] }: ProjectStatus): string =>
  conditions.map(({ type, status, reason }) => `${type}=${status} ${reason}`).join();

it.each([
  ["Succeeded", "Finished=True Succeeded,Released=True Succeeded", false],
  ["RolledBack", "Finished=True RolledBack,Released=False RolledBack", false],
  ["Failed", "Finished=True Failed,Released=False Failed", true],
  ["Interrupted", "Finished=True Interrupted,Released=False Interrupted", true],
] as const)("the ending %s has its conditions, and keeps the gates only if unsettled", (phase, conditions, isKept) => {
  const status = finish(releasing([]), phase, "", { gatedServices: ["web"] });
  expect(conditionsOf(status)).toBe(conditions);
  expect([status.release?.step, status.gatedServices]).toEqual(isKept ? ["Done", ["web"]] : [undefined, undefined]);
});

it("says of a running release only that it rolls back, and keeps the time of an unchanged condition", () => {
  const state = releasing([], AUTOMATIC_ROLLBACK);
  const status = advance(state, state.release);
  expect(conditionsOf(status)).toBe("Finished=False RollingBack,Released=Unknown RollingBack");
  expect(status.message).toBe("the release failed; rolling back shop to revision 1");
  expect(advance(state, releasing([]).release).message).toBe("");
  expect(advance({ ...state, now: 60_000, project: { ...state.project, status } }, state.release)).toEqual(status);
});

function projectWith(change: Change, status: ProjectStatus = {}, metadata = {}, spec = {}): Project {
  const { project } = releasing([], change, spec);
  return { ...project, metadata: { ...project.metadata, ...metadata }, status: { ...project.status, ...status } };
}

it.each<[string, Project | undefined, string]>([
  ["a release", projectWith({}), "Verify"],
  ["a new spec", projectWith({}, {}, { generation: 3 }), "Accept"],
  ["a removal", projectWith({}, { phase: "Removing" }), "Accept"],
  ["a Project that is being deleted", projectWith({}, {}, { deletionTimestamp: "t" }), "Done"],
  ["no Project", undefined, "Done"],
])("the step of %s", (_, project, step) => expect(currentStep(project)).toBe(step));

it("keeps each problem once, and 20 in all", () => {
  const problems = Array.from({ length: 30 }, (_, i) => ({ id: "conflict", message: String(i) }));
  expect(withProblems(projectWith({}, { problems: problems.slice(0, 2) }), problems.slice(1))).toEqual(
    problems.slice(0, 20),
  );
});

const APPLIED: Change = { step: "Done", stamps: {} };
const FAILED = { phase: "Failed" };

it.each<[string, Project | undefined, boolean]>([
  ["has failed after its apply", projectWith(APPLIED, FAILED), true],
  ["has applied nothing", projectWith({ step: "Done" }, FAILED), false],
  ["was interrupted", projectWith(APPLIED, { phase: "Interrupted" }), false],
  ["has repeated a good revision", projectWith(APPLIED, { ...FAILED, revisions: [entry(1, "good")] }), false],
  ["is an automatic rollback", projectWith({ ...APPLIED, ...AUTOMATIC_ROLLBACK }, FAILED), false],
  ["is suspended", projectWith(APPLIED, FAILED, {}, { suspend: true }), false],
  ["is being deleted", projectWith(APPLIED, FAILED, { deletionTimestamp: "t" }), false],
  ["has no Project", undefined, false],
])("whether a release that %s may recover", (_, project, expected) => expect(mayRecover(project)).toBe(expected));

it("recovers only with a proof, and then drops its problems", () => {
  const project = projectWith(APPLIED, { ...FAILED, problems: [{ id: "not-ready", message: "" }] });
  const moment = { project, now: 0, stepMs: 0 };
  expect(decideRecovery({ ...moment, proven: undefined })).toEqual({ recheckMs: 15_000 });
  expect(decideRecovery({ ...moment, proven: [entry(1, "good"), entry(2, "failed")] }).status).toMatchObject({
    phase: "Recovered",
    message: expect.stringMatching(/^revision 2 is running/),
    revisions: [entry(1, "good"), entry(2, "good")],
    problems: [],
    services: [],
  });
});

it("a suspended Project keeps only its history", () => {
  const { status } = decideSuspend({ ...releasing([]), history: [entry(1)] });
  expect(status).toMatchObject({
    phase: "Suspended",
    revisions: [entry(1)],
    services: [],
    problems: [],
    hosts: [],
    images: [],
  });
});
