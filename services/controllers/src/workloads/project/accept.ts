/** The step that turns a new spec into a revision. Pure. */
import {
  type Deployment,
  type KubeObject,
  type Project,
  type ProjectRevision,
  type ReleaseBaseline,
  type ReleaseEndpoint,
  type Secret,
  RESTARTED_AT,
  podTemplateOf,
} from "@trireme/api";
import type { ProjectVersion } from "@trireme/compose";
import { CONFIG_CHECKSUM, NAME_LABEL, PART_OF_LABEL, isStopped } from "@trireme/contracts";
import {
  type Release,
  type Revision,
  type VersionSource,
  changedNames,
  commitOf,
  hasOlderData,
  holdingsBefore,
  isCompleted,
  isPartOf,
  isRequested,
  isRolledOut,
  isServiceRunning,
  releaseIn,
  revisionObjects,
  selectedObjects,
  serviceNames,
  serviceState,
  withObservation,
  withoutNulls,
  withoutStrategy,
} from "@trireme/release";
import type { Attempt } from "./apply.ts";
import { distinctEndpoints, movedEndpoints } from "./endpoints.ts";
import { withRevision, withRollback, withTasks } from "./history.ts";
import { type Decision, type Moment, REFUSED_MS, advance, awaitsDeletions, finish, isUnderWay } from "./release.ts";
import { type Live, stamp } from "./verify.ts";

/** A client stores a version before it writes the spec, so an unused Secret is kept for this long. */
const UNUSED_SECRET_MS = 600_000;
const SHARED_KINDS = new Set(["ConfigMap", "PersistentVolumeClaim"]);

/** Returns the version of `spec.objects`. An object without a service's label belongs to the service of its name. */
export function inlineVersion({ metadata: { name }, spec }: Project): ProjectVersion {
  const given = withoutNulls(spec.objects as unknown[]) as KubeObject[];
  const objects = given.map((object) => {
    const owner = SHARED_KINDS.has(object.kind ?? "") ? {} : { [NAME_LABEL]: object.metadata.name };
    const labels = { ...owner, ...object.metadata.labels, [PART_OF_LABEL]: name };
    const member = { ...object, metadata: { namespace: name, ...object.metadata, labels } };
    return withObservation(member, object.metadata.labels?.[NAME_LABEL] ?? object.metadata.name);
  });
  return { name, objects, inactive: [], pins: {} };
}

/**
 * Whether a revision that is not good yet is applied and running.
 * `planned` is a dry run of its objects, and `servers` are the workloads that ran before it.
 */
export function isProven(planned: readonly Attempt[], live: Live, servers: readonly string[] = []): boolean {
  return planned.every(({ object, before, after, result }) => {
    if (before === undefined || !isRolledOut(before)) return result === "unchanged";
    const isApplied = result === "unchanged" || (after !== undefined && stamp(before) === stamp(after));
    const state = serviceState(before, live, { isServer: servers.includes(before.metadata.name) });
    if ((object as Deployment).spec.replicas === 0) return isApplied && state.type === "Stopped";
    return isApplied && (isServiceRunning(state) || isCompleted(state));
  });
}

/**
 * Whether a version has dropped a service of the last good one that still exists. Its release was interrupted before the
 * removal, and a rollback to this version would have no form of that service.
 */
export function leavesOrphan(version: ProjectVersion, good: ProjectVersion | undefined, { members }: Live): boolean {
  const kept = [...serviceNames(version.objects), ...version.inactive];
  const dropped = serviceNames(good?.objects ?? []).filter((name) => !kept.includes(name));
  return remainingServices(members).some((name) => dropped.includes(name));
}

/**
 * Returns the version to record, and the services to skip. A good revision contains only what has run, so skipped
 * services have the form of the last good one. The unfinished update of such a service continues in this release.
 */
export function withSkippedServices(
  project: Project,
  given: ProjectVersion,
  good: ProjectVersion | undefined,
  members: readonly KubeObject[] = [],
) {
  const { changed = [] } = releaseIn(project) ?? {};
  const proven = serviceNames(good?.objects ?? []);
  const { skipServices = [], removeOrphans } = project.spec;
  const { declared = serviceNames(given.objects) } = given;
  const named = [...declared, ...serviceNames(given.objects), ...skipServices];
  // An orphan that stays counts as skipped, or no later rollback could restore it.
  const orphans = remainingServices(members).filter(
    (name) => !removeOrphans && proven.includes(name) && !named.includes(name),
  );
  const wanted =
    orphans.length === 0 ? given : { ...given, declared, objects: revisionObjects(given, orphans, good!.objects) };
  const isContinued = (name: string): boolean =>
    isUnderWay(project) && [changed, proven, serviceNames(wanted.objects)].every((names) => names.includes(name));
  const skipped = [...skipServices, ...orphans].filter((name) => !isContinued(name));
  if (skipped.length === 0) return { skipped, version: wanted };
  const objects = revisionObjects(wanted, skipped, good?.objects ?? []);
  const inactive = [...new Set([...wanted.inactive, ...skipped.filter((name) => !proven.includes(name))])];
  const pins = Object.fromEntries(Object.entries(good?.pins ?? {}).filter(([name]) => skipped.includes(name)));
  // The Secrets of skipped services need a salt also in a version of `spec.objects`.
  const { checksumKey = good?.checksumKey } = wanted;
  return { skipped, version: { ...wanted, checksumKey, objects, inactive, pins: { ...wanted.pins, ...pins } } };
}

export interface Request extends Moment {
  readonly history: readonly ProjectRevision[];
  readonly good: Revision | undefined;
  readonly version: ProjectVersion;
  readonly source: VersionSource;
  readonly skipped: readonly string[];
  /** `spec.rollbackTo`, if that revision has the requested version. */
  readonly rollbackTo?: number | undefined;
  /** The tasks of the current revision that need not run again. */
  readonly completedTasks?: readonly string[];
  /** Whether the current revision has failed its probation. */
  readonly failsRequests?: boolean;
  readonly secrets: readonly Secret[];
  readonly live: Live;
  /** The endpoints that respond with a status below 500. */
  readonly working: readonly ReleaseEndpoint[];
}

/** Returns the history with the requested release. A repetition of the current one adds no entry, and keeps its commit. */
function withRequest(request: Request): ProjectRevision[] {
  const { completedTasks = [], history, project, rollbackTo, source } = request;
  const { author, changes, cause = "apply" } = project.spec;
  const commit = commitOf(project.spec);
  const entry = { ...source, ...commit, cause, ...(author && { author }), ...(changes && { changes }) };
  if (history.at(-1)?.digest === source.digest)
    return withTasks(history.with(-1, { ...history.at(-1)!, ...commit, ...commitOf(history.at(-1)!) }), completedTasks);
  const past = history.map((one) =>
    request.failsRequests && one === history.at(-1) ? { ...one, failedRequests: true } : one,
  );
  if (rollbackTo === undefined) return withTasks(withRevision(past, entry, request), completedTasks);
  const revisions = withRollback(past, rollbackTo, entry, request);
  return hasOlderData(history, rollbackTo) && !project.spec.restore ? withTasks(revisions, completedTasks) : revisions;
}

export function decideAccept(request: Request): Decision {
  const { project, history, good, version, source, skipped, now } = request;
  const revisions = withRequest(request);
  const compared = (one: ProjectVersion): ProjectVersion => ({ ...one, objects: one.objects.map(withoutStrategy) });
  const differing = good ? changedNames(compared(good.version), compared(version)) : serviceNames(version.objects);
  const workloads = selectedObjects(version.objects, skipped).filter(isRolledOut);
  const broken = leftBroken(request);
  const changed = workloads
    .filter(
      ({ metadata: { name, labels } }) => broken.includes(name) || differing.includes(labels?.[NAME_LABEL] ?? name),
    )
    .map(({ metadata }) => metadata.name);
  // A rollback restores a mounted file's checksum but not the file, so the repaired file may look unchanged.
  const stale = workloads
    .filter((one) => one.kind !== "Job" && podTemplateOf(one)?.metadata?.annotations?.[CONFIG_CHECKSUM] !== undefined)
    .map(({ metadata }) => metadata.name)
    .filter((name) => broken.includes(name) && history.at(-1)?.outcome === "failed");
  const release: Release = {
    kind: request.rollbackTo === undefined ? "Update" : "Rollback",
    step: "Plan",
    startedAt: now,
    source,
    baseline: baseline(request),
    skipped: [...skipped],
    changed: [...new Set([...changed, ...Object.keys(restartTimes(request))])],
    stale,
    hasSuperseded: isUnderWay(project) || awaitsDeletions(project) || project.status?.phase === "RollingBack",
    ...(hasPassed(project) && { hasSwitched: true }),
    removesOrphans: project.spec.removeOrphans === true,
  };
  const used = [...revisions, project.spec.source ?? source];
  const isOld = (secret: Secret): boolean =>
    history.some((one) => isPartOf(secret, one)) ||
    now - Date.parse(secret.metadata.creationTimestamp ?? "") > UNUSED_SECRET_MS;
  const unused = request.secrets.filter((secret) => isOld(secret) && !used.some((one) => isPartOf(secret, one)));
  return {
    deletions: request.stepMs > REFUSED_MS ? [] : unused,
    status: advance(request, release, { revisions, problems: [], services: [], warnings: [] }),
  };
}

/**
 * Whether the pods of the superseded release have passed, and none of its members is missing. The next release keeps
 * that mark until it changes something, so that a refusal does not roll those pods back.
 */
function hasPassed(project: Project): boolean {
  const earlier = releaseIn(project);
  return earlier?.hasSwitched === true && isRequested(earlier) && isUnderWay(project) && !awaitsDeletions(project);
}

/** Returns the workloads that a rollback has changed, if it has not repaired the project. */
function leftBroken({ project, live, working }: Request): readonly string[] {
  const earlier = releaseIn(project);
  if (earlier?.kind !== "AutomaticRollback") return [];
  const fails = (one: KubeObject): boolean =>
    earlier.changed.includes(one.metadata.name) && serviceState(one, live).phase !== "ready";
  const lacksEndpoint = distinctEndpoints([...working, ...earlier.baseline.endpoints]).length > working.length;
  return lacksEndpoint || live.members.filter(isRolledOut).some(fails) ? earlier.changed : [];
}

const remainingServices = (members: readonly KubeObject[]): string[] =>
  serviceNames(members.filter(({ metadata }) => metadata.deletionTimestamp === undefined));

/**
 * Returns the services that the superseded release was about to remove, and that this one applies again. They count as
 * added, since the last good revision has no form of them to return to.
 */
function readded({ project, good, version, skipped }: Request): string[] {
  const earlier = releaseIn(project);
  if (earlier?.step !== "Prune" || !isRequested(earlier) || !earlier.removesOrphans || good === undefined) return [];
  const kept = [...serviceNames(good.version.objects), ...good.version.inactive, ...earlier.skipped, ...skipped];
  return serviceNames(version.objects).filter((name) => !kept.includes(name));
}

/** Returns the workloads of `spec.restartServices` that have pods or are stopped, with the times of their last restarts. */
function restartTimes({ project, live }: Request): Record<string, string> {
  const restarted = live.members.filter(
    (one) =>
      one.apiVersion === "apps/v1" &&
      project.spec.restartServices?.includes(one.metadata.name) &&
      ((one as Deployment).spec.replicas !== 0 || isStopped(one)),
  );
  return Object.fromEntries(
    restarted.map((one) => [one.metadata.name, podTemplateOf(one)?.metadata?.annotations?.[RESTARTED_AT] ?? ""]),
  );
}

/** Returns the state before the release. After an unfinished or failed release, inherits that release's baseline. */
function baseline(request: Request): ReleaseBaseline {
  const { project, version, live, working } = request;
  const { step = "Prune", baseline: earlier, kind } = releaseIn(project) ?? {};
  // Until a rollback has pruned, the services that the failed release has added still exist.
  const inherited = step === "Prune" && kind !== "AutomaticRollback" ? undefined : earlier;
  const states = live.members
    .filter(isRolledOut)
    .map((one) => ({ name: one.metadata.name, ...serviceState(one, live) }));
  const running = states.filter((one) => isServiceRunning(one) || inherited?.running.includes(one.name));
  const moved = movedEndpoints(version.objects, project.spec.workingSites);
  const added = readded(request);
  const existing = remainingServices(live.members).filter((name) => !added.includes(name));
  const restartedAt = { ...restartTimes(request), ...(step !== "Done" && inherited?.restartedAt) };
  return {
    ...(Object.keys(restartedAt).length > 0 && { restartedAt }),
    services: inherited && step !== "Done" ? inherited.services : existing,
    running: running.map(({ name }) => name),
    unready: states.flatMap(({ name, phase }) => (phase === "ready" ? [] : name)),
    endpoints: distinctEndpoints([...moved, ...working, ...(inherited?.endpoints ?? [])]),
    holdings: holdingsBefore(live.members, version.objects),
  };
}

export const hasVersion = ({ spec }: Project): boolean => spec.source !== undefined || Boolean(spec.objects?.length);

/** Ends any release. `history` lacks the revisions whose Secrets are gone, as after `tri down`. */
export function decideSuspend(moment: Moment & { readonly history: readonly ProjectRevision[] }): Decision {
  const change = { revisions: [...moment.history], services: [], problems: [], hosts: [], images: [] };
  return { status: finish(moment, "Suspended", "no version is released", change) };
}
