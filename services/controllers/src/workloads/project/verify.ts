/** The step that evaluates an applied version. Pure. */
import { type Deployment, type KubeObject, RESTARTED_AT, isPodReady, podSpecOf } from "@trireme/api";
import { fnv1a } from "@trireme/base";
import { backendsOf } from "@trireme/compose";
import { isStopped } from "@trireme/contracts";
import { GRADE, type Probe, type Visit, isUp, mayNeedHost, probesOf } from "@trireme/health";
import {
  type Dependents,
  GRACE,
  type NamedState,
  type Verdict,
  type Watched,
  currentPods,
  requirementsOf,
  idOf,
  inState,
  isAwaited,
  isCompleted,
  isProbing,
  isReturn,
  isRolledOut,
  isSettled,
  evaluate,
  ownerOf,
  runsAgain,
  serviceNames,
  serviceProblem,
  type Running,
  serviceState,
  serviceStatus,
  strandedWorkloads,
  unavailableWorkloads,
  withLog,
} from "@trireme/release";
import { canonical } from "../../shared/canonical.ts";
import { awaitsAdmission, checkedSites, releaseSites, requiredGrade, servesAny } from "./endpoints.ts";
import { type Aftermath, fail, fallback, leaveInPlace, rollsBack } from "./failure.ts";
import { withCompletions, withOutcome } from "./history.ts";
import {
  type Decision,
  type InRelease,
  RECHECK_MS,
  REFUSED_MS,
  abandonedAmong,
  advance,
  finish,
  omittedAmong,
  pending,
  timeBudget,
  withProblems,
} from "./release.ts";

/** The objects of a project. The pods are at least as recent as the status of their workloads. */
export type Live = Dependents & Running;

/** The times are those of {@link InRelease.stepMs}. A new leader starts without them, which only delays a verdict. */
export interface Tracked extends Watched {
  /** The visit that shows that its site has failed. */
  readonly error?: Visit | undefined;
}

export interface Verifying extends InRelease {
  readonly live: Live;
  /** The result of the previous observation. */
  readonly tracked: readonly Tracked[];
}

export interface Probed extends Verifying {
  readonly visits: readonly Visit[];
  /** By kind and name of the workload. */
  readonly logs: ReadonlyMap<string, string | undefined>;
}

/** How long a rollback waits for the removal of pods that never started. A Deployment without a ready pod keeps them. */
const SCALE_DOWN_MS = 15_000;

/** Identifies a workload with its pod template, and whether it is stopped. A restart or a scaling does not count. */
export function stamp(workload: KubeObject): string {
  const { template, replicas, paused } = (workload as Deployment).spec;
  const { [RESTARTED_AT]: _restarted, ...annotations } = template.metadata?.annotations ?? {};
  const form = [template.spec, annotations, replicas === 0 || isStopped(workload), paused === true];
  return `${workload.metadata.uid}/${fnv1a(canonical(form)).toString(16)}`;
}

const isApplied = ({ release }: InRelease, workload: KubeObject): boolean =>
  release.stamps?.[idOf(workload)] === stamp(workload) && workload.metadata.deletionTimestamp === undefined;

const sitesIn = ({ release, version }: InRelease) => checkedSites(version.objects, release.baseline.endpoints);

/** Returns the workloads that wait for a node that is down, and that the release does not have to prove. */
function leftWaiting({ live, release }: Verifying): string[] {
  const stranded = strandedWorkloads(live);
  // A rollback starts a service that has worked, although its dependency waits.
  const isLeft = (name: string): boolean => stranded.has(name) || release.baseline.unready.includes(name);
  const waiting = [...stranded.keys(), ...unavailableWorkloads(live).keys()];
  return waiting.filter((name) => !release.changed.includes(name) || (isReturn(release) && isLeft(name)));
}

/** Returns the workloads that still have their stamp, and the skipped workloads that may show their errors. */
export function trackedServices(verifying: Verifying): Tracked[] {
  const { live, release, version } = verifying;
  const { baseline, changed, skipped } = release;
  const sites = sitesIn(verifying);
  const order = new Map(version.objects.map((one, i) => [idOf(one), i]));
  const rank = (workload: KubeObject): number => order.get(idOf(workload)) ?? order.size;
  const workloads = live.members.filter(isRolledOut).toSorted((a, b) => rank(a) - rank(b));
  const waiting = leftWaiting(verifying);
  return workloads.flatMap((workload) => {
    const { name } = workload.metadata;
    if (waiting.includes(name)) return [];
    // A rollback may return to a version in which the service was a task.
    const isServer = !isReturn(release) && changed.includes(name) && baseline.running.includes(name);
    const state = serviceState(workload, live, {
      isServer,
      isAwaited: isAwaited(workload, version.objects),
      mayLackStandby: !changed.includes(name) || (isReturn(release) && baseline.unready.includes(name)),
      isReturn: isReturn(release),
    });
    const isFront = skipped.includes(name) && state.phase === "ready" && servesAny(workload, sites);
    if (!isApplied(verifying, workload) && !isFront) return [];
    const wasBroken = fallback(verifying) !== undefined && baseline.unready.includes(name) && !changed.includes(name);
    const earlier = verifying.tracked.find((one) => one.workload.metadata.uid === workload.metadata.uid);
    const isRun = workload.kind === "Job" && (changed.includes(name) || runsAgain(workload, version.objects));
    return {
      ...earlier,
      workload,
      state,
      wasBroken,
      hasRun: isRun
        ? state.ready > 0 || state.container?.hasLog === true
        : changed.includes(name) && isCompleted(state),
      isUpdate: workload.kind !== "Job" && baseline.services.includes(name),
    };
  });
}

/** Returns the probes of each gated pod, and of one pod of each service once no workload is held back. */
export function dueProbes(verifying: Verifying): Probe[] {
  const { live, release, version } = verifying;
  const sampled = release.held?.length ? [] : trackedServices(verifying);
  const samples = sampled.flatMap(({ workload }) => currentPods(workload, live).find(isUp) ?? []);
  const sites = releaseSites(version.objects);
  return [...new Set([...live.pods.filter(awaitsAdmission), ...samples])]
    .flatMap((pod) => probesOf(pod, sites))
    .filter((probe) => requiredGrade(probe, release.baseline.endpoints) > GRADE.silent);
}

function failedVisits({ release, visits }: Omit<Probed, "logs">): Visit[] {
  return visits.filter((one) => one.grade < requiredGrade(one, release.baseline.endpoints));
}

/** A wrong response makes a service fail. Without a response, it is not ready yet. */
export function withVisits(service: Tracked, probed: Omit<Probed, "logs">): Tracked {
  const pods = currentPods(service.workload, probed.live);
  const own = failedVisits(probed).filter(({ pod }) => pods.includes(pod));
  const error = own.find(({ status }) => status > 0) ?? own[0];
  if (service.state.phase === "failing") return { ...service, error };
  const isMove = Boolean(probed.project.spec.workingSites?.length);
  if (error !== undefined)
    return { ...service, error, state: inState(service.state, siteState(error, service.state, isMove)) };
  return { ...service, error, ...(service.error && { memory: { ...service.memory, failingSince: undefined } }) };
}

/** In a move all services start at once, so a site may respond with any error until its database is up. */
function siteState({ path, pod, port, site, status }: Visit, covered: NamedState, isMove: boolean): NamedState {
  const container = { pod: pod.metadata.name, name: podSpecOf(pod)!.containers[0]!.name, hasLog: true };
  const url = site.host + (site.rewrite ? site.path : path);
  if (status === 0) return { type: "SiteSilent", url, port, covered, container };
  const type = isMove || (status >= 502 && status <= 504) ? "SiteUnavailable" : "SiteError";
  return { type, url, code: status, needsHost: mayNeedHost(site, status), covered, container };
}

/** Returns the input with the completed tasks in its status, so that each outcome records them. */
function withCompletedTasks(probed: Probed): Probed {
  const { project } = probed;
  const tracked = trackedServices(probed);
  const revisions = withCompletions(project.status?.revisions ?? [], tracked);
  const done = tracked.flatMap(({ state, workload }) => (state.phase === "ready" ? workload.metadata.name : []));
  const dueTasks = project.status?.dueTasks?.filter((name) => !done.includes(name));
  return {
    ...probed,
    project: { ...project, status: { ...project.status, revisions, ...(dueTasks && { dueTasks }) } },
  };
}

/**
 * Returns the workloads of the omitted tasks, once no pod of the failed release waits for them. Their deletion would
 * start that pod. No step waits for their end, since their node may be down.
 */
function omittedTasks({ live, release, stepMs, version }: Probed): KubeObject[] {
  const desired = new Set(version.objects.filter(isRolledOut).map(idOf));
  const workloads = live.members.filter((one) => desired.has(idOf(one)));
  const current = new Set(workloads.flatMap((one) => currentPods(one, live)));
  const waiting = live.pods.filter((pod) => pod.spec.schedulingGates?.length && !current.has(pod));
  if (stepMs > REFUSED_MS || (pending(waiting).length > 0 && stepMs < SCALE_DOWN_MS)) return [];
  return pending(omittedAmong(live.members, release));
}

export function decideVerify(probed: Probed): Decision & { readonly tracked: readonly Tracked[] } {
  const abandoned = abandonedAmong(probed.live.pods);
  return { ...decideOutcome(withCompletedTasks(probed)), deletions: omittedTasks(probed), abandoned };
}

function decideOutcome(probed: Probed): Decision & { readonly tracked: readonly Tracked[] } {
  const { live, logs, project, release, stepMs, version } = probed;
  const { held = [] } = release;
  const observed = trackedServices(probed).map((one) =>
    withLog(withVisits(one, probed), logs.get(idOf(one.workload)), stepMs),
  );
  const { services: tracked, verdict } = evaluate(observed, stepMs, {
    ...timeBudget(probed),
    settleMs: GRACE.settle.ms,
  });
  const tasks = tracked.filter(({ workload }) => isAwaited(workload, version.objects));
  if (held.length > 0 && tasks.every(({ state }) => state.phase === "ready"))
    return { tracked, status: advance(probed, { ...release, step: "Replan" }) };
  const passed = passedForSwitch(probed, tracked);
  if (passed && !isDraining(probed, passed))
    return { tracked, status: advance(probed, { ...release, step: "Switch", hasSwitched: true }) };
  if (verdict.type === "failed" && !passed) return { tracked, ...decideFailed(probed, tracked, verdict) };
  if (verdict.type === "ready" && !isDraining(probed, tracked)) return { tracked, ...decideReady(probed, tracked) };
  const failed = failedVisits(probed).map(({ pod }) => pod);
  // The sites of a service that has left the file are not checked.
  const names = serviceNames(version.objects);
  const checked = live.pods.filter((pod) => names.includes(ownerOf(pod) ?? ""));
  const admitted = checked.filter((pod) => awaitsAdmission(pod) && !failed.includes(pod));
  return {
    tracked,
    admitted,
    status: { ...project.status, services: tracked.map(serviceStatus) },
    recheckMs: RECHECK_MS,
  };
}

const deferredBackends = ({ release, version }: Probed): string[] =>
  backendsOf(version.objects.filter((one) => release.deferred?.includes(idOf(one))));

/** Returns the changed services and the targets of the deferred routes, once all of them have passed. */
function passedForSwitch(probed: Probed, tracked: readonly Tracked[]): Tracked[] | undefined {
  const { changed, deferred, held } = probed.release;
  if (!deferred?.length || held?.length || unprovenObjects(probed, tracked).length > 0) return undefined;
  const { objects } = probed.version;
  const backends = deferredBackends(probed);
  const sites = releaseSites(objects).filter(
    ({ service }) => backends.includes(service) || deferred.includes(`Service/${service}`),
  );
  const awaited = tracked.filter(
    ({ workload }) => changed.includes(workload.metadata.name) || servesAny(workload, sites),
  );
  const hasPassed = (one: Tracked): boolean =>
    one.state.phase === "ready" && isSettled(one, probed.stepMs, GRACE.settle.ms);
  return awaited.every(hasPassed) ? awaited : undefined;
}

/** Whether a good response may still have come from the old pod of a backend. */
function isDraining(probed: Probed, tracked: readonly Tracked[]): boolean {
  const sites = sitesIn(probed);
  const hasBackend = tracked.some(
    ({ workload }) => probed.release.changed.includes(workload.metadata.name) && !servesAny(workload, sites),
  );
  const isRecent = tracked.some(({ memory }) => probed.stepMs - (memory?.unreadyAt ?? 0) < GRACE.settle.ms);
  return sites.length > 0 && hasBackend && isRecent;
}

/** Returns the applied workloads that are paused, or were stopped, changed or deleted since. */
function unprovenObjects(probed: Probed, tracked: readonly Tracked[]): KubeObject[] {
  const { release, version } = probed;
  const waiting = leftWaiting(probed);
  const hasRun = (object: KubeObject): boolean => {
    const found = tracked.find(({ workload }) => idOf(workload) === idOf(object));
    if (found === undefined) return waiting.includes(object.metadata.name);
    const isHeld =
      found.state.type === "Paused" || (found.state.type === "Stopped" && (object as Deployment).spec.replicas !== 0);
    return !isHeld || !release.changed.includes(object.metadata.name);
  };
  return version.objects.filter((one) => release.stamps?.[idOf(one)] !== undefined && !hasRun(one));
}

function decideReady(probed: Probed, tracked: readonly Tracked[]): Decision {
  const { project, release } = probed;
  const services = tracked.map(serviceStatus);
  if (release.kind === "Reinstatement") return { status: finish(probed, "Failed", release.finalMessage, { services }) };
  const unproven = unprovenObjects(probed, tracked);
  if (unproven.length === 0) {
    const revisions = withOutcome(project.status?.revisions, "good", probed);
    return { status: advance(probed, { ...release, step: "Prune" }, { services, revisions }) };
  }
  const found = unproven.map(({ kind = "", metadata: { name } }) => ({
    id: "conflict",
    message: `${name} is paused, or was stopped, changed or deleted during the release`,
    fix: "resume it if it is paused, and apply again",
    kind,
    name,
  }));
  const change = { services, problems: withProblems(project, found) };
  return { status: finish(probed, "Interrupted", "the release has no outcome, and nothing was rolled back", change) };
}

function decideFailed(
  probed: Probed,
  tracked: readonly Tracked[],
  verdict: Verdict<Tracked> & { type: "failed" },
): Decision {
  const { project, release } = probed;
  const services = tracked.map(serviceStatus);
  // A proxy passes on the 503 of the program behind it.
  const hasWriter = tracked.some(
    (one) => one.state.writesAlone && release.changed.includes(one.workload.metadata.name),
  );
  const isInMaintenance = verdict.failed.every(
    ({ error, state }) =>
      error?.status === 503 && state.container?.pod === error.pod.metadata.name && (state.writesAlone || hasWriter),
  );
  const objection = isInMaintenance ? "a service that responds with 503 may be migrating its data" : verdict.objection;
  const target = rollbackTarget(probed);
  const found = verdict.failed
    .map((one) => serviceProblem(one, verdict.isLate, !objection && rollsBack(probed)))
    // The place and the fix refer to the file, which is not that of an earlier revision.
    .map((one) => (target ? { id: one.id, message: `in revision ${target}, ${one.message}` } : one));
  if (objection === undefined) return fail(probed, found, { services }, aftermath(probed, tracked));
  const change = { services, problems: withProblems(project, found) };
  return { status: leaveInPlace(probed, `nothing was rolled back, because ${objection}`, change) };
}

function rollbackTarget({ project, release }: InRelease): number | undefined {
  if (release.kind === "AutomaticRollback") return release.returnsTo;
  return release.kind === "Rollback" ? project.spec.rollbackTo : undefined;
}

/** Whether the new pods of a service are ready and answer, and only have to stay so. They may have migrated data. */
function isUnderObservation({ state, workload }: Tracked, live: Live): boolean {
  const pods = currentPods(workload, live);
  return state.phase === "starting" && !isProbing(state) && pods.length > 0 && pods.every(isPodReady);
}

function aftermath(probed: Probed, tracked: readonly Tracked[]): Aftermath {
  const { release, version } = probed;
  const namesOf = (some: readonly Tracked[]): string[] => some.map(({ workload }) => workload.metadata.name);
  const ready = tracked.filter(({ state }) => state.phase === "ready");
  const started = tracked.filter((one) => ready.includes(one) || isUnderObservation(one, probed.live));
  const working = started.filter(({ state, workload }) => workload.kind !== "Job" && !isCompleted(state));
  const routed = new Set(backendsOf(probed.live.members));
  const unrouted = new Set(deferredBackends(probed).filter((name) => !routed.has(name)));
  const sites = sitesIn(probed).filter(({ isInternal, service }) => !isInternal && !unrouted.has(service));
  const fronts = namesOf(working.filter(({ workload }) => servesAny(workload, sites)));
  const behindSites = new Set([...fronts, ...requirementsOf(fronts, version.objects)]);
  const serving = working.filter(({ state, workload }) => {
    const { name } = workload.metadata;
    return state.phase === "ready" && release.changed.includes(name) && behindSites.has(name);
  });
  const kept = serviceNames(started.flatMap(({ workload }) => (isApplied(probed, workload) ? workload : [])));
  return {
    working: namesOf(working),
    others: [...new Set([...release.skipped, ...serviceNames(version.objects)])].filter((name) => !kept.includes(name)),
    tasks: namesOf(ready.filter(({ hasRun }) => hasRun)),
    serving: namesOf(serving),
  };
}
