/** The releases that may migrate data, and what their plans say about the way back. Pure. */
import { type KubeObject, podImages, podSpecOf } from "@trireme/api";
import { writtenBy } from "./deletions.ts";
import type { ReleaseRequest } from "./plan.ts";
import { dataRollbackCommand, lastGoodRevision } from "./revisions.ts";
import type { ObjectChange } from "./summary.ts";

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

/** Whether a plan has a new image or runs a task, in a project that has written to a volume. */
export function mayMigrate({ deployed }: ReleaseRequest, changes: readonly ObjectChange[]): boolean {
  const { members, revisions } = deployed;
  if (members.flatMap((one) => podSpecOf(one) ?? []).flatMap(writtenBy).length === 0) return false;
  const changed = changes.flatMap(({ object, result }) => (result === "unchanged" ? [] : object));
  const completed = lastGoodRevision(revisions)?.completedTasks;
  return hasNewImage(changed, members) || changed.some((one) => isTask(one, completed));
}

/** Returns the warning for a plan that {@link mayMigrate}, if it needs one. */
export function dataWarning({ deployed, spec, version }: ReleaseRequest, hasBackups: boolean): string | undefined {
  const { restore, rollbackTo } = spec;
  if (rollbackTo === undefined) {
    const loss = "backups are off, so there will be no way back for the data if the new version migrates it";
    return hasBackups ? undefined : `${loss}; \`tri backup enable\` turns them on`;
  }
  const current = deployed.revisions.at(-1)?.revision ?? 0;
  if (restore !== undefined || rollbackTo >= current) return undefined;
  const command = deployed.project && dataRollbackCommand(deployed.project, rollbackTo);
  const way = command
    ? `\`${command}\` also returns the data`
    : `--data also returns the data, if \`tri backup list -n ${version.name}\` has a backup of revision ${rollbackTo}`;
  return `the data may be newer than the code, since revision ${current} may have migrated it; ${way}`;
}
