/** The requests for a release, and their preview. Pure; `planner.ts` sends the dry runs. */
import {
  type EndpointSlice,
  type KubeObject,
  type PersistentVolumeClaim,
  type ProjectProblem,
  type ProjectSpec,
  claimsOf,
  jsonEqual,
  podSpecOf,
  podTemplateOf,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import {
  type Conversion,
  type Pin,
  type ProjectVersion,
  type ServiceImage,
  addedFields,
  isAmong,
  isExternalVolume,
  restrictionProblems,
} from "@trireme/compose";
import {
  IMPORT_READ_ONLY,
  IMPORT_STATE,
  MOVE_STATE,
  PORT_CONFLICT,
  ingressHostsOf,
  nameInFile,
} from "@trireme/contracts";
import { asMember, isClaim, leavingMembers, writtenBy } from "./deletions.ts";
import { watchManagersOf } from "./overrides.ts";
import { commitOf, dataRollbackCommand, isSameVersion, lastGoodRevision } from "./revisions.ts";
import { rollbackProblems, withCurrentClasses } from "./rollback-data.ts";
import { idOf, serviceNames, versionOf, withoutSkipped } from "./selection.ts";
import type { ProjectRecord } from "./store.ts";
import { type Difference, type ObjectChange, recordedChanges, summarize } from "./summary/summary.ts";
import { hasNewImage, isTask } from "./tasks.ts";
import { undeclaredConflict, undeclaredServices } from "./undeclared.ts";

/** What a cluster holds of a project. */
export interface Deployed extends ProjectRecord {
  readonly members: readonly KubeObject[];
  /** All claims of the namespace. */
  readonly claims: readonly PersistentVolumeClaim[];
  /** Why revisions are missing. */
  readonly warnings: readonly string[];
}

export interface ReleaseRequest {
  readonly deployed: Deployed;
  readonly version: ProjectVersion;
  readonly spec: ProjectSpec;
  readonly problems: readonly ProjectProblem[];
  /** Undefined for a rollback or an edit. */
  readonly conversion?: Conversion;
  /** The manifests that are applied beside the release. They may take over members. */
  readonly manifests?: readonly KubeObject[];
  /** Whether to delete the volumes that have left the version. */
  readonly deletesVolumes?: boolean | undefined;
  /** The services that get new pods even if they are unchanged. */
  readonly recreated?: readonly string[] | undefined;
  /** Whether the plan only prepares a one-off pod, and replaces no other. */
  readonly isOneOff?: boolean;
  /** Set if the data and the code may not match after the release, or after its rollback. */
  readonly dataWarning?: string | undefined;
}

export interface Change extends ObjectChange {
  /** Those of the dry run. */
  readonly warnings?: readonly string[];
  /** Why the server would reject the object. */
  readonly rejection?: TriremeError;
}

export interface Plan extends ReleaseRequest {
  readonly changes: readonly Change[];
  /** The names of the claims that have left the version, and are kept. */
  readonly unusedVolumes: readonly string[];
  /** The changes in the terms of a compose file. */
  readonly differences: readonly Difference[];
  /** The reasons why the release must not be requested. */
  readonly obstacles: readonly string[];
  /** Warnings to show before it is requested. */
  readonly cautions: readonly string[];
}

/** Returns the services that a release of the file leaves as they are, unless it removes orphans. */
export const keptServices = ({ members }: Deployed, file: Conversion): string[] =>
  undeclaredServices(members.map(asMember), file);

/** Returns the request for a converted file. Inactive and skipped services keep their images. */
export function fileRequest(
  deployed: Deployed,
  whole: Conversion,
  {
    pins,
    spec,
    ...recorded
  }: { pins: ReadonlyMap<ServiceImage, Pin>; spec: ProjectSpec } & Pick<ProjectVersion, "checksumKey" | "report">,
): ReleaseRequest {
  const { skipServices: skipped = [] } = spec;
  const conversion = withoutSkipped(whole, skipped);
  const latest = deployed.revisions.at(-1)?.version;
  const ofInactive = <T>(values: Readonly<Record<string, T>> = {}): Record<string, T> =>
    Object.fromEntries(Object.entries(values).filter(([service]) => conversion.inactive.includes(service)));
  const version = {
    ...versionOf(whole, skipped, latest),
    pins: { ...ofInactive(latest?.pins), ...Object.fromEntries([...pins].map(([{ service }, pin]) => [service, pin])) },
    ...recorded,
  };
  const conflict = spec.removeOrphans ? undefined : undeclaredConflict(deployed.members.map(asMember), conversion);
  // Only the caller's own file may request a host. The skipped services come from the history.
  const hosts = ingressHostsOf(conversion.objects);
  return { deployed, conversion, version, spec: { ...spec, hosts }, problems: conflict ? [conflict] : [] };
}

/** Returns the request that restores a revision. Throws NotFound if it has expired or is malformed. */
export function rollbackRequest(deployed: Deployed, revision: number): ReleaseRequest {
  const { members, revisions, warnings } = deployed;
  const found = revisions.findLast((one) => one.revision === revision);
  if (!found) throw new TriremeError("NotFound", [`revision ${revision} is not available`, ...warnings].join("\n"));
  const version = withCurrentClasses(found.version, revisions.at(-1)!.version);
  const spec = { cause: `rollback to ${revision}`, rollbackTo: revision, removeOrphans: true, ...commitOf(found) };
  return { deployed, version, spec, problems: rollbackProblems(members, { revision, version }) };
}

export const createsNamespace = (changes: readonly Change[]): boolean =>
  changes.some(({ object, result }) => object.kind === "Namespace" && result === "created");

/** `dryRuns` has an item for each object that the request applies. `slices` record how long visitors last waited. */
export function planOf(request: ReleaseRequest, dryRuns: readonly Change[], slices?: readonly EndpointSlice[]): Plan {
  const { conversion, deployed, manifests = [], spec, version } = request;
  const claimNames = (objects: KubeObject[]): string[] => objects.filter(isClaim).map(({ metadata }) => metadata.name);
  const leaving = leavingMembers(deployed.members, version, spec).filter(
    (one) => !isAmong(asMember(one), manifests) && !isExternalVolume(asMember(one), manifests),
  );
  const unused = request.deletesVolumes ? [] : leaving.filter(isClaim);
  const deletions = leaving.flatMap((object): Change[] =>
    unused.includes(object) ? [] : [{ result: "deleted", object, before: object }],
  );
  const created = dryRuns.flatMap(({ result, object }) => (result === "created" && conversion ? object : []));
  const removed = serviceNames(leaving).filter((name) => !serviceNames(version.objects).includes(name));
  const sentence = (start: string, names: readonly string[], end: string): string[] =>
    names.length === 0 ? [] : [`${start}: ${names.join(", ")}. ${end}`];
  const cautions = [
    ...deployed.warnings,
    ...(request.dataWarning ? [request.dataWarning] : []),
    ...(conversion?.warnings ?? []),
    ...(conversion?.access ?? []).map(({ subject, action }) => `${subject} ${action}`),
    ...dryRuns.flatMap(({ object, rejection, warnings = [] }) =>
      warnings.flatMap((text) => (rejection || text.startsWith(PORT_CONFLICT) ? [] : `${nameInFile(object)}: ${text}`)),
    ),
    ...sentence("Not in this file", (conversion && spec.skipServices) ?? [], "These services are kept."),
    ...sentence("Not in this version", removed, "These services are deleted."),
    ...sentence("Unused volumes", claimNames(unused), "They are kept; `tri delete volume` deletes them."),
    ...sentence(
      "New volumes",
      claimNames(created),
      "To start them with the data of Docker or of another project, run `tri up` instead.",
    ),
  ];
  const changes = [...deletions, ...dryRuns];
  const others = deployed.members.filter((one) => !changes.some(({ object }) => idOf(object) === idOf(one)));
  const after = [...others, ...dryRuns.map((one) => one.after ?? one.object)];
  const mayOpen = spec.rollbackTo === undefined && !request.isOneOff;
  const opened = mayOpen ? restrictionProblems(deployed.members, after) : [];
  const problems = [...request.problems, ...opened];
  const obstacles = [
    ...problems.map(({ message, fix }) => (fix === undefined ? message : `${message}\nFix: ${fix}`)),
    ...importObstacles(deployed, dryRuns),
    ...dryRuns.flatMap(refusals),
  ];
  // Old pods mount versions of files that no change names.
  const differences = summarize(
    changes,
    others.filter(({ kind }) => kind === "ConfigMap" || kind === "Secret"),
    slices,
    forcedRestarts({ changes, recreated: request.recreated }).restartServices,
  );
  const unusedVolumes = claimNames(unused);
  return { ...request, problems, changes, unusedVolumes, differences, obstacles, cautions: [...new Set(cautions)] };
}

/** Adds the fields that the objects have beyond the file. */
export function differencesOf({ changes, differences }: Plan): Difference[] {
  // Skip objects that `tri watch` has changed: the apply removes its fields, and reports that separately.
  const additions = changes.flatMap(({ object, before, after }) =>
    before && after && watchManagersOf(after).length === 0 ? addedFields(object, after) : [],
  );
  return [...differences, ...additions];
}

/** Returns the spec that requests the release of a plan. `id` must be random. */
export function specOf({ changes, deployed, differences, spec }: Plan, id: string) {
  const claims = changes.filter(({ object, result }) => result === "deleted" && isClaim(object));
  return {
    origins: deployed.project?.spec.origins ?? [],
    ...spec,
    requestID: `tri-${id}`,
    changes: recordedChanges(differences),
    deleteVolumes: claims.map(({ object }) => object.metadata.uid!),
  };
}

/** Returns the workloads of `recreated` whose pods a plan would keep: those that a release can restart, and the Jobs. */
export function forcedRestarts({ changes, recreated = [] }: Pick<Plan, "changes" | "recreated">) {
  const kept = changes.flatMap(({ after, before, object, result }) => {
    if (!before || !after || !podSpecOf(object)?.containers.some(({ name }) => recreated.includes(name))) return [];
    if (result === "replaced") return [];
    return result === "unchanged" || jsonEqual(podTemplateOf(before), podTemplateOf(after)) ? before : [];
  });
  return {
    restartServices: serviceNames(kept.filter(({ apiVersion }) => apiVersion === "apps/v1")),
    tasks: serviceNames(kept.filter((one) => one.kind === "Job")),
  };
}

/** Returns why the pods of `changes` must not mount a claim that an import has filled. */
export function importObstacles({ claims }: Deployed, changes: readonly Change[]): string[] {
  const pods = changes.flatMap(({ object }) => podSpecOf(object) ?? []);
  return claims.flatMap(({ metadata: { name, annotations = {} } }) => {
    if (!pods.flatMap(claimsOf).includes(name)) return [];
    if (["pending", "switching"].includes(annotations[IMPORT_STATE] ?? "")) {
      return `The import into the volume ${name} is not complete. Repeat \`tri volume import\` or \`tri up\`.`;
    }
    if (annotations[MOVE_STATE] !== undefined)
      return `Docker may have newer data than the volume ${name}. Run \`tri up\`.`;
    // A later apply overwrites a claim that is marked read-only, so the pods' writes would be lost.
    const isAtRisk = annotations[IMPORT_READ_ONLY] !== undefined && pods.flatMap(writtenBy).includes(name);
    return isAtRisk ? `The volume ${name} is a copy of a folder. Run \`tri up\`.` : [];
  });
}

function refusals({ object, rejection, warnings = [] }: Change): string[] {
  const ports = warnings.flatMap((text) => (text.startsWith(PORT_CONFLICT) ? text.slice(PORT_CONFLICT.length) : []));
  const fix = object.kind === "Ingress" ? "a host name needs ports 80 and 443" : "publish another port";
  return [rejection?.message ?? [], ports.map((text) => `${text}; ${fix}`)]
    .flat()
    .map((text) => `${nameInFile(object)}: ${text}`);
}

/** Returns the obstacles of `fresh`, or one if it differs from `reviewed` in more than creating the namespace. */
export function obstaclesSince(reviewed: Plan, fresh: Plan): readonly string[] {
  const stepsOf = ({ changes }: Plan): string[] =>
    changes.flatMap(({ result, object }) => (object.kind === "Namespace" ? [] : `${result} ${idOf(object)}`));
  const isSame =
    isSameVersion(reviewed.version, fresh.version) &&
    reviewed.deployed.project?.metadata.generation === fresh.deployed.project?.metadata.generation &&
    jsonEqual(stepsOf(reviewed), stepsOf(fresh));
  return isSame ? fresh.obstacles : [...fresh.obstacles, "The project has changed since this plan. Show it again."];
}

/** Whether a plan has a new image or runs a task, in a project that has written to a volume. */
export function mayMigrate({ deployed, version }: ReleaseRequest, changes: readonly ObjectChange[]): boolean {
  const { members, revisions } = deployed;
  const writtenIn = (objects: readonly KubeObject[]): string[] =>
    objects.flatMap((one) => podSpecOf(one) ?? []).flatMap(writtenBy);
  // After `tri down`, only the claims are left.
  const kept = members.filter(isClaim).map(({ metadata }) => metadata.name);
  if (writtenIn(members).length === 0 && !writtenIn(version.objects).some((one) => kept.includes(one))) return false;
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
    : `--data also returns the data, if \`tri backup list -p ${version.name}\` has a backup of revision ${rollbackTo}`;
  return `the data may be newer than the code, since revision ${current} may have migrated it; ${way}`;
}
