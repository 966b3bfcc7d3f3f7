import type { ProjectSpec, ProjectStatus } from "@trireme/api";
import type { Ending } from "@trireme/release";
import { expect, it } from "vitest";
import { AUTOMATIC_ROLLBACK, type Change, entry, member, releasing, source } from "../../../testing/project-fixture.ts";
import { advance, finish } from "./release.ts";
import { assertRules, decideViolation } from "./rules.ts";

const GOOD = { revisions: [entry(1, "good"), entry(2, "good")] };
const RETURNED = { revisions: [entry(1, "good"), entry(2, "failed"), entry(1)] };
const TO_FIRST = { ...AUTOMATIC_ROLLBACK, step: "Plan", source: source(1) } as const;
const REINSTATED = { kind: "Reinstatement", step: "Plan", finalMessage: "" } as const;
const left = (working: string[]) => ({ source: source(2), revision: 2, working, others: [], tasks: [] });

function move(from: Change, to: Change | Ending, change: ProjectStatus = {}, spec: ProjectSpec = {}): void {
  const state = releasing([], from, spec);
  const status =
    typeof to === "string" ? finish(state, to, "", change) : advance(state, releasing([], to).release, change);
  assertRules(state.project, { status });
}

it.each<[string, ...Parameters<typeof move>]>([
  ["a step that repeats", {}, {}],
  ["a good verdict", {}, { step: "Prune" }, GOOD],
  ["a success", { step: "Prune" }, "Succeeded", GOOD],
  ["a restore on request", { step: "Plan" }, { step: "Restore" }, {}, { restore: { name: "r" } }],
  ["the start of a rollback", { step: "Return" }, TO_FIRST, RETURNED],
  ["a reinstatement", { ...AUTOMATIC_ROLLBACK, remains: left(["web"]) }, REINSTATED],
  ["a failure that stays", {}, "Failed", {}, { onFailure: "Keep" }],
])("permits %s", (_, ...transition) => {
  expect(() => move(...transition)).not.toThrow();
});

it.each<[string, ...Parameters<typeof move>]>([
  ["Update.Apply has no transition to Update.Prune", { step: "Apply" }, { step: "Prune" }, GOOD],
  ["Update.Verify has no transition to Update.Plan", {}, { step: "Plan" }],
  ["AutomaticRollback.Prune has no transition to Succeeded", { ...AUTOMATIC_ROLLBACK, step: "Prune" }, "Succeeded"],
  ["the latest revision is good", {}, { step: "Prune" }],
  ["the latest revision is good", { step: "Done" }, "Recovered"],
  ["no revision becomes good", {}, "Failed", GOOD],
  ["belongs to the latest revision", { step: "Return" }, TO_FIRST],
  ["older data returns only on request", { step: "Plan" }, { step: "Restore" }],
  ["in the way are gone first", { step: "Clear" }, { step: "Apply", obsolete: ["uid"] }],
  ["once all of it is applied", {}, { step: "Prune", held: ["web"] }, GOOD],
  ["stays if the spec says so", {}, { step: "Return" }, {}, { onFailure: "Keep" }],
  ["returns to a good revision", { step: "Return" }, { ...TO_FIRST, returnsTo: 2 }, RETURNED],
  ["only if a part of it has worked", { ...AUTOMATIC_ROLLBACK, remains: left([]) }, REINSTATED],
])("asserts: %s", (rule, ...transition) => {
  expect(() => move(...transition)).toThrow(rule);
});

it("ends a release that has broken a rule, but leaves the status of one that has ended", () => {
  const { status, ...others } = decideViolation(releasing([]).project, 0, "some rule");
  expect(status).toMatchObject({ phase: "Failed", problems: [{ message: expect.stringContaining("some rule") }] });
  expect(others).toEqual({});
  expect(decideViolation(releasing([], { step: "Done" }).project, 0, "some rule")).toEqual({});
});

it("lets a new spec begin a release in any state", () => {
  const state = releasing([]);
  const project = { ...state.project, metadata: { name: "shop", generation: 3 } };
  const entering = (step: "Plan" | "Apply") => advance({ ...state, project }, { ...state.release, step });
  expect(() => assertRules(project, { status: entering("Plan") })).not.toThrow();
  expect(() => assertRules(project, { status: entering("Apply") })).toThrow("no transition");
});

it("asserts that a volume is deleted only on request, and never on the way back", () => {
  const claim = member("PersistentVolumeClaim", "data");
  const deleting = (change: Change, deleteVolumes: string[]) => () =>
    assertRules(releasing([], change, { deleteVolumes }).project, { deletions: [claim] });
  expect(deleting({}, [claim.metadata.uid!])).not.toThrow();
  expect(deleting({}, ["other"])).toThrow("only on request");
  expect(deleting(AUTOMATIC_ROLLBACK, [claim.metadata.uid!])).toThrow("deletes no volume");
});
