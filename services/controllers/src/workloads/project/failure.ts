/** Decides whether a failed release ends or is rolled back. Pure. */
import {
  type KubeObject,
  type ProjectProblem,
  type ProjectRevision,
  type ProjectStatus,
  type ReleaseRemains,
  podSpecOf,
} from "@trireme/api";
import {
  type AutomaticRollback,
  type Reinstatement,
  type Release,
  type Revision,
  dataRollbackCommand,
  isRequested,
  lastGoodRevision,
  ownerOf,
  previousRevision,
  recoveryProblems,
  releaseIn,
  serviceNames,
} from "@trireme/release";
import { rollbackRisk } from "../../shared/rollback-risks.ts";
import { withOutcome, withRollback } from "./history.ts";
import {
  type Decision,
  type InRelease,
  type Moment,
  advance,
  currentStep,
  finish,
  isUnderWay,
  withProblems,
} from "./release.ts";

type Failing = Pick<InRelease, keyof Moment | "release">;

/** Returns the revision that a failure could return to. */
export function fallback({ project, release }: Pick<Failing, "project" | "release">): ProjectRevision | undefined {
  const { revisions = [] } = project.status ?? {};
  if (release.kind === "AutomaticRollback") return undefined;
  // A rollback has rejected the revision that it leaves, so only its own request or an outage permits a return.
  if (release.kind === "Rollback") {
    const isAdded = revisions.at(-1)?.generation === project.metadata.generation;
    return isAdded && (project.spec.onFailure === "RollBack" || release.step === "Return")
      ? revisions.at(-2)
      : undefined;
  }
  const good = lastGoodRevision(revisions);
  return good?.digest === release.source.digest && !release.baseline.restartedAt ? undefined : good;
}

/**
 * Returns the revision that replaces a {@link fallback} that has crashed. A restart keeps its version, and a release of
 * some services cannot return the others.
 */
export function stableFallback(failing: Pick<Failing, "project" | "release">): ProjectRevision | undefined {
  const { project, release } = failing;
  const last = fallback(failing);
  const isWhole = release.kind === "Update" && release.skipped.length === 0;
  if (!last?.crashed?.length || !isWhole || last.digest === release.source.digest) return undefined;
  const revisions = project.status!.revisions!;
  const older = previousRevision(revisions.slice(0, revisions.indexOf(last) + 1));
  // The nodes may have deleted the images of a revision that failed requests.
  return older?.crashed?.length || older?.failedRequests ? undefined : older;
}

/** Whether a return replaces only images that have crashed. Any other has served, and may have migrated the data. */
function replacesOnlyCrashed({ crashed = [], version }: Revision, target: Revision): boolean {
  const imagesOf = (objects: readonly KubeObject[]): string[] =>
    objects.flatMap((one) => podSpecOf(one)?.containers ?? []).flatMap(({ image }) => image ?? []);
  const ofCrashed = version.objects.filter((one) => crashed.includes(ownerOf(one) ?? ""));
  const harmless = new Set([...imagesOf(target.version.objects), ...imagesOf(ofCrashed)]);
  return imagesOf(version.objects).every((image) => harmless.has(image));
}

/** Whether a failed release may also undo the crashed revision. Its rollback cannot undo a change of services. */
export function mayReturnFurther(
  crashed: Revision,
  target: Revision,
  members: readonly KubeObject[],
  { baseline }: Release,
): boolean {
  const servicesOf = ({ version }: Revision): string => serviceNames(version.objects).toSorted().join();
  return (
    servicesOf(crashed) === servicesOf(target) &&
    replacesOnlyCrashed(crashed, target) &&
    recoveryProblems(baseline.holdings, target).length === 0 &&
    rollbackRisk({ current: crashed, target, members, failedService: undefined, skipped: [] }) === undefined
  );
}

export const rollsBack = (failing: Failing): boolean =>
  failing.project.spec.onFailure !== "Keep" && isRequested(failing.release) && fallback(failing) !== undefined;

/** Whether a release has left a service that ran before without a ready pod. */
function hasStoppedService({ release: { baseline, changed } }: Failing, { services = [] }: ProjectStatus): boolean {
  return services.some(({ name, ready }) => ready === 0 && changed.includes(name) && baseline.running.includes(name));
}

/** Whether a requested rollback is undone, since it has caused an outage. The later version needs the later data. */
function undoesRollback(failing: Failing, change: ProjectStatus): boolean {
  const { project, release } = failing;
  if (release.kind !== "Rollback" || project.spec.restore !== undefined || !hasStoppedService(failing, change))
    return false;
  return fallback({ project, release: { ...release, step: "Return" } }) !== undefined;
}

/** The state of the services when a release has failed. */
export interface Aftermath extends Omit<ReleaseRemains, "source" | "revision"> {
  /** The changed services that already serve visitors, directly or behind another service. */
  readonly serving: readonly string[];
}

/** Ends a release as failed, starts its rollback, or undoes a rollback that works less than the release did. */
export function fail(
  failing: Failing,
  found: readonly ProjectProblem[],
  change: ProjectStatus = {},
  aftermath?: Aftermath,
): Decision {
  const { project, release } = failing;
  const { serving, ...seen } = aftermath ?? { working: [], others: [], tasks: [], serving: [] };
  const { source } = release;
  const revisions = withOutcome(project.status?.revisions, "failed", failing);
  const failed = { ...change, revisions, problems: withProblems(project, found) };
  // Only a verdict on its pods undoes a version whose pods have passed. They may have migrated the data.
  if (release.hasSwitched && aftermath === undefined)
    return { status: leaveInPlace(failing, "nothing was rolled back, because the new pods have passed", failed) };
  if (rollsBack(failing) || (seen.tasks.length === 0 && undoesRollback(failing, change))) {
    const left = { ...seen, source, revision: revisions.at(-1)!.revision };
    // The old version may pass its check on migrated data, and still fail its visitors.
    if (seen.tasks.length === 0 || serving.length === 0)
      return { status: advance(failing, { ...release, step: "Return", remains: left }, failed) };
    const why = `visitors already get the new version of ${serving.join(", ")}`;
    return { status: finish(failing, "Failed", staying(failing, left, why), failed) };
  }
  if (release.kind !== "AutomaticRollback" || !hasBrokenMore(release, seen.working))
    return { status: leaveInPlace(failing, "the release stays in place", failed) };
  const remains = release.remains!;
  const next: Reinstatement = {
    kind: "Reinstatement",
    step: "Plan",
    startedAt: failing.now,
    source: remains.source,
    baseline: release.baseline,
    changed: release.changed,
    skipped: remains.others,
    finalMessage: staying(failing, remains, `revision ${release.returnsTo} no longer works`),
  };
  const entry = { ...remains.source, cause: `return to ${remains.revision}`, outcome: "failed" } as const;
  return {
    status: advance(failing, next, { ...failed, revisions: withRollback(revisions, remains.revision, entry, failing) }),
  };
}

/** Whether a rollback has changed a service that worked in the failed release, and not all of those work now. */
function hasBrokenMore({ changed, remains }: AutomaticRollback, working: readonly string[]): boolean {
  const worked = remains?.working ?? [];
  return worked.some((name) => changed.includes(name)) && worked.some((name) => !working.includes(name));
}

const staying = (failing: Failing, remains: ReleaseRemains, why: string): string =>
  `revision ${remains.revision} stays, because ${why}${dataAdvice(failing, remains)}`;

function dataAdvice(failing: Failing, { tasks }: ReleaseRemains): string {
  const { release } = failing;
  // After a failed return, the default of that command is a revision before the last good one.
  const revision = release.kind === "AutomaticRollback" ? release.returnsTo : fallback(failing)!.revision;
  const cause = tasks.length === 0 ? "the release" : `the task ${tasks.join(", ")}`;
  return `; ${cause} may have changed the data: ${remedies(failing, revision)}`;
}

/** Warns if a rollback has left old code on data that a newer task may have migrated. Its check may not show that. */
export function migrationWarnings(state: InRelease): string[] {
  const { project, release } = state;
  const { dueTasks = [], revisions = [] } = project.status ?? {};
  const [left, target] = revisions.slice(-2);
  if (release.kind !== "Rollback" || target === undefined || target.restored || left!.revision <= target.revision)
    return [];
  const own = serviceNames(state.version.objects);
  // An unchanged task is also omitted if it has no workload.
  const differs = (name: string) =>
    !own.includes(name) ||
    (release.changed.includes(name) && release.omitted?.includes(name) && !dueTasks.includes(name));
  const tasks = left!.completedTasks?.filter(differs);
  if (!tasks?.length) return [];
  const cause = `the task ${tasks.join(", ")} of revision ${left!.revision} may have changed the data`;
  return [`${cause}; if revision ${target.revision} fails on it, ${remedies(state, target.revision)}`];
}

/** Offers the data of a revision only if a release has saved it. */
function remedies({ project }: Failing, revision: number): string {
  const command = dataRollbackCommand(project, revision);
  return `apply a corrected version${command ? `, or return code and data to a backup with \`${command}\`` : ""}`;
}

/** Returns the final status of a release that has failed and is not rolled back. */
export function leaveInPlace(failing: Failing, state: string, change: ProjectStatus): ProjectStatus {
  const { name } = failing.project.metadata;
  const { release } = failing;
  if (release.kind === "Reinstatement") return finish(failing, "Failed", release.finalMessage, change);
  if (release.kind === "AutomaticRollback") {
    const { remains, returnsTo } = release;
    const mayHaveMigrated = remains && (remains.tasks.length > 0 || dataRollbackCommand(failing.project, returnsTo));
    const advice = mayHaveMigrated ? dataAdvice(failing, remains) : `; see \`tri why -p ${name}\``;
    return finish(failing, "Failed", `the rollback to revision ${returnsTo} failed as well${advice}`, change);
  }
  if (release.kind === "Rollback") return finish(failing, "Failed", describeFailedRollback(failing, change), change);
  // A restart has the version of the last good revision, so a requested rollback would change nothing.
  const target = fallback(failing);
  const good = target?.digest === release.source.digest ? undefined : target;
  const rest = [...(release.held ?? []), ...(release.deferred?.length ? ["the hosts and ports"] : [])];
  const waiting = rest.length > 0 ? `; the next apply updates ${rest.join(", ")}` : "";
  const advice = good ? `; \`tri rollback ${name} --to-revision ${good.revision}\` restores the last good version` : "";
  const offered = good && { rollbackRevision: good.revision };
  return finish(failing, "Failed", state + waiting + advice, { ...change, ...offered });
}

/** Names the version that the rollback has left only if a service that stops first is down without it. */
function describeFailedRollback(failing: Failing, { services = [] }: ProjectStatus): string {
  const { metadata, spec, status } = failing.project;
  const left = status!.revisions!.at(-2);
  const target = status!.revisions!.at(-1)!;
  const failed = `the rollback to revision ${target.revision} has failed`;
  const why = `see \`tri why -p ${metadata.name}\``;
  if (spec.restore !== undefined) return `${failed}; ${why}`;
  const { changed } = failing.release;
  // Older data does not repair a service that the rollback has left as it was, such as one on a lost node.
  const unready = services.flatMap(({ name, phase }) => (phase === "ready" ? [] : name));
  if (unready.length > 0 && !unready.some((name) => changed.includes(name)))
    return `revision ${target.revision} is applied, but ${unready.join(", ")} did not become ready; ${why}`;
  const back =
    hasStoppedService(failing, { services }) && left
      ? `; \`tri rollback ${metadata.name} --to-revision ${left.revision}\` starts what ran before`
      : "";
  return `${failed}; ${remedies(failing, target.revision)}${back}`;
}

/** Ends a release whose version cannot be read, and rolls back an unfinished release that it supersedes. */
export function decideUnreadable(moment: Moment & { readonly reason: string }): Decision {
  const problems = [
    { id: "invalid-request", message: `the version cannot be used: ${moment.reason}`, fix: "apply it again" },
  ];
  const { project } = moment;
  if (!isUnderWay(project)) {
    const outcome = currentStep(project) === "Prune" ? "the latest revision is running" : "nothing was applied";
    return { status: finish(moment, "Failed", outcome, { problems }) };
  }
  const release = releaseIn(project)!;
  const isReturning = currentStep(project) === "Accept" && release.kind === "AutomaticRollback";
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
  const { baseline, changed, remains } = release;
  const next: AutomaticRollback = {
    kind: "AutomaticRollback",
    step: "Plan",
    startedAt: now,
    source,
    baseline,
    skipped,
    changed,
    returnsTo: revision,
    ...(remains && { remains }),
  };
  const revisions = withRollback(
    project.status?.revisions ?? [],
    revision,
    { ...source, cause: `rollback to ${revision}` },
    returning,
  );
  return { status: advance(returning, next, { revisions }) };
}
