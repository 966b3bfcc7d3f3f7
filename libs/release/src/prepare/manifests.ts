/** From Kubernetes manifests to the request for their release. Pure. */
import { type Deployment, type KubeObject, type StatefulSet, podSpecOf } from "@trireme/api";
import { parseJson } from "@trireme/base";
import {
  MANIFEST_SERVICE,
  NEVER_PRUNED,
  OBSERVATION_SECONDS,
  PART_OF_LABEL,
  ingressHostsOf,
  isComposeService,
  startsFirst,
} from "@trireme/contracts";
import { isClaim, leavingMembers } from "../deletions.ts";
import type { Deployed, ReleaseRequest } from "../plan.ts";
import { checksumKeyOf, desiredState, lastGoodRevision } from "../revisions.ts";
import { idOf, ownerOf } from "../selection.ts";
import { isRolledOut } from "../service-state.ts";

/** An empty key in YAML is null, which the API takes as unset. */
export const withoutNulls = <T>(given: T): T =>
  parseJson(JSON.stringify(given, (_, value: unknown) => value ?? undefined)) as T;

/** Whether the deletion of a workload also deletes its claims. */
export const ownsClaims = (object: KubeObject): boolean =>
  (object as Partial<StatefulSet>).spec?.persistentVolumeClaimRetentionPolicy?.whenDeleted === "Delete";

function annotated<T extends Pick<Deployment["spec"]["template"], "metadata">>(object: T, key: string, value: string) {
  return {
    ...object,
    metadata: { ...object.metadata, annotations: { ...object.metadata?.annotations, [key]: value } },
  };
}

/**
 * Gives the workload of a manifest the observation of a compose service. Selectors and pod labels stay as they are,
 * since the former are immutable, and other objects select the latter.
 */
export function withObservation(object: KubeObject, service: string): KubeObject {
  const { spec } = object as Partial<Deployment>;
  if (!isRolledOut(object) || spec?.template === undefined) return object;
  const workload = annotated(object, MANIFEST_SERVICE, service);
  if (object.kind === "Job") return workload;
  // The converter has set the times of this workload.
  if (isComposeService(object)) return object;
  const { minReadySeconds = OBSERVATION_SECONDS } = spec;
  // A new pod can wait for its traffic only while an old one runs. Other templates stay, so that no database restarts.
  const overlaps = startsFirst(object) && minReadySeconds >= OBSERVATION_SECONDS;
  const template = overlaps ? annotated(spec.template, MANIFEST_SERVICE, service) : spec.template;
  // By default, Kubernetes stops a quarter of the old pods before any new one is available.
  const defaults = object.kind === "Deployment" && {
    strategy: { rollingUpdate: { maxSurge: "25%", maxUnavailable: 0 } },
  };
  // `kubectl create --dry-run` prints an empty strategy.
  const hasStrategy = Object.keys(spec.strategy ?? {}).length > 0;
  return { ...workload, spec: { ...spec, ...(!hasStrategy && defaults), minReadySeconds, template } } as KubeObject;
}

/**
 * Returns an object of a manifest as a member of a project. `live` is its present state. Each object is a service of its
 * own, so that the release of another manifest can skip it.
 */
export function manifestMember(project: string, object: KubeObject, live: KubeObject | undefined): KubeObject {
  const service = podSpecOf(object) === undefined ? idOf(object) : object.metadata.name;
  const member = annotated(withObservation(desiredState(object), service), MANIFEST_SERVICE, service);
  member.metadata.labels = { ...member.metadata.labels, [PART_OF_LABEL]: project };
  const marks = live?.metadata.annotations ?? {};
  // Earlier revisions lack an object that was taken over, so a rollback would delete it.
  const isTakenOver = live !== undefined && (!(MANIFEST_SERVICE in marks) || NEVER_PRUNED in marks);
  return isTakenOver || ownsClaims(object) ? annotated(member, NEVER_PRUNED, "true") : member;
}

/**
 * Returns the request that releases the results of {@link manifestMember}, and skips all other services. The controller
 * adds those to the revision. `newKey` must be random.
 */
export function manifestRequest(
  deployed: Deployed,
  name: string,
  objects: readonly KubeObject[],
  newKey: string,
): ReleaseRequest {
  const { members, revisions } = deployed;
  const ids = new Set(objects.map(idOf));
  const own = new Set(objects.flatMap((one) => ownerOf(one) ?? []));
  const skipServices = [...new Set(members.flatMap((one) => ownerOf(one) ?? []))].filter((one) => !own.has(one));
  const good = lastGoodRevision(revisions)?.version.objects ?? [];
  // The networks and volumes of a compose file belong to no service.
  const others = new Set(members.map(idOf).filter((id) => !ids.has(id)));
  const shared = good.filter((one) => ownerOf(one) === undefined && others.has(idOf(one)));
  const version = {
    name,
    objects: [...shared, ...objects],
    inactive: [],
    declared: [...own, ...skipServices],
    pins: {},
    checksumKey: checksumKeyOf(revisions) ?? newKey,
  };
  // As in the first release of a project, there may be nothing to return to.
  const onFailure = good.some((one) => ids.has(idOf(one))) ? "RollBack" : "Keep";
  const spec = { cause: "apply", skipServices, onFailure, hosts: ingressHostsOf(objects) };
  const displaced = leavingMembers(members, version, spec).filter((one) => !isClaim(one));
  const problems = displaced.map((one) => ({
    id: "conflict",
    message: `the release would delete ${idOf(one)}, since a workload of the manifest replaces its service`,
    fix: "add that object to the manifest, delete it, or rename the workload",
  }));
  return { deployed, version, spec, problems };
}
