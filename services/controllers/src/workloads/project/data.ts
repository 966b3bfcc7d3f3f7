/**
 * The part of a release that concerns its data: a backup before a change that may migrate it, or the restore that the
 * spec requests. It runs between `Plan` and `Replan`. Pure.
 */
import {
  type KubeObject,
  type Project,
  type ProjectBackup,
  type ProjectBackupVolume,
  type ProjectProblem,
  type ProjectRestore,
  type StatefulSet,
  podSpecOf,
} from "@trireme/api";
import { isCancelRequested, isOutOfReach, nameInFile } from "@trireme/contracts";
import {
  type Release,
  hasChangedNothing,
  hasNewImage,
  hasOlderData,
  idOf,
  isRequested,
  isReturn,
  isTask,
  lastGoodRevision,
  releaseIn,
  runsAgain,
} from "@trireme/release";
import { type Attempt, appliedObjects, decidePlan } from "./apply.ts";
import { fail } from "./failure.ts";
import { unapplied, withoutRequested } from "./history.ts";
import { removedMembers } from "./prune.ts";
import {
  type Decision,
  type InRelease,
  MAX_PROBLEMS,
  RECHECK_MS,
  REFUSED_MS,
  advance,
  currentStep,
  finish,
  timeBudget,
  withProblems,
  withoutInheritedSwitch,
} from "./release.ts";

type Planned = Parameters<typeof decidePlan>[0] & {
  /** Whether backups are on, and cover a volume of the project. */
  readonly hasBackups: boolean;
  /** Whether a volume has been saved before. In a project without services, its data has outlasted `tri down`. */
  readonly wasSaved?: boolean;
};

/** Whether an accepted plan may change the format of the data: it starts a new image, or runs a task. */
function mayMigrate(planned: Planned, { omitted, stale }: Release): boolean {
  const objects = appliedObjects(planned);
  const applied = planned.attempts.filter(({ object }) => !omitted?.includes(object.metadata.name));
  const completed = lastGoodRevision(planned.project.status?.revisions ?? [])?.completedTasks;
  const runsTask = ({ before, object, result }: Attempt): boolean =>
    isTask(object, completed) &&
    (result !== "unchanged" || stale?.includes(object.metadata.name) || runsAgain(before ?? object, objects));
  const changed = applied.flatMap(({ object, result }) => (result === "unchanged" ? [] : object));
  return hasNewImage(changed, planned.members) || applied.some(runsTask);
}

/** A return goes forward only after a restore, to a newer revision. That migrates the data again. */
function goesForward({ project: { spec, status }, release }: InRelease): boolean {
  return !isReturn(release) || hasOlderData(status?.revisions?.slice(0, -1) ?? [], spec.rollbackTo ?? 0);
}

/** Returns the decision of {@link decidePlan}, unless the plan is accepted and a backup or a restore is due first. */
export function decidePlanWithData(planned: Planned): Decision {
  const { attempts, hasBackups, members, project, release } = planned;
  const decision = decidePlan(planned);
  const next = releaseIn(decision);
  const isAccepted = next?.step === "Clear" || next?.step === "Apply";
  if (!isAccepted || release.step !== "Plan" || !isRequested(release)) return decision;
  if (project.spec.restore !== undefined) {
    const changing = attempts.flatMap(({ before, result }) => (result === "unchanged" ? [] : (before ?? [])));
    const stopping = [...changing, ...removedMembers(planned, members)].filter((one) => podSpecOf(one) !== undefined);
    const owner = stopping.find(
      (one) => (one as StatefulSet).spec.persistentVolumeClaimRetentionPolicy?.whenDeleted === "Delete",
    );
    if (owner)
      return reject(planned, { id: "data-at-risk", message: `stopping ${idOf(owner)} would delete its claims` });
    const uids = stopping.map(({ metadata }) => metadata.uid!);
    return { status: advance(planned, { ...withoutInheritedSwitch(release), step: "Restore", stopping: uids }) };
  }
  const hasData = release.baseline.services.length > 0 || planned.wasSaved;
  if (!hasBackups || project.spec.skipBackup || !hasData || !goesForward(planned)) return decision;
  if (!mayMigrate(planned, next)) return decision;
  const message = "backing up the volumes before a new image or a changed task";
  return { status: advance(planned, { ...release, step: "Backup" }, { message }) };
}

/** Returns the object that the present step waits for. Its name is the same for every attempt of one release. */
export function dataRequest({ metadata, spec }: Project): ProjectBackup | ProjectRestore {
  const { name, uid = "", generation } = metadata;
  if (spec.restore === undefined)
    return { metadata: { name: `before-release-${uid.slice(0, 5)}${generation}` }, spec: { cause: "Release" } };
  const ownerReferences = [{ apiVersion: "trireme.dev/v1", kind: "Project", name, uid, controller: true }];
  return { metadata: { name: spec.restore.name, ownerReferences }, spec: spec.restore.spec ?? {} };
}

function reject(state: InRelease, problem: ProjectProblem, outcome = "nothing was applied"): Decision {
  const { project, release } = state;
  if (!hasChangedNothing(release) && project.spec.restore === undefined) return fail(state, [problem]);
  const revisions = project.spec.restore === undefined ? withoutRequested(project) : unapplied(project);
  const change = { revisions, problems: withProblems(project, [problem]) };
  return { status: finish(state, "Failed", outcome, change) };
}

/** A user has wanted this, so it is no failure. */
function cancel(state: InRelease): Decision {
  const { project } = state;
  const problems = withProblems(project, [{ id: "interrupted", message: "the release was cancelled" }]);
  const revisions = withoutRequested(project);
  return { status: finish(state, "Interrupted", "nothing was applied", { revisions, problems }) };
}

/** The time for the data does not count against the timeout of the release. */
const resumed = ({ release, now }: InRelease): Release => ({ ...release, step: "Replan", startedAt: now });

interface Awaiting<T> extends InRelease {
  /** The object, or why the API has rejected it. */
  readonly request: T | string;
}

function statusOf<T extends ProjectBackup | ProjectRestore>({ request }: Awaiting<T>): NonNullable<T["status"]> {
  return typeof request === "string" ? { phase: "Failed", message: request } : (request.status ?? {});
}

/** A volume that is out of reach does not stop a release, which must work while a machine is down. */
export function decideBackup(state: Awaiting<ProjectBackup>): Decision {
  if (isCancelRequested(state.project) && hasChangedNothing(state.release)) return cancel(state);
  const { phase, message, volumes = [] } = statusOf(state);
  if (phase !== "Succeeded" && phase !== "Failed") return { recheckMs: RECHECK_MS };
  const unsaved = phase === "Failed" ? volumes.filter(({ snapshot }) => !snapshot) : [];
  if (phase === "Failed" && (unsaved.length === 0 || !unsaved.every(isOutOfReach))) {
    const fix = "remove the cause and run the command again, or add --no-backup";
    return reject(state, { id: "backup-failed", message: `the backup before the release failed: ${message}`, fix });
  }
  const warnings = unsavedWarnings(unsaved);
  const namesOfUnsaved = unsaved.map(({ name }) => name).join(", ");
  if (unsaved.length > 0 && unsaved.length === volumes.length)
    return { status: advance(state, resumed(state), { warnings, message: `${namesOfUnsaved} cannot be backed up` }) };
  const { name } = dataRequest(state.project).metadata;
  const history = state.project.status?.revisions ?? [];
  // A revision that is applied again keeps its first backup, since it may have migrated the data since.
  const revisions = history.map((one) => (one === history.at(-1) ? { backup: name, ...one } : one));
  const seconds = Math.max(1, Math.round((state.now - state.release.startedAt) / 1000));
  const taken = `backup ${name} is taken (${seconds} s)${unsaved.length > 0 ? `, without ${namesOfUnsaved}` : ""}`;
  return { status: advance(state, resumed(state), { revisions, warnings, message: taken }) };
}

function unsavedWarnings(unsaved: readonly ProjectBackupVolume[]): string[] {
  return [...Map.groupBy(unsaved, ({ message }) => message)].slice(0, MAX_PROBLEMS).map(([cause, same]) => {
    return `volume ${same.map(({ name }) => name).join(", ")} has no backup from before this release: ${cause}`;
  });
}

/** Deletes the workloads that change once the restore has nothing left to do but its switch. */
export function decideRestore(state: Awaiting<ProjectRestore> & { readonly members: readonly KubeObject[] }): Decision {
  const { members, release } = state;
  const { phase, reason, step, message = "" } = statusOf(state);
  if (phase === "Succeeded") {
    const history = state.project.status?.revisions ?? [];
    const revisions = history.map((one) => (one === history.at(-1) ? { ...one, restored: true } : one));
    return { status: advance(state, resumed(state), { message, revisions }) };
  }
  const hasStopped = step === "Waiting" || step === "Switching";
  const stopped = "the services that differ are stopped; run the command again, or `tri up`";
  if (reason === "Cancelled" && !hasStopped && hasChangedNothing(release)) return cancel(state);
  if (phase === "Failed") {
    const problem = { id: "backup-failed", message: `the restore failed: ${message}` };
    return reject(state, problem, hasStopped ? stopped : "nothing was changed");
  }
  // Each new message restarts the timeout, which so limits only the wait for the workloads.
  if (message !== (state.project.status?.message ?? ""))
    return { status: advance(state, { ...release, startedAt: state.now }, { message }) };
  if (!hasStopped || release.stopping === undefined) return { recheckMs: RECHECK_MS };
  const left = members.filter(({ metadata }) => release.stopping?.includes(metadata.uid!));
  if (left.length === 0) return { status: advance(state, { ...release, stopping: undefined }, { message }) };
  if (state.now - release.startedAt > Math.max(timeBudget(state).timeoutMs, REFUSED_MS))
    return reject(state, { id: "not-ready", message: `${nameInFile(left[0]!)} is still terminating` }, stopped);
  return { deletions: left.filter(({ metadata }) => !metadata.deletionTimestamp), recheckMs: RECHECK_MS };
}

/** Whether the restore of a release may switch the data, has to wait for its workloads, or has lost its release. */
export function restoreGate(project: Project | undefined, name: string): "Open" | "Closed" | "Cancelled" {
  if (project?.spec.restore?.name !== name || currentStep(project) !== "Restore") return "Cancelled";
  return releaseIn(project)!.stopping === undefined ? "Open" : "Closed";
}
