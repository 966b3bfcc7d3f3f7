/** The step that deletes the objects that a version no longer has, once that version is good. Pure. */
import {
  type Deployment,
  type KubeObject,
  type PersistentVolume,
  type Pod,
  type ProjectProblem,
  type ReferencedKind,
  claimsOf,
  podImages,
  podSpecOf,
  referenceKey,
  referencesOf,
} from "@trireme/api";
import { isConverted, isVersion } from "@trireme/compose";
import { COPY_LABEL, nameInFile, urlsOf } from "@trireme/contracts";
import type { Visit } from "@trireme/health";
import {
  describeCrashes,
  idOf,
  isClaim,
  isReturn,
  lastGoodRevision,
  leavingMembers,
  nodeDownWarnings,
  serviceNames,
  strandedWorkloads,
  unrestored,
  writtenBy,
} from "@trireme/release";
import { reportUnchecked } from "./endpoints.ts";
import { migrationWarnings } from "./failure.ts";
import type { PinChange } from "./pins.ts";
import {
  type Decision,
  type InRelease,
  RECHECK_MS,
  REFUSED_MS,
  abandonedAmong,
  finish,
  omittedAmong,
  pending,
  timeBudget,
  withProblems,
} from "./release.ts";
import type { Live } from "./verify.ts";

/** Returns the members that a release removes. A rollback removes the services that the failed release has added. */
export function removedMembers(
  { project: { spec }, release, version }: InRelease,
  members: readonly KubeObject[],
): KubeObject[] {
  const isBack = release.kind === "AutomaticRollback";
  const older = release.baseline.services.filter((name) => !serviceNames(version.objects).includes(name));
  const scope = { skipServices: [...release.skipped], removeOrphans: isBack || spec.removeOrphans === true };
  const isUsed = usedByPods(version.objects);
  const isRequested = ({ metadata }: KubeObject): boolean =>
    !isBack && (spec.deleteVolumes ?? []).includes(metadata.uid!);
  return leavingMembers(members, isBack ? { ...version, inactive: older } : version, scope).filter(
    (one) => !isUsed(one) && (!isClaim(one) || isRequested(one)),
  );
}

/** Returns whether one of the pods or pod templates in `objects` refers to a member. */
function usedByPods(objects: readonly KubeObject[]): (member: KubeObject) => boolean {
  const keys = new Set(
    objects.flatMap((object) => {
      const spec =
        object.kind === "ControllerRevision"
          ? (object as { data?: Partial<Deployment> }).data?.spec?.template?.spec
          : podSpecOf(object);
      return spec?.containers === undefined ? [] : [...referencesOf({ metadata: { name: "" }, spec })];
    }),
  );
  return ({ kind = "", metadata }) =>
    keys.has(referenceKey(`${kind.toLowerCase()}s` as ReferencedKind, "", metadata.name));
}

export const notDeleted = (object: KubeObject): ProjectProblem => ({
  id: "conflict",
  message: `${nameInFile(object)} was not deleted`,
  fix: "`tri delete` of the object shows the reason; then apply again",
});

export interface Pruning extends InRelease {
  readonly live: Live;
  readonly controllerRevisions: readonly KubeObject[];
  readonly pins?: readonly PinChange[];
  /** The volumes that `spec.readOnlyFolders` names. They may be those of other projects. */
  readonly folders?: readonly PersistentVolume[];
  /** Those of the sites that may only refuse. */
  readonly visits?: readonly Visit[];
}

/** Returns the pods that killed imports and exports have left on some of the `removed` claims, which they would block. */
export function copyPodsOf(removed: readonly KubeObject[], pods: readonly Pod[]): Pod[] {
  const claims = removed.filter(isClaim).map(({ metadata }) => metadata.name);
  return pods.filter(
    ({ metadata, spec }) =>
      metadata.labels?.[COPY_LABEL] !== undefined && claimsOf(spec).some((name) => claims.includes(name)),
  );
}

export function decidePrune(pruning: Pruning): Decision {
  const { live, project, release, version } = pruning;
  const removed = removedMembers(pruning, live.members);
  const workloads = removed.filter((one) => podSpecOf(one) !== undefined);
  const { timeoutMs } = timeBudget(pruning);
  // The Services, policies and volumes of a workload outlast its pods, unless their node is down.
  const stranded = strandedWorkloads(live);
  const awaited = workloads.filter(({ metadata }) => !metadata.deletionTimestamp || !stranded.has(metadata.name));
  if (awaited.length > 0 && pruning.stepMs < timeoutMs)
    return { deletions: pending(workloads), abandoned: abandonedAmong(live.pods), recheckMs: RECHECK_MS };
  const tasks = omittedAmong(live.members, release);
  const deletions = pending([...removed, ...tasks, ...unusedFiles(pruning), ...copyPodsOf(removed, live.pods)]);
  if (deletions.length > 0 && pruning.stepMs > timeoutMs + REFUSED_MS) {
    const problems = withProblems(project, deletions.map(notDeleted));
    return { status: finish(pruning, "Failed", "the latest revision is running", { problems }) };
  }
  const remaining = live.members.filter((one) => !removed.includes(one));
  const unchecked = reportUnchecked(pruning.visits ?? [], project.status);
  const warnings = [
    ...(project.status?.warnings ?? []),
    ...migrationWarnings(pruning),
    ...nodeDownWarnings({ ...live, members: remaining }),
    ...(unchecked.warnings ?? []),
  ];
  const record = { ...inventory(remaining), ...unchecked, warnings: [...new Set(warnings)] };
  const omitted = describeOmitted(pruning);
  // A clean-up that keeps failing must not hold up the release.
  const mayCleanUp = pruning.stepMs < timeoutMs + REFUSED_MS;
  const pins = mayCleanUp ? (pruning.pins ?? []) : [];
  if (release.kind !== "AutomaticRollback") {
    const message = `revision ${project.status?.revisions?.at(-1)?.revision} is running${omitted}`;
    const cleanUp = mayCleanUp && { pins, readOnlyFolders: unwrittenFolders(pruning, remaining) };
    return { ...cleanUp, deletions, status: finish(pruning, "Succeeded", message, record) };
  }
  const message = `${version.name} was rolled back to revision ${release.returnsTo}, ${describeTarget(pruning)}; ${unrestored(version)}${omitted}`;
  return { pins, deletions, status: finish(pruning, "RolledBack", message, record) };
}

/** Describes the target of an automatic rollback, and the crashed revision that it has skipped. */
function describeTarget({ project }: InRelease): string {
  const { revisions = [] } = project.status ?? {};
  const target = revisions.at(-1);
  if (target?.crashed?.length) return `although ${describeCrashes(target)}, since no older revision is safe`;
  const skipped = lastGoodRevision(revisions.slice(0, -1));
  return skipped?.crashed?.length ? `which is running, since ${describeCrashes(skipped)}` : "which is running";
}

function describeOmitted({ project, release }: InRelease): string {
  if (!isReturn(release) || !release.omitted?.length) return "";
  const { dueTasks = [] } = project.status ?? {};
  const due = dueTasks.length > 0 ? `; the next apply runs ${dueTasks.join(", ")}` : "";
  return `; tasks left out: ${release.omitted.join(", ")}${due}`;
}

/** Returns the project's own folders among the requested ones that no workload writes any longer. */
function unwrittenFolders({ folders = [], project }: Pruning, members: readonly KubeObject[]): string[] {
  const written = members.flatMap((one) => podSpecOf(one) ?? []).flatMap(writtenBy);
  return folders.flatMap(({ metadata, spec: { claimRef, hostPath } }) =>
    hostPath && claimRef?.namespace === project.metadata.name && !written.includes(claimRef.name ?? "")
      ? metadata.name
      : [],
  );
}

/**
 * Returns the versions of files and secrets that no pod uses. A ConfigMap also stays while a workload can return to it.
 * An old secret stays only in its revisions, and expires with them.
 */
function unusedFiles({ controllerRevisions, live, version }: Pruning): KubeObject[] {
  const isMounted = usedByPods([...live.members, ...live.pods]);
  const wasMounted = usedByPods([...live.replicaSets, ...controllerRevisions]);
  const isUsed = (one: KubeObject): boolean => isMounted(one) || (one.kind !== "Secret" && wasMounted(one));
  const desired = new Set(version.objects.map(idOf));
  return live.members.filter(
    (object) => isVersion({ object }) && isConverted({ object }) && !desired.has(idOf(object)) && !isUsed(object),
  );
}

function inventory(members: readonly KubeObject[]) {
  const sorted = (names: readonly string[]): string[] => [...new Set(names)].toSorted();
  return {
    volumes: sorted(members.filter(isClaim).map(({ metadata }) => metadata.name)),
    hosts: sorted(members.flatMap(urlsOf).flatMap(({ host }) => host ?? [])),
    images: sorted(members.flatMap((one) => podImages({ spec: podSpecOf(one) }))),
  };
}
