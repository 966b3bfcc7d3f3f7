import {
  type COMMIT_FIELDS,
  type Deployment,
  type KubeObject,
  type Project,
  type ProjectRevision,
  ROLLBACK_ON_ERRORS,
  jsonEqual,
} from "@trireme/api";
import { parseJson } from "@trireme/base";
import { type ProjectVersion, replacedClaims } from "@trireme/compose";
import { VERSION_OF, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { idOf, ownerOf } from "./selection.ts";

/** An entry of a project's history, with its content. */
export interface Revision extends ProjectRevision {
  readonly version: ProjectVersion;
}

/** The default `revisionHistoryLimit` of Kubernetes. */
export const MAX_REVISIONS = 10;
const MAX_NAMED = 10;

/** Returns a version as it is read back. The Namespace is not part of a release. */
export function storedForm(version: ProjectVersion): ProjectVersion {
  const objects = version.objects.filter(({ kind }) => kind !== "Namespace");
  return parseJson(JSON.stringify({ ...version, objects })) as ProjectVersion;
}

/** Compares all that a release acts on. The order of the objects does not count. */
export function isSameVersion(a: ProjectVersion, b: ProjectVersion): boolean {
  const comparable = (version: ProjectVersion): object => {
    // Inline versions have no list of declared services.
    const { objects, ...rest } = storedForm({
      ...version,
      checksumKey: undefined,
      savedFiles: undefined,
      declared: a.declared && b.declared && version.declared?.toSorted(),
    });
    return { ...rest, objects: Object.fromEntries(objects.map((one) => [idOf(one), one])) };
  };
  return jsonEqual(comparable(a), comparable(b));
}

/** Returns the names of the services and other objects that differ between two versions. */
export function changedNames(a: ProjectVersion, b: ProjectVersion): string[] {
  const onlyIn = (one: ProjectVersion, other: ProjectVersion): KubeObject[] => {
    const others = new Map(other.objects.map((object) => [idOf(object), object]));
    return one.objects.filter((object) => !jsonEqual(others.get(idOf(object)), object));
  };
  const names = [...onlyIn(a, b), ...onlyIn(b, a)].map(
    (object) => ownerOf(object) ?? object.metadata.annotations?.[VERSION_OF] ?? object.metadata.name,
  );
  return [...new Set(names)].toSorted();
}

/** Returns an object without the strategy of a Deployment, which changes neither its pods nor what they run. */
export function withoutStrategy(object: KubeObject): KubeObject {
  if (object.kind !== "Deployment") return object;
  const { strategy: _strategy, ...spec } = (object as Partial<Deployment>).spec ?? {};
  return { ...object, spec } as KubeObject;
}

/** Returns the key for the next version of a project, or undefined if it needs a new one. */
export function checksumKeyOf(history: readonly Revision[]): string | undefined {
  return history.map(({ version }) => version.checksumKey).findLast((key) => typeof key === "string");
}

export function lastGoodRevision<T extends ProjectRevision>(history: readonly T[]): T | undefined {
  return history.findLast(({ outcome }) => outcome === "good");
}

/**
 * Returns the last good revision before the current one. With `skipsFailing`, it did not fail requests when it last ran.
 * With `skipsCrashed`, it has not crashed either, unless all have. A rollback that is under way repeats, and so does one
 * that has failed, if its target had not crashed.
 */
export function previousRevision<T extends ProjectRevision>(
  history: readonly T[],
  { skipsCrashed = true, skipsFailing = false } = {},
): T | undefined {
  const current = history.at(-1);
  const lastRun = (revision: number): T => history.findLast((one) => one.revision === revision)!;
  const isSkipped = (revision: number) => skipsFailing && lastRun(revision).failedRequests;
  const isEarlier = ({ digest, revision }: T): boolean =>
    revision === current!.revision
      ? current!.outcome !== "good"
      : revision < current!.revision && digest !== current!.digest && !isSkipped(revision);
  const earlier = history.filter(isEarlier);
  const isUnderWay = (revision: number): boolean => revision === current!.revision && current!.outcome !== "failed";
  const stable = earlier.filter(({ revision }) => isUnderWay(revision) || !lastRun(revision).crashed?.length);
  return lastGoodRevision(skipsCrashed ? stable : earlier) ?? lastGoodRevision(earlier);
}

/** Whether a project lets failed requests decide. Any visitor can cause them, so otherwise they are only reported. */
export function rollsBackOnErrors(objects: readonly KubeObject[] = []): boolean {
  return objects.some(({ metadata }) => metadata.annotations?.[ROLLBACK_ON_ERRORS] === "true");
}

/** Returns the target of a rollback that names none. */
export function defaultRollback(history: readonly Revision[]): Revision | undefined {
  return previousRevision(history, { skipsFailing: rollsBackOnErrors(history.at(-1)?.version.objects) });
}

/** Whether the data has returned to an older revision since `revision` last ran. That has undone its tasks. */
export function hasOlderData(history: readonly ProjectRevision[], revision: number): boolean {
  const later = history.slice(history.findLastIndex((one) => one.revision === revision) + 1);
  const restore = later.findLastIndex(({ restored }) => restored);
  return restore >= 0 && later.slice(restore).every((one) => one.revision < revision);
}

/** Returns the command that restores a revision with its data, if the last release that replaced it has taken a backup. */
export function dataRollbackCommand({ metadata, status }: Project, revision: number): string | undefined {
  const history = status?.revisions ?? [];
  const next = history.findLast((one, i) => history[i - 1]?.revision === revision && (!one.rollback || one.backup));
  return next?.backup ? `tri rollback --data ${metadata.name} --to-revision ${revision}` : undefined;
}

/** Whether the latest revision has returned to a good version. The previous one is then not the one just replaced. */
export function hasReturned(history: readonly Revision[]): boolean {
  const isLatest = ({ version }: Revision): boolean => isSameVersion(version, history.at(-1)!.version);
  const first = history.findIndex((one) => one.outcome === "good" && isLatest(one));
  return first >= 0 && !history.slice(first).every(isLatest);
}

/** Drops the revisions beyond the limit, except for the last good one, and the highest, whose number must not recur. */
export function withoutExpired(history: readonly ProjectRevision[]): ProjectRevision[] {
  const highest = history.toSorted((a, b) => a.revision - b.revision).at(-1);
  return history.filter(
    (one, i) => i >= history.length - MAX_REVISIONS || one === highest || one === lastGoodRevision(history),
  );
}

const SERVER_METADATA = ["creationTimestamp", "generation", "managedFields", "resourceVersion", "uid"];

/** Returns an object without its status and without the metadata that the server maintains. */
export function desiredState(object: KubeObject): KubeObject {
  const copy = structuredClone(object);
  Reflect.deleteProperty(copy, "status");
  for (const field of SERVER_METADATA) Reflect.deleteProperty(copy.metadata, field);
  return copy;
}

export type Commit = Pick<ProjectRevision, (typeof COMMIT_FIELDS)[number]>;

/** Returns all fields of a commit or none, so that a merge never combines the fields of two commits. */
export function commitOf({ commit, commitSubject = "", branch = "" }: Commit): Commit {
  return commit ? { commit, commitSubject, branch } : {};
}

/** Returns a text such as `Fix the cart (1a2b3c4 on main)`, or "" without a commit. It may have control characters. */
export function describeCommit({ commit, commitSubject, branch }: Commit): string {
  if (!commit) return "";
  const origin = commit.slice(0, 7) + (branch ? ` on ${branch}` : "");
  return commitSubject ? `${commitSubject} (${origin})` : origin;
}

/** Describes what a return to a version leaves as it is now: volumes, and the paths that it mounts from a machine. */
export function unrestored(version: ProjectVersion): string {
  const replaced = replacedClaims(version);
  const pathsOf = (isReplaced: boolean): string => {
    const claims = version.objects.filter(({ metadata }) => replaced.includes(metadata.name) === isReplaced);
    const paths = claims.flatMap(({ metadata }) => metadata.annotations?.[VOLUME_ANNOTATIONS.folder] ?? []);
    const more = paths.length > MAX_NAMED ? ["and more"] : [];
    return [...paths.slice(0, MAX_NAMED).map((path) => path.slice(-200)), ...more].join(", ");
  };
  const mounts = pathsOf(false) && `, and so do these mounts of the machine: ${pathsOf(false)}`;
  const copies = pathsOf(true) && `; until the next \`tri up\`, the services have the old content of ${pathsOf(true)}`;
  return `volumes keep their content${mounts}${copies}`;
}
