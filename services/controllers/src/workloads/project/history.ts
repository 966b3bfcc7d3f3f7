/** The changes to `status.revisions`: a log of releases, in which a rollback repeats the number of its target. Pure. */
import { type KubeObject, type Project, type ProjectRevision, controllerOf, formatTime } from "@trireme/api";
import {
  MAX_RECORDED_TASKS,
  type ServiceState,
  commitOf,
  isCompleted,
  isServiceRunning,
  withoutExpired,
} from "@trireme/release";
import type { Moment } from "./release.ts";

type History = readonly ProjectRevision[];
type Entry = Omit<ProjectRevision, "revision" | "time">;

/** Adds a release with the next number. */
export function withRevision(history: History, entry: Entry, moment: Moment): ProjectRevision[] {
  return withEntry(history, entry, Math.max(0, ...history.map(({ revision }) => revision)) + 1, moment);
}

/** Adds a return to a revision, whose tasks have completed before. Its crashes still count. */
export function withRollback(history: History, revision: number, entry: Entry, moment: Moment): ProjectRevision[] {
  const { completedTasks, crashed } = history.findLast((one) => one.revision === revision) ?? {};
  const inherited = { ...(completedTasks && { completedTasks }), ...(crashed && { crashed }) };
  return withEntry(history, { ...entry, rollback: true, ...inherited }, revision, moment);
}

function withEntry(history: History, entry: Entry, revision: number, { project, now }: Moment): ProjectRevision[] {
  const { generation = 0 } = project.metadata;
  // A return to a version also returns to its commit. One that keeps a restriction has only its number in common.
  const same = history.findLast(({ digest }) => digest === entry.digest);
  const commit = commitOf(same ?? history.findLast((one) => one.revision === revision) ?? {});
  return withoutExpired([...history, { ...commit, ...entry, generation, revision, time: formatTime(now) }]);
}

/** Rejects the version that the current rollback has left for an older one, under each number that it has had. */
export function withRejection(history: History): ProjectRevision[] {
  const left = history.at(-2);
  const target = history.at(-1);
  if (left === undefined || !target?.rollback) return [...history];
  const isLeft = ({ digest, revision }: ProjectRevision): boolean =>
    left.revision > target.revision &&
    revision !== target.revision &&
    (revision === left.revision || digest === left.digest);
  return history.map((one) => (isLeft(one) ? { ...one, outcome: "rejected" } : one));
}

/** Sets the completed tasks of the current revision. */
export function withTasks(history: History, names: readonly string[]): ProjectRevision[] {
  return history.map((one) => (one === history.at(-1) ? entryWithTasks(one, names) : one));
}

/** Keeps only the completions of some services, in all revisions. */
export function withTasksOf(history: History, services: readonly string[]): ProjectRevision[] {
  return history.map((one) =>
    entryWithTasks(
      one,
      services.filter((name) => one.completedTasks?.includes(name)),
    ),
  );
}

function entryWithTasks(
  { completedTasks: _earlier, ...entry }: ProjectRevision,
  names: readonly string[],
): ProjectRevision {
  return names.length === 0
    ? entry
    : { ...entry, completedTasks: [...new Set(names)].toSorted().slice(0, MAX_RECORDED_TASKS) };
}

export const completedTasksOf = (history: History = []): readonly string[] => history.at(-1)?.completedTasks ?? [];

interface Observed {
  readonly workload: KubeObject;
  readonly state: ServiceState;
}

/** Records the completions among the workloads of the current revision. One that runs again is no longer a task. */
export function withCompletions(history: History, workloads: readonly Observed[]): ProjectRevision[] {
  // The runs of a schedule have the labels of the project, but belong to no revision.
  const services = workloads.filter(({ workload }) => controllerOf(workload) === undefined);
  const namesOf = (matches: (state: ServiceState) => boolean): string[] =>
    services.flatMap(({ state, workload }) => (matches(state) ? workload.metadata.name : []));
  const running = namesOf(isServiceRunning);
  const earlier = completedTasksOf(history).filter((name) => !running.includes(name));
  return withTasks(history, [...earlier, ...namesOf(isCompleted)]);
}

/**
 * Sets the outcome of the latest revision. A good revision stays good, since a later failure has another cause. The
 * revision also gets its duration, if the release that has created it ends at `moment`.
 */
export function withOutcome(history: History = [], outcome: "good" | "failed", moment?: Moment): ProjectRevision[] {
  const latest = history.at(-1);
  if (latest === undefined || latest.outcome === "good") return [...history];
  const isOwn = moment !== undefined && latest.generation === moment.project.metadata.generation;
  const duration = isOwn && { durationSeconds: Math.max(1, Math.floor((moment.now - Date.parse(latest.time)) / 1000)) };
  return history.with(-1, { ...latest, ...duration, outcome });
}

/**
 * Returns the history after a release that has applied nothing. A rollback with data then leaves no revision, because
 * an undo pairs the data from before a restore with the latest revision.
 */
export function unapplied({ metadata, spec, status }: Project): ProjectRevision[] {
  const earlier = status?.revisions?.slice(0, -1) ?? [];
  const latest = status?.revisions?.at(-1);
  // A rollback that keeps a restriction has a version that no earlier revision has.
  const hasReturned = latest?.rollback || earlier.some((one) => one.digest === latest?.digest);
  const isAdded = latest?.generation === metadata.generation && hasReturned;
  return spec.restore !== undefined && isAdded ? earlier : withOutcome(status?.revisions, "failed");
}

/**
 * Returns the history after a release that has ended at its plan or backup. Its revision has never run. As the latest
 * one, it would give its number to later backups, and make the running revision the target of a rollback.
 */
export function withoutRequested({ metadata, status }: Project): ProjectRevision[] {
  return status?.revisions?.filter(({ generation }) => generation !== metadata.generation) ?? [];
}
