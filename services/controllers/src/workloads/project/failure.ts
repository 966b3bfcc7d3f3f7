/** Decides whether a failed release ends or is rolled back. Pure. */
import type { KubeObject, ProjectProblem, ProjectRevision, ProjectStatus } from "@trireme/api";
import { type Revision, lastGoodRevision, recoveryProblems, serviceNames } from "@trireme/release";
import {
  type Decision,
  type InRelease,
  type Moment,
  type Release,
  advance,
  currentStep,
  finish,
  isUnderWay,
  releaseIn,
  withOutcome,
  withProblems,
  withRevision,
} from "./release.ts";

type Failing = Pick<InRelease, keyof Moment | "release">;

/** Returns the revision that a failure could return to. */
export function fallback({ project, release }: Pick<Failing, "project" | "release">): ProjectRevision | undefined {
  const good = release.returnsTo === undefined ? lastGoodRevision(project.status?.revisions ?? []) : undefined;
  return good?.digest === release.source.digest ? undefined : good;
}

export const rollsBack = (failing: Failing): boolean =>
  failing.project.spec.onFailure !== "Keep" && fallback(failing) !== undefined;

/** Ends a release as failed, or starts its rollback. */
export function fail(failing: Failing, found: readonly ProjectProblem[], change: ProjectStatus = {}): Decision {
  const { project, release } = failing;
  const failed = {
    ...change,
    revisions: withOutcome(project.status?.revisions, "failed"),
    problems: withProblems(project, found),
  };
  if (rollsBack(failing)) return { status: advance(failing, { ...release, step: "Return" }, failed) };
  return { status: leaveInPlace(failing, "the objects are applied", failed) };
}

/** Returns the final status of a release that has failed and is not rolled back. */
export function leaveInPlace(failing: Failing, state: string, change: ProjectStatus): ProjectStatus {
  const { name } = failing.project.metadata;
  const { returnsTo } = failing.release;
  if (returnsTo !== undefined)
    return finish(
      failing,
      "Failed",
      `the rollback to revision ${returnsTo} failed as well; see \`tri why -n ${name}\``,
      change,
    );
  const good = fallback(failing);
  const advice = good ? `; \`tri rollback ${name} --to-revision ${good.revision}\` restores the last good version` : "";
  return finish(failing, "Failed", state + advice, { ...change, ...(good && { rollbackRevision: good.revision }) });
}

/** Ends a release whose version cannot be read, and rolls back an unfinished release that it supersedes. */
export function decideUnreadable(moment: Moment & { readonly reason: string }): Decision {
  const problems = [
    { id: "invalid-request", message: `the version cannot be used: ${moment.reason}`, fix: "apply it again" },
  ];
  const { project } = moment;
  if (!isUnderWay(project)) return { status: finish(moment, "Failed", "nothing was applied", { problems }) };
  const release = releaseIn(project)!;
  const isReturning = currentStep(project) === "Accept" && release.returnsTo !== undefined;
  return isReturning ? { status: advance(moment, release, { problems }) } : fail({ ...moment, release }, problems);
}

export interface Returning extends Failing {
  /** The fallback, or why it cannot be read. */
  readonly target: Revision | string;
  readonly members: readonly KubeObject[];
}

export function decideReturn(returning: Returning): Decision {
  const { project, release, target, members, now } = returning;
  const obstacles =
    typeof target === "string"
      ? [{ id: "invalid-request", message: target }]
      : recoveryProblems(release.baseline.holdings, target);
  if (typeof target === "string" || obstacles.length > 0) {
    const message = `nothing was rolled back, because the return to revision ${fallback(returning)?.revision} is not safe`;
    return { status: finish(returning, "Failed", message, { problems: withProblems(project, obstacles) }) };
  }
  const { revision, secretName, digest, version } = target;
  const source = { secretName, digest };
  // A service that was removed since that revision does not come back.
  const known = [...release.baseline.services, ...serviceNames(members)];
  const skipped = [...release.skipped, ...serviceNames(version.objects).filter((name) => !known.includes(name))];
  const { baseline, changed } = release;
  const next: Release = { step: "Plan", startedAt: now, source, baseline, skipped, changed, returnsTo: revision };
  const revisions = withRevision(
    project.status?.revisions ?? [],
    { ...source, cause: `rollback to ${revision}` },
    returning,
  );
  return { status: advance(returning, next, { revisions }) };
}
