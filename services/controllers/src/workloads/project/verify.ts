/** The step that evaluates an applied version. Pure. */
import { type Deployment, type KubeObject, type Pod, RESTARTED_AT, podSpecOf } from "@trireme/api";
import { fnv1a } from "@trireme/base";
import { isStopped } from "@trireme/extensions";
import {
  type Dependents,
  type ServiceState,
  type Verdict,
  type Watched,
  currentPods,
  hasHealthcheck,
  idOf,
  isAwaited,
  isRolledOut,
  evaluate,
  serviceProblem,
  serviceState,
  serviceStatus,
  withLog,
} from "@trireme/release";
import { canonical } from "../../shared/canonical.ts";
import { type Endpoint, type Probe, type Response, isGated, isUp, probesFor, servedBy } from "./endpoints.ts";
import { fail, fallback, leaveInPlace, rollsBack } from "./failure.ts";
import {
  type Decision,
  type InRelease,
  RECHECK_MS,
  advance,
  finish,
  timeBudget,
  withOutcome,
  withProblems,
} from "./release.ts";

/** The objects of a project. The pods are at least as recent as the status of their workloads. */
export interface Live extends Dependents {
  readonly members: readonly KubeObject[];
}

/** The times are those of {@link InRelease.stepMs}. A new leader starts without them, which only delays a verdict. */
export interface Tracked extends Watched {
  /** Since when one of its pods has not responded to a probe. */
  readonly silentSince?: number | undefined;
  /** The last server error. Only a response clears it. */
  readonly error?: Response | undefined;
}

export interface Verifying extends InRelease {
  readonly live: Live;
  /** The result of the previous observation. */
  readonly tracked: readonly Tracked[];
}

export interface Probed extends Verifying {
  readonly responses: readonly Response[];
  /** By kind and name of the workload. */
  readonly logs: ReadonlyMap<string, string | undefined>;
}

/** How long services must stay ready. Most misconfigured programs exit within this time, and old pods are drained. */
const SETTLE_MS = 2_000;
/** How long a server error must last. A proxy responds with 502 to 504 while the program behind it starts. */
const GRACE_MS = { error: 10_000, unavailable: 60_000 };
/** After this time without a response, a port is assumed to have another protocol now. */
const SILENCE_MS = 20_000;

/** Identifies a workload with its pod template, and whether it is stopped. A restart or a scaling does not count. */
export function stamp(workload: KubeObject): string {
  const { template, replicas, paused } = (workload as Deployment).spec;
  const { [RESTARTED_AT]: _restarted, ...annotations } = template.metadata?.annotations ?? {};
  const form = [template.spec, annotations, replicas === 0 || isStopped(workload), paused === true];
  return `${workload.metadata.uid}/${fnv1a(canonical(form)).toString(16)}`;
}

const isApplied = ({ release }: InRelease, workload: KubeObject): boolean =>
  release.stamps?.[idOf(workload)] === stamp(workload) && workload.metadata.deletionTimestamp === undefined;

/** Returns the changed workloads that no healthcheck covers. */
function unchecked({ live, release }: Verifying): KubeObject[] {
  const applied = live.members.filter((one) => release.stamps?.[idOf(one)] !== undefined);
  return applied.filter((one) => release.changed.includes(one.metadata.name) && !hasHealthcheck(one));
}

const checkedEndpoints = (verifying: Verifying): readonly Endpoint[] =>
  unchecked(verifying).length > 0 ? verifying.release.baseline.endpoints : [];

/** Returns the workloads that still have their stamp, and the skipped workloads that may show their errors. */
export function trackedServices(verifying: Verifying): Tracked[] {
  const { live, release, version } = verifying;
  const { baseline, changed, returnsTo, skipped } = release;
  const endpoints = checkedEndpoints(verifying);
  const order = new Map(version.objects.map((one, i) => [idOf(one), i]));
  const rank = (workload: KubeObject): number => order.get(idOf(workload)) ?? order.size;
  const workloads = live.members.filter(isRolledOut).toSorted((a, b) => rank(a) - rank(b));
  return workloads.flatMap((workload) => {
    const { name } = workload.metadata;
    // A rollback may return to a version in which the service was a task.
    const isServer = returnsTo === undefined && changed.includes(name) && baseline.running.includes(name);
    const state = serviceState(workload, live, { isServer, isAwaited: isAwaited(workload, version.objects) });
    const isFront =
      skipped.includes(name) && state.phase === "ready" && servedBy(workload, endpoints, live.members).length > 0;
    if (!isApplied(verifying, workload) && !isFront) return [];
    const wasBroken = fallback(verifying) !== undefined && baseline.unready.includes(name) && !changed.includes(name);
    const earlier = verifying.tracked.find((one) => one.workload.metadata.uid === workload.metadata.uid);
    return {
      ...earlier,
      workload,
      state,
      wasBroken,
      isUpdate: workload.kind !== "Job" && baseline.services.includes(name),
    };
  });
}

/** Returns the probes of each gated pod, and of one pod of each service. */
export function dueProbes(verifying: Verifying): Probe[] {
  const { live } = verifying;
  const samples = trackedServices(verifying).flatMap(({ workload }) => currentPods(workload, live).find(isUp) ?? []);
  const pods = new Set([...live.pods.filter((pod) => isGated(pod) && isUp(pod)), ...samples]);
  // The gated pods of a release that is rolled back stay gated, even if its target has a healthcheck.
  const endpoints = (pod: Pod) => (isGated(pod) ? verifying.release.baseline.endpoints : checkedEndpoints(verifying));
  return [...pods].flatMap((pod) => probesFor(pod, endpoints(pod), live.members));
}

/** A server error makes a service fail, and a missing response keeps it starting. */
export function withResponses(service: Tracked, { live, responses, stepMs }: Omit<Probed, "logs">): Tracked {
  const pods = currentPods(service.workload, live);
  const own = responses.filter(({ pod }) => pods.includes(pod));
  const isSilent = own.some(({ status }) => status === undefined);
  const error = own.find(({ status = 0 }) => status >= 500) ?? (isSilent ? service.error : undefined);
  const silentSince = isSilent && !error ? (service.silentSince ?? stepMs) : undefined;
  const isAwaitedYet = silentSince !== undefined && stepMs - silentSince < SILENCE_MS;
  if (service.state.phase === "failing" || (error === undefined && !isAwaitedYet))
    return { ...service, error, silentSince };
  const state: Partial<ServiceState> = error
    ? errorState(error)
    : { phase: "starting", status: "Started, no HTTP response yet" };
  return { ...service, error, silentSince, state: { ...service.state, ...state } };
}

function errorState({ endpoint, pod, status = 500 }: Response): Partial<ServiceState> {
  const fix = "correct the file and apply it again; if this response is expected, give the service a healthcheck";
  return {
    phase: "failing",
    status: `HTTP ${status} at ${endpoint.host}${endpoint.path}, which had no server error before`,
    failure: { id: "not-ready", graceMs: status < 502 ? GRACE_MS.error : GRACE_MS.unavailable, fix },
    container: { pod: pod.metadata.name, name: podSpecOf(pod)!.containers[0]!.name, hasLog: true },
  };
}

function admittedPods({ live, responses, stepMs }: Probed, services: readonly Tracked[]): Pod[] {
  const mute = services.flatMap(({ silentSince = stepMs, workload }) =>
    stepMs - silentSince >= SILENCE_MS ? currentPods(workload, live) : [],
  );
  const passes = ({ pod, status }: Response): boolean => (status === undefined ? mute.includes(pod) : status < 500);
  return live.pods.filter(
    (pod) => isGated(pod) && isUp(pod) && responses.every((one) => one.pod !== pod || passes(one)),
  );
}

export function decideVerify(probed: Probed): Decision & { readonly tracked: readonly Tracked[] } {
  const { logs, project, stepMs } = probed;
  const observed = trackedServices(probed).map((one) =>
    withLog(withResponses(one, probed), logs.get(idOf(one.workload)), stepMs),
  );
  const { services: tracked, verdict } = evaluate(observed, stepMs, { ...timeBudget(probed), settleMs: SETTLE_MS });
  if (verdict.type === "failed") return { tracked, ...decideFailed(probed, tracked, verdict) };
  if (verdict.type === "ready" && !isDraining(probed, tracked)) return { tracked, ...decideReady(probed, tracked) };
  const status = { ...project.status, services: tracked.map(serviceStatus) };
  return { tracked, status, admitted: admittedPods(probed, tracked), recheckMs: RECHECK_MS };
}

/** Whether a good response may still have come from the old pod of a backend. */
function isDraining(probed: Probed, tracked: readonly Tracked[]): boolean {
  const endpoints = checkedEndpoints(probed);
  const hasBackend = unchecked(probed).some((one) => servedBy(one, endpoints, probed.live.members).length === 0);
  return (
    endpoints.length > 0 && hasBackend && tracked.some(({ unreadyAt = 0 }) => probed.stepMs - unreadyAt < SETTLE_MS)
  );
}

function decideReady(probed: Probed, tracked: readonly Tracked[]): Decision {
  const { project, release, version } = probed;
  const services = tracked.map(serviceStatus);
  const hasRun = (object: KubeObject): boolean => {
    const found = tracked.find(({ workload }) => idOf(workload) === idOf(object));
    if (found === undefined) return false;
    const isHeld =
      found.state.status === "Paused" ||
      (found.state.status === "Stopped" && (object as Deployment).spec.replicas !== 0);
    return !isHeld || !release.changed.includes(object.metadata.name);
  };
  const unproven = version.objects.filter((one) => release.stamps?.[idOf(one)] !== undefined && !hasRun(one));
  if (unproven.length === 0) {
    const revisions = withOutcome(project.status?.revisions, "good");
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
  const found = verdict.failed.map((one) => serviceProblem(one, verdict.isLate, !objection && rollsBack(probed)));
  if (objection === undefined) return fail(probed, found, { services });
  const change = { services, problems: withProblems(project, found) };
  return { status: leaveInPlace(probed, `nothing was rolled back, because ${objection}`, change) };
}
