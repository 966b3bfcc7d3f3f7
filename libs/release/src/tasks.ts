/** Services that run to completion, and the releases that may migrate data. Pure. */
import {
  type Job,
  type KubeObject,
  claimsOf,
  isConditionTrue,
  isFailedJob,
  jsonEqual,
  podImages,
  podSpecOf,
  podTemplateOf,
} from "@trireme/api";
import { type ProjectVersion, isFromManifest } from "@trireme/compose";
import { DEPENDS_ON, type Dependency, VOLUME_ANNOTATIONS, parseDependencies } from "@trireme/contracts";
import { isClaim } from "./deletions.ts";
import { isFinished } from "./overrides.ts";
import { type Revision, lastGoodRevision, storedForm, withoutStrategy } from "./revisions.ts";
import { isRolledOut } from "./service-state.ts";

/** Each revision in the status lists its completed tasks. Any further ones depend on their workloads alone. */
export const MAX_RECORDED_TASKS = 100;

export const dependenciesOf = (workload: KubeObject): Dependency[] =>
  parseDependencies(podTemplateOf(workload)?.metadata?.annotations?.[DEPENDS_ON] ?? "") ?? [];

/** Returns the names of the workloads among `all` that depend on one of the services `names`, directly or not. */
export function dependentsOf(names: readonly string[], all: readonly KubeObject[]): string[] {
  return reachable(
    names,
    edgesOf(all).map(({ from, to }) => ({ from: to, to: from })),
  );
}

/** Returns the services on which one of the workloads `names` among `all` depends, directly or not. */
export function requirementsOf(names: readonly string[], all: readonly KubeObject[]): string[] {
  return reachable(names, edgesOf(all));
}

interface Edge {
  readonly from: string;
  readonly to: string;
}

/** A project has up to 256 edges for each workload, so a caller must not traverse them once for each. */
const edgesOf = (all: readonly KubeObject[]): Edge[] =>
  all.flatMap((one) => dependenciesOf(one).map(({ service }) => ({ from: one.metadata.name, to: service })));

function reachable(starts: readonly string[], edges: readonly Edge[]): string[] {
  const direct = Map.groupBy(edges, ({ from }) => from);
  const found = new Set(starts.flatMap((one) => direct.get(one) ?? []).map(({ to }) => to));
  for (const one of found) for (const { to } of direct.get(one) ?? []) found.add(to);
  return [...found];
}

/** Whether `object` is a Job whose completion one of `all` waits for. Each Job of a manifest must complete. */
export function isAwaited({ kind, metadata }: KubeObject, all: readonly KubeObject[]): boolean {
  if (kind === "Job" && isFromManifest({ metadata })) return true;
  return kind === "Job" && awaitedAmong(all).has(`${metadata.namespace}/${metadata.name}`);
}

/** Callers test each of up to 1,000 Jobs against one list, in a process that all projects share. */
const AWAITED = new WeakMap<readonly KubeObject[], ReadonlySet<string>>();

function awaitedAmong(all: readonly KubeObject[]): ReadonlySet<string> {
  const keysOf = (one: KubeObject): string[] =>
    dependenciesOf(one).flatMap((it) =>
      it.condition === "completed" ? `${one.metadata.namespace}/${it.service}` : [],
    );
  if (!AWAITED.has(all)) AWAITED.set(all, new Set(all.flatMap(keysOf)));
  return AWAITED.get(all)!;
}

/**
 * Whether a release of the objects `all` runs an unchanged Job again: one that has failed, or an awaited one that mounts
 * a folder of the machine. Its definition does not show whether the folder has new migrations.
 */
export function runsAgain(live: KubeObject, all: readonly KubeObject[]): boolean {
  return isFailedJob(live) || (isFinished(live) && readsFolder(live, all));
}

function readsFolder(task: KubeObject, all: readonly KubeObject[]): boolean {
  const isMountedFolder = ({ metadata }: KubeObject): boolean =>
    metadata.annotations?.[VOLUME_ANNOTATIONS.folder] !== undefined &&
    claimsOf(podSpecOf(task)).includes(metadata.name);
  return isAwaited(task, all) && all.some(isMountedFolder);
}

/**
 * Returns the tasks that have completed in the current or the last good revision, and still count as completed in
 * `version`. A task does not if it has changed, or if one of its volumes among `members` is newer than that release.
 */
export function inheritedTasks(
  history: readonly Revision[],
  version: ProjectVersion,
  members: readonly KubeObject[],
): string[] {
  const bases = new Set([history.at(-1), lastGoodRevision(history)]);
  return [...bases].flatMap((base) => unchangedTasks(base, version, members));
}

/**
 * Says why the revision `target` may fail on the data of the current one: a task has completed that `target` lacks, or
 * has in another version. The check of a site need not show that. Returns undefined if there is no such task.
 */
export function migrationRisk(history: readonly Revision[], target: number): string | undefined {
  const current = history.at(-1);
  const version = history.findLast(({ revision }) => revision === target)?.version;
  if (current === undefined || version === undefined || current.revision <= target) return undefined;
  const unchanged = unchangedTasks(current, version, []);
  const tasks = (current.completedTasks ?? []).filter((name) => !unchanged.includes(name));
  if (tasks.length === 0) return undefined;
  const cause = `The task ${tasks.join(", ")} of revision ${current.revision} may have migrated the data`;
  return `${cause}, and revision ${target} may fail on it although it passes its check.`;
}

function unchangedTasks(base: Revision | undefined, version: ProjectVersion, members: readonly KubeObject[]): string[] {
  if (base?.completedTasks === undefined) return [];
  const specIn = ({ objects }: ProjectVersion, name: string) =>
    (objects.map(withoutStrategy).find((one) => isRolledOut(one) && one.metadata.name === name) as Job | undefined)
      ?.spec;
  const stored = storedForm(version);
  const endedAt = Date.parse(base.time) + 1000 * (base.durationSeconds ?? 0);
  const newClaims = members.filter((one) => isClaim(one) && Date.parse(one.metadata.creationTimestamp ?? "") > endedAt);
  return base.completedTasks.filter((name) => {
    const spec = specIn(stored, name);
    if (spec === undefined || !jsonEqual(spec, specIn(base.version, name))) return false;
    return !newClaims.some(({ metadata }) => claimsOf(spec.template.spec).includes(metadata.name));
  });
}

/** An object of a version, with its live form before and after a dry run. */
interface DryRun {
  readonly object: KubeObject;
  readonly before?: KubeObject | undefined;
  readonly after?: KubeObject | undefined;
  readonly result: string;
}

/** What a release does with the tasks that have completed. It leaves all others as they are. */
export interface TaskPlan {
  /** They run again. */
  readonly repeated: readonly string[];
  /** They are not applied, and their workloads are deleted. The record of their completion remains. */
  readonly omitted: readonly string[];
  /** They have yet to run again, in this release or in a later one. */
  readonly due: readonly string[];
}

export interface TaskFacts {
  /** All objects of the version, and the dry runs of those that the release applies. */
  readonly objects: readonly KubeObject[];
  readonly dryRuns: readonly DryRun[];
  readonly completed: readonly string[];
  /** The tasks that earlier releases have left due. */
  readonly due: readonly string[];
  readonly isRollback: boolean;
}

/** A completed task runs again if a dependency gets new pods. A rollback omits each task that would run. */
export function planTasks({ completed, dryRuns, due: earlier, isRollback, objects }: TaskFacts): TaskPlan {
  const nameOf = ({ object }: DryRun): string => object.metadata.name;
  const all = objects.filter((one) => isRolledOut(one) && [...completed, ...earlier].includes(one.metadata.name));
  const names = all.map(({ metadata }) => metadata.name);
  const workloads = dryRuns.filter(({ object }) => isRolledOut(object));
  const tasks = workloads.filter((one) => names.includes(nameOf(one)));
  // As with kubectl, a manifest creates a Job again that has expired or was deleted.
  const differing = tasks
    .filter((one) => (isGone(one) ? isRollback || isFromManifest(one.object) : getsNewPods(one)))
    .map(nameOf);
  const withFolder = tasks.filter(({ object }) => readsFolder(object, objects)).map(nameOf);
  const own = [...earlier, ...(isRollback ? [] : [...differing, ...withFolder])];
  const causes = [...own, ...workloads.filter((one) => !tasks.includes(one) && getsNewPods(one)).map(nameOf)];
  const affected = new Set([...own, ...dependentsOf(causes, all)]);
  if (isRollback) {
    const wouldRun = (one: DryRun): boolean => affected.has(nameOf(one)) || getsNewPods(one) || isOpenJob(one.before!);
    // An old migrator would refuse the data of its newer version.
    const due = names.filter((name) => affected.has(name) && !differing.includes(name));
    return { repeated: [], omitted: tasks.filter(wouldRun).map(nameOf), due };
  }
  return {
    repeated: tasks.map(nameOf).filter((name) => affected.has(name)),
    omitted: tasks.filter((one) => isGone(one) && !affected.has(nameOf(one))).map(nameOf),
    due: names.filter((name) => affected.has(name)),
  };
}

const isGone = ({ before }: DryRun): boolean => before === undefined || before.metadata.deletionTimestamp !== undefined;

const isOpenJob = (live: KubeObject): boolean =>
  live.kind === "Job" && !isConditionTrue((live as Job).status, "Complete");

function getsNewPods(dryRun: DryRun): boolean {
  const { after, before, result } = dryRun;
  if (isGone(dryRun) || result === "replaced") return true;
  return after !== undefined && !jsonEqual(podTemplateOf(before!), podTemplateOf(after));
}

const imagesOf = (object: KubeObject): string[] => podImages({ spec: podSpecOf(object) });

/**
 * Whether one of `objects` has an image that its service among `members` lacks. Any program may migrate its data when
 * it starts. Services are matched by name, since a release may change the kind of a workload.
 */
export function hasNewImage(objects: readonly KubeObject[], members: readonly KubeObject[]): boolean {
  const keysOf = (one: KubeObject): string[] => imagesOf(one).map((image) => `${one.metadata.name} ${image}`);
  const present = new Set(members.flatMap(keysOf));
  return objects.flatMap(keysOf).some((key) => !present.has(key));
}

/** Whether an object is a Job, or a service among the `completed` tasks of the last good revision. */
export function isTask(object: KubeObject, completed: readonly string[] = []): boolean {
  return object.kind === "Job" || (podSpecOf(object) !== undefined && completed.includes(object.metadata.name));
}
