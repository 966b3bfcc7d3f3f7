/**
 * The rules of a release as assertions. They read only the stored Project and a decision, and repeat no condition of the
 * step that has made it. Pure.
 */
import { type Project, type ProjectRevision, type ProjectStatus, isConditionTrue } from "@trireme/api";
import { assert } from "@trireme/base";
import {
  FIRST_STATES,
  type Release,
  type ReleaseState,
  isClaim,
  nextStates,
  releaseIn,
  stateName,
} from "@trireme/release";
import { type Decision, currentStep, finish, withProblems } from "./release.ts";

/** Throws AssertionError if a decision breaks a rule. None of it may then be carried out. */
export function assertRules(project: Project, { deletions = [], status }: Decision): void {
  const isNewSpec = currentStep(project) === "Accept";
  const before = releaseIn(project);
  for (const { metadata } of deletions.filter(isClaim)) {
    assert(project.spec.deleteVolumes?.includes(metadata.uid!), "a volume is deleted only on request");
    assert(isNewSpec || before?.kind !== "AutomaticRollback", "an automatic rollback deletes no volume");
  }
  if (status === undefined) return;
  const after = releaseIn({ status });
  const to = stateIn(status, after);
  if (isNewSpec && FIRST_STATES.includes(to)) return;
  assert(before !== undefined, `only a new spec begins a release, not ${to}`);
  const from = stateName(before);
  assert(to === from || nextStates(before).includes(to), `${from} has no transition to ${to}`);
  assertOutcome(project.status?.revisions ?? [], status.revisions ?? [], to);
  if (to !== from && after !== undefined && after.step !== "Done") assertEntry(project, before, after, status);
}

/** Replaces a decision that has broken a rule. It changes no member, and ends the request so that its client returns. */
export function decideViolation(project: Project, now: number, rule: string): Decision {
  if (currentStep(project) === "Done") return {};
  const problem = {
    id: "conflict",
    message: `the next step would have broken a rule of releases (${rule})`,
    fix: "repeat the command, and report this bug of Trireme with the output of `tri why`",
  };
  const problems = withProblems(project, [problem]);
  return {
    status: finish({ project, now, stepMs: 0 }, "Failed", "the release has stopped where it was", { problems }),
  };
}

function stateIn(status: ProjectStatus, release: Release | undefined): ReleaseState {
  const hasState = release !== undefined && !isConditionTrue(status, "Finished");
  return hasState ? stateName(release) : (status.phase as ReleaseState);
}

function assertOutcome(before: readonly ProjectRevision[], after: readonly ProjectRevision[], to: ReleaseState): void {
  const goodOnes = (history: readonly ProjectRevision[]) => history.filter(({ outcome }) => outcome === "good");
  if (to.endsWith(".Prune") || ["Succeeded", "RolledBack", "Recovered"].includes(to))
    assert(after.at(-1)?.outcome === "good", `the latest revision is good in ${to}`);
  else assert(goodOnes(after).length <= goodOnes(before).length, `no revision becomes good in ${to}`);
}

/** Asserts what must hold when a release enters another step. */
function assertEntry({ spec }: Project, before: Release, after: Release, { revisions = [] }: ProjectStatus): void {
  assert(revisions.at(-1)?.digest === after.source.digest, "a release belongs to the latest revision");
  if (after.step === "Restore") assert(spec.restore !== undefined, "older data returns only on request");
  if (after.step === "Apply") assert(!after.obsolete?.length, "the members that are in the way are gone first");
  if (after.step === "Switch")
    assert(!before.hasSwitched && !after.held?.length, "routes switch once, after the tasks");
  if (after.step === "Prune")
    assert(!after.held?.length && !after.deferred?.length, "a version is good only once all of it is applied");
  if (before.kind === "Update" && after.step === "Return")
    assert(spec.onFailure !== "Keep", "a failed update stays if the spec says so");
  if (before.kind === "Update" && after.kind === "AutomaticRollback") {
    const isGood = revisions.some(({ outcome, revision }) => revision === after.returnsTo && outcome === "good");
    assert(isGood, "a failed update returns to a good revision");
  }
  if (before.kind === "AutomaticRollback" && after.kind === "Reinstatement")
    assert(before.remains?.working.length, "a failed version returns only if a part of it has worked");
}
