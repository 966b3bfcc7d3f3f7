/** The step that deletes the objects that a version no longer has, once that version is good. Pure. */
import {
  type Deployment,
  type KubeObject,
  type Pod,
  type ProjectProblem,
  type ReferencedKind,
  claimsOf,
  podSpecOf,
  referenceKey,
  referencesOf,
} from "@trireme/api";
import { isConverted, isVersion } from "@trireme/compose";
import { COPY_LABEL, urlsOf } from "@trireme/extensions";
import { idOf, leavingMembers, serviceNames } from "@trireme/release";
import { type Decision, type InRelease, RECHECK_MS, REFUSED_MS, finish, timeBudget, withProblems } from "./release.ts";
import type { Live } from "./verify.ts";

const isClaim = ({ kind }: KubeObject): boolean => kind === "PersistentVolumeClaim";

/** Returns the members that a release removes. A rollback removes the services that the failed release has added. */
export function removedMembers(
  { project: { spec }, release, version }: InRelease,
  members: readonly KubeObject[],
): KubeObject[] {
  const isBack = release.returnsTo !== undefined;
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
  message: `${idOf(object)} was not deleted`,
  fix: "`tri delete` of the object shows the reason; then apply again",
});

export interface Pruning extends InRelease {
  readonly live: Live;
  readonly controllerRevisions: readonly KubeObject[];
}

export function decidePrune(pruning: Pruning): Decision {
  const { live, project, release, version } = pruning;
  const removed = removedMembers(pruning, live.members);
  const workloads = removed.filter((one) => podSpecOf(one) !== undefined);
  const pending = (objects: readonly KubeObject[]) => objects.filter(({ metadata }) => !metadata.deletionTimestamp);
  const { timeoutMs } = timeBudget(pruning);
  // The Services, policies and volumes of a workload outlast its pods.
  if (workloads.length > 0 && pruning.stepMs < timeoutMs)
    return { deletions: pending(workloads), recheckMs: RECHECK_MS };
  const claims = removed.filter(isClaim).map(({ metadata }) => metadata.name);
  const blocksClaim = ({ metadata, spec }: Pod): boolean =>
    metadata.labels?.[COPY_LABEL] !== undefined && claimsOf(spec).some((name) => claims.includes(name));
  const deletions = pending([...removed, ...unusedFiles(pruning), ...live.pods.filter(blocksClaim)]);
  if (deletions.length > 0 && pruning.stepMs > timeoutMs + REFUSED_MS) {
    const problems = withProblems(project, deletions.map(notDeleted));
    return { status: finish(pruning, "Failed", "the latest revision is running", { problems }) };
  }
  const record = inventory(live.members.filter((one) => !removed.includes(one)));
  if (release.returnsTo === undefined) {
    const message = `revision ${project.status?.revisions?.at(-1)?.revision} is running`;
    return { deletions, status: finish(pruning, "Succeeded", message, record) };
  }
  const message = `${version.name} was rolled back to revision ${release.returnsTo}, which is running; volumes and mounted folders keep their content`;
  return { deletions, status: finish(pruning, "RolledBack", message, record) };
}

/** Returns the versions of mounted files that no pod uses, and that no workload can return to. */
function unusedFiles({ controllerRevisions, live, version }: Pruning): KubeObject[] {
  const isUsed = usedByPods([...live.members, ...live.pods, ...live.replicaSets, ...controllerRevisions]);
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
    images: sorted(members.flatMap((one) => podSpecOf(one)?.containers ?? []).flatMap(({ image }) => image ?? [])),
  };
}
