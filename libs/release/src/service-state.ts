import {
  type ContainerStatus,
  type Deployment,
  type Job,
  type KubeObject,
  type Pod,
  type ReplicaSet,
  type StatefulSet,
  controllerOf,
  countsOf,
  findCondition,
  isConditionTrue,
  isPodReady,
  rolloutState,
  templatesEqual,
} from "@trireme/api";
import {
  type PodReason,
  classifyPod,
  creationFailure,
  exitsOnPurpose,
  mentionsFullNode,
  runtimeFailure,
  schedulingFailure,
  withoutRuntimePrefix,
} from "@trireme/diagnosis";
import {
  OBSERVATION_SECONDS,
  SINGLETON,
  START_SECONDS,
  WARM_UP_SECONDS,
  hasDockerBackoff,
  isComposeService,
  isCopying,
  isDisposable,
  isOnLostNode,
  isPodCompleted,
  isPrimary,
  standbyCountOf,
} from "@trireme/contracts";
import { startsFirst, writtenBy } from "./deletions.ts";
import { isNominated, onlyPodFix, roomOf, shortOfRoom } from "./room.ts";

/** A service is `waiting` while its dependencies are not up. */
export type Phase = "ready" | "starting" | "waiting" | "failing";

type ErrorId = "not-ready" | "image-not-found" | "wrong-architecture";

interface Failure {
  readonly id: ErrorId;
  readonly graceMs: number;
  readonly fix?: string;
  /** Whether a container keeps exiting under Docker's backoff. */
  readonly isCrashLoop?: boolean;
  /** How long the run before that exit has lasted at least. */
  readonly ranMs?: number;
  /** Whether a pod has no room. That can recur between the steps of a release, and counts anew each time. */
  readonly lacksRoom?: boolean;
}

interface Diagnosis {
  readonly phase: Phase;
  /** A sentence for people. No code reads it. */
  readonly status: string;
  /** What a ready service does. Undefined for a Job that has not completed. */
  readonly activity?: "running" | "completed" | "stopped" | "paused";
  /** Set if the service is unlikely to start. It counts as failed once this state has lasted for `graceMs`. */
  readonly failure?: Failure | undefined;
  /** Replaces the usual advice after a failure. */
  readonly fix?: string;
  /** Whether a container runs, but has not passed its probes. */
  readonly isProbing?: boolean;
  /** Whether a standby copies its primary, which takes as long as the database is large. */
  readonly isCopying?: boolean;
  /** The grace period of an old pod that must stop before the new one starts. */
  readonly stopMs?: number;
  /** The container that is not ready. */
  readonly container?: { readonly pod: string; readonly name: string; readonly hasLog: boolean };
}

/** The containers of a service that have restarted. A restart can be too quick for any observation to show its exit. */
interface Crashes {
  readonly exits: number;
  /** The state of the service at such an exit, if a container runs after its second or a later exit. */
  readonly last: Diagnosis | undefined;
}

export interface ServiceState extends Diagnosis {
  readonly ready: number;
  readonly desired: number;
  /** The time that its health checks allow for a start. Undefined unless it comes from a compose file. */
  readonly startMs?: number | undefined;
  /** Whether it writes a volume, and stops before its replacement starts. */
  readonly writesAlone?: boolean;
  /** Whether it is a Job that runs, and so has no result yet. */
  readonly isRunningJob?: boolean;
  readonly crashes?: Crashes;
  /** Whether it replaces a version that was running, and its file requests no longer `monitor`. */
  readonly failsFast?: boolean;
}

/** The objects in the namespace of a workload. */
export interface Dependents {
  readonly pods: readonly Pod[];
  readonly replicaSets: readonly ReplicaSet[];
  /** The members of its project, which include its autoscaler. */
  readonly members?: readonly KubeObject[];
}

/** Longer than Kubernetes' back-off before the third start, so that a program can succeed once its database is up. */
const PERSISTENT = { id: "not-ready", graceMs: 25_000 } as const;
/** The next exit after this time counts, which with Docker's backoff comes about 28 s after the first. */
const CRASH_LOOP = { id: "not-ready", graceMs: 20_000, isCrashLoop: true } as const;
const NO_IMAGE = { id: "image-not-found", graceMs: 3_000 } as const;
const FINAL = { id: "not-ready", graceMs: 0 } as const;
/** The grace period covers a container that a probe has stopped, which is about to restart. */
const ENDED = {
  id: "not-ready",
  graceMs: 2_000,
  fix: "a service with ports or a healthcheck must keep running: start its program in the foreground,\nor declare it as a task with `x-trireme: {kind: Job}`",
} as const;
const FAILED = {
  ...ENDED,
  fix: "correct the service, or add `restart: unless-stopped` if it only has to try again",
} as const;
const ENDED_AT_ONCE = {
  ...FINAL,
  fix: "its previous version kept running: start its program in the foreground,\nor declare it as a task with `x-trireme: {kind: Job}`",
} as const;
/** A former server that exits within this time has failed, even with code 0. The default of `minReadySeconds`. */
const AT_ONCE_MS = 6_000;
const NO_NODES = {
  ...PERSISTENT,
  fix:
    "the cluster has no nodes: to run pods on a server, run `tri server --with-node --install` there,\n" +
    "or join another machine with a token from `tri cluster token create`",
} as const;
const NO_ROOM = { ...PERSISTENT, lacksRoom: true } as const;
const PHASES: readonly Phase[] = ["failing", "starting", "waiting"];

const RUNNING = { phase: "ready", activity: "running", status: "Running" } as const;
const COMPLETED = { phase: "ready", activity: "completed", status: "Completed" } as const;
const STOPPED = { phase: "ready", activity: "stopped", status: "Stopped" } as const;
const PAUSED = { phase: "ready", activity: "paused", status: "Paused" } as const;

/** Whether a service is ready, and has neither completed nor been stopped. */
export const isRunning = ({ activity }: ServiceState): boolean => activity === "running";

export const isCompleted = ({ activity }: ServiceState): boolean => activity === "completed";

/** Whether {@link serviceState} applies to an object. */
export function isRolledOut({ apiVersion, kind = "" }: KubeObject): boolean {
  return (
    ["apps/v1", "batch/v1"].includes(apiVersion ?? "") &&
    ["Deployment", "StatefulSet", "DaemonSet", "Job"].includes(kind)
  );
}

export interface Role {
  /** Whether its previous version was running. */
  readonly isServer?: boolean;
  /** Whether another service waits for its completion. */
  readonly isAwaited?: boolean;
  /** Whether a database may lack a standby for any reason, since the release is not the cause. */
  readonly mayLackStandby?: boolean;
  /** Whether the release returns to a version. A database that lacks a node may then be updated later. */
  readonly isReturn?: boolean;
}

/** Whether a pod waits for its node, which may be down, cordoned or removed. */
export const awaitsNode = (pod: Pod): boolean => isOnLostNode(pod) || classifyPod(pod).reason === "Unschedulable";

/** Returns the state of an unfinished database that serves, and lacks only standbys. */
function degradedState(database: KubeObject, dependents: Dependents, role: Role): Diagnosis | undefined {
  const members = ownedBy(database, dependents.pods);
  const serving = members.filter(isPodReady);
  if (serving.length < 2 || !serving.some(isPrimary)) return undefined;
  const missing = members.filter(awaitsNode);
  const lacksNodes = missing.length > 0 && serving.length + missing.length === standbyCountOf(database) + 1;
  if (!lacksNodes && !role.mayLackStandby) return undefined;
  const node = missing.find(isOnLostNode)?.spec.nodeName;
  const cause = `a standby is missing${node ? `: node ${node} is down` : ""}`;
  const current = currentPods(database, dependents);
  if (serving.every((pod) => current.includes(pod))) return { ...RUNNING, status: `Running, but ${cause}` };
  if (role.mayLackStandby || role.isReturn) return { ...RUNNING, status: `Running, but not updated while ${cause}` };
  return { phase: "starting", status: `Not updated while ${cause}`, fix: nodeFix(node) };
}

/** Leaves out the members that lack a node, if enough others have one to accept commits. */
function decisivePods(workload: KubeObject, pods: readonly Pod[]): readonly Pod[] {
  const placed = pods.filter((pod) => !awaitsNode(pod));
  return standbyCountOf(workload) > 0 && placed.length >= 2 ? placed : pods;
}

const nodeFix = (node = "the member's node"): string => `start or replace ${node}, and run the command again`;

/** Summarizes a Deployment, StatefulSet, DaemonSet or Job. Pure. */
export function serviceState(workload: KubeObject, dependents: Dependents, role: Role = {}): ServiceState {
  const pods = currentPods(workload, dependents);
  const crashes = crashesOf(pods.filter(hasDockerBackoff));
  const monitorSeconds = Number((workload as Deployment).spec.template?.metadata?.annotations?.[WARM_UP_SECONDS]);
  const failsFast = role.isServer === true && monitorSeconds <= OBSERVATION_SECONDS;
  return { ...presentState(workload, pods, dependents, role), crashes, failsFast };
}

function crashesOf(pods: readonly Pod[]): Crashes {
  let exits = 0;
  let last: Diagnosis | undefined;
  for (const pod of pods) {
    const { containerStatuses = [], initContainerStatuses = [] } = pod.status ?? {};
    for (const container of [...initContainerStatuses, ...containerStatuses].filter((one) => one.restartCount > 0)) {
      const { lastState, name, ready, restartCount, state } = container;
      const hasCompleted = ready && state?.terminated !== undefined;
      if (hasCompleted || exitsOnPurpose(pod, container)) continue;
      exits += restartCount + Number(state?.running === undefined);
      if (restartCount < 2 || state?.running === undefined || lastState?.terminated === undefined) continue;
      const diagnosis = diagnoseContainer(pod, container, "CrashLoop");
      last = { ...diagnosis, container: { pod: pod.metadata.name, name, hasLog: true } };
    }
  }
  return { exits, last };
}

function presentState(workload: KubeObject, pods: readonly Pod[], dependents: Dependents, role: Role): ServiceState {
  const { isServer, isAwaited = false } = role;
  const room = roomOf(workload, currentSets(workload, dependents), pods, dependents.members ?? []);
  const [worst] = decisivePods(workload, pods)
    .flatMap((pod) => (room.excused.includes(pod) ? [] : (diagnose(pod, workload) ?? [])))
    .toSorted((a, b) => PHASES.indexOf(a.phase) - PHASES.indexOf(b.phase));
  if (workload.kind === "Job") return jobState(workload as Job, pods, worst, isAwaited);
  const { kind = "" } = workload;
  const { wanted, surplus, available = 0 } = countsOf(kind, workload);
  const counts = { ready: available, desired: wanted, ...traitsOf(workload) };
  const ended = isServer ? pods.find(hasEndedAtOnce) : undefined;
  if (ended !== undefined) {
    const container = { pod: ended.metadata.name, name: ended.status!.containerStatuses![0]!.name, hasLog: true };
    return { ...counts, container, phase: "failing", status: "Exited with code 0", failure: ENDED_AT_ONCE };
  }
  if (wanted > 0 && pods.length === wanted && pods.every(isPodCompleted))
    return { ...counts, ...COMPLETED, ready: wanted };
  // Otherwise each run of a worker would count as a start, and postpone the failure of the other services.
  if (wanted > 0 && pods.filter(worksInRuns).length === wanted && surplus <= 0 && worst?.failure === undefined)
    return { ...counts, ...RUNNING, ready: wanted };
  if ((workload as Deployment).spec.paused === true) return { ...counts, ...PAUSED };
  if (room.isComplete && worst === undefined)
    return { ...counts, ...RUNNING, status: shortOfRoom(room.excused.length) };
  const isDone = rolloutState(kind, workload) === undefined && worst === undefined;
  if (standbyCountOf(workload) > 0 && wanted > 0) {
    const hasPrimary = pods.filter(isPodReady).some(isPrimary);
    if (isDone && !hasPrimary) return { ...counts, phase: "starting", status: "Electing a primary", isProbing: true };
    const degraded = isDone ? undefined : degradedState(workload, dependents, role);
    if (degraded !== undefined) return { ...counts, ...degraded };
  }
  if (isDone) return { ...counts, ...(counts.desired === 0 ? STOPPED : RUNNING) };
  const rejected = findCondition((workload as Deployment).status, "ReplicaFailure", "True");
  if (rejected !== undefined) return { ...counts, ...diagnoseRejection(workload, rejected.message ?? "") };
  const all = allPods(workload, dependents);
  const node = all.find((pod) => isOnLostNode(pod) && !isDisposable(pod))?.spec.nodeName;
  const lacksOnlyNode =
    pods.filter(isPodReady).length < wanted && pods.every((pod) => isPodReady(pod) || awaitsNode(pod));
  if (node !== undefined && lacksOnlyNode && !startsFirst(workload))
    return { ...counts, phase: "waiting", status: `Waiting for node ${node}, which is down`, fix: nodeFix(node) };
  const stopMs = worst === undefined && pods.length < wanted ? gracePeriodOf(all) : 0;
  if (stopMs > 0) return { ...counts, phase: "starting", status: "Waiting for the old pod to stop", stopMs };
  const replaces = ((workload as Deployment).status?.replicas ?? 0) > wanted;
  const started = replaces ? "Replacing old pods" : "Started";
  const status = counts.startMs === undefined ? started : "Started, checking that it stays up";
  return { ...counts, ...(worst ?? { phase: "starting", status: pods.length === 0 ? "Starting" : status }) };
}

/** Returns the pods of all templates of a workload, also those that terminate. */
function allPods(workload: KubeObject, { pods, replicaSets }: Dependents): Pod[] {
  const owners = [workload, ...ownedBy(workload, replicaSets)].map(({ metadata }) => metadata.uid);
  return pods.filter((pod) => owners.includes(controllerOf(pod)?.uid));
}

/** Returns the longest grace period of the terminating pods in milliseconds, or 0. */
function gracePeriodOf(pods: readonly Pod[]): number {
  return 1000 * Math.max(0, ...pods.map(({ metadata }) => metadata.deletionGracePeriodSeconds ?? 0));
}

function diagnoseRejection({ metadata }: KubeObject, status: string): Diagnosis {
  const cause = creationFailure(status);
  if (cause?.reason !== "QuotaExceeded") return { phase: "failing", status, failure: PERSISTENT };
  const fix =
    "an update needs room for new pods beside the old ones: reduce the project, or have an administrator run\n" +
    `\`kubectl -n ${metadata.namespace} edit quota ${cause.name}\``;
  return { phase: "failing", status, failure: { ...PERSISTENT, fix } };
}

/** Whether a pod without checks has shown that it works, by a run that has ended on purpose. */
function worksInRuns(pod: Pod): boolean {
  const { metadata, spec, status } = pod;
  const statuses = status?.containerStatuses ?? [];
  if (statuses.length === 0 || metadata.deletionTimestamp !== undefined || isOnLostNode(pod)) return false;
  return (
    statuses.every((one) => exitsOnPurpose(pod, one)) &&
    !spec.containers.some(({ readinessProbe, startupProbe }) => readinessProbe ?? startupProbe)
  );
}

function hasEndedAtOnce(pod: Pod): boolean {
  const isShort = ({ state }: ContainerStatus): boolean =>
    Date.parse(state?.terminated?.finishedAt ?? "") - Date.parse(state?.terminated?.startedAt ?? "") < AT_ONCE_MS;
  return isPodCompleted(pod) && pod.status!.containerStatuses!.every(isShort);
}

function traitsOf(workload: KubeObject): Pick<ServiceState, "startMs" | "writesAlone"> {
  const { metadata, spec } = (workload as Deployment).spec.template ?? {};
  const annotations = metadata?.annotations ?? {};
  const hasOwnClaims = ((workload as StatefulSet).spec.volumeClaimTemplates ?? []).length > 0;
  const hasData = spec !== undefined && (hasOwnClaims || writtenBy(spec).length > 0);
  const keepsRunning = workload.kind !== "Job" && isComposeService(workload);
  return {
    startMs: keepsRunning ? (Number(annotations[START_SECONDS]) || 0) * 1000 : undefined,
    // A member that waits for a primary keeps logging, so its log shows no progress.
    writesAlone: standbyCountOf(workload) === 0 && !startsFirst(workload) && hasData && !(SINGLETON in annotations),
  };
}

/** A running Job counts as ready, because it may run forever, unless another service awaits its completion. */
function jobState(job: Job, pods: readonly Pod[], worst: Diagnosis | undefined, isAwaited: boolean): ServiceState {
  const counts = { ready: job.status?.succeeded ?? 0, desired: job.spec.completions ?? 1 };
  if (isConditionTrue(job.status, "Complete")) return { ...counts, ...COMPLETED };
  if (job.spec.suspend === true) return { ...counts, phase: "ready", status: "Suspended" };
  const failed = findCondition(job.status, "Failed", "True");
  if (failed) return { ...counts, status: jobFailure(job, pods), ...worst, phase: "failing", failure: FINAL };
  const running = pods.filter(isPodReady);
  const [pod] = running;
  if (pod !== undefined && isAwaited) {
    const container = { pod: pod.metadata.name, name: pod.spec.containers[0]?.name ?? "", hasLog: true };
    return { ...counts, phase: "waiting", status: "Still running", isRunningJob: true, container };
  }
  if (pod !== undefined) {
    const status = "Still running, and may yet fail; check with `tri ps`";
    return { ...counts, ready: running.length, phase: "ready", status, isRunningJob: true };
  }
  return { ...counts, ...(worst ?? { phase: "starting", status: pods.length > 0 ? "Completing" : "Starting" }) };
}

/** Describes why a Job has failed. The exit code is known only while one of its `pods` exists. */
export function jobFailure(job: Job, pods: readonly Pod[] = []): string {
  const { message = "Failed", reason } = findCondition(job.status, "Failed") ?? {};
  if (reason !== "BackoffLimitExceeded") return message;
  const exit = ownedBy(job, pods)
    .flatMap(({ status }) => status?.containerStatuses ?? [])
    .flatMap(({ state, lastState }) => state?.terminated ?? lastState?.terminated ?? [])
    .findLast(({ exitCode }) => exitCode !== 0);
  if (exit === undefined) return "Failed in each attempt";
  return `Exited with code ${exit.exitCode}${exit.reason === "OOMKilled" ? `: ${outOfMemory(exit.message)}` : ""}`;
}

/** The message of the node names a budget that has run out. */
function outOfMemory(message = ""): string {
  return message === "" ? "out of memory" : `out of memory; ${message}`;
}

/** Matches by template: with Recreate, the old ReplicaSet has the highest revision until its pods are gone. */
function currentSets(workload: KubeObject, { replicaSets }: Dependents): ReplicaSet[] {
  const { template } = (workload as Deployment).spec;
  return ownedBy(workload, replicaSets).filter(({ spec }) => templatesEqual(spec.template, template));
}

/** Returns the pods of the latest template. Older pods are ignored, since the update may fix their failures. */
export function currentPods(workload: KubeObject, dependents: Dependents): Pod[] {
  if (workload.kind === "Job") return ownedBy(workload, dependents.pods);
  if (!isObserved(workload)) return [];
  const active = dependents.pods.filter(({ status }) => status?.phase !== "Failed");
  if (workload.kind === "Deployment") return currentSets(workload, dependents).flatMap((set) => ownedBy(set, active));
  const revision = (workload as StatefulSet).status?.updateRevision;
  return ownedBy(workload, active).filter(
    ({ metadata }) => revision === undefined || metadata.labels?.["controller-revision-hash"] === revision,
  );
}

/** Words the classification of a pod. It passes no deadlines, since a release measures them on a monotonic clock. */
function diagnose(pod: Pod, workload: KubeObject): Diagnosis | undefined {
  const { reason, container } = classifyPod(pod);
  if (reason === undefined) return undefined;
  const { message } = findCondition(pod.status, "PodScheduled") ?? {};
  if (reason === "Gated") return { phase: "waiting", status: message ?? "Waiting" };
  if (reason === "Unschedulable") {
    if (isNominated(pod)) return { phase: "starting", status: "Waiting for another pod to stop and make room" };
    const cause = schedulingFailure(message);
    const fix = mentionsFullNode(message) ? onlyPodFix(workload) : undefined;
    // A taint is not a failure: nodes are tainted while they start or recover.
    const failure = cause === "NoNodes" ? NO_NODES : cause === "Tainted" ? undefined : NO_ROOM;
    return { phase: "failing", status: `${reason}: ${message}`, failure, ...(fix && { fix }) };
  }
  if (container === undefined) return { phase: "starting", status: "Starting" };
  const { name, state, lastState } = container;
  const hasLog = state?.waiting === undefined || lastState?.terminated !== undefined;
  return { ...diagnoseContainer(pod, container, reason), container: { pod: pod.metadata.name, name, hasLog } };
}

function diagnoseContainer(pod: Pod, { name, state, lastState }: ContainerStatus, reason: PodReason): Diagnosis {
  const { reason: waiting = "", message = "" } = state?.waiting ?? {};
  const status = `${waiting}: ${withoutRuntimePrefix(message)}`;
  const ofRuntime = runtimeFailure(message);
  if (ofRuntime === "UnknownUser")
    return { phase: "failing", status: "Its user is not in /etc/passwd of the image", failure: FINAL };
  if (ofRuntime === "WrongArchitecture")
    return { phase: "failing", status, failure: { ...FINAL, id: "wrong-architecture" } };
  if (reason === "NoImage" || reason === "CannotStart")
    return { phase: "failing", status, failure: reason === "NoImage" ? NO_IMAGE : PERSISTENT };
  if (reason === "Initializing") return { phase: "starting", status: reason };
  if (reason === "Creating") return { phase: "starting", status: message === "" ? "Starting" : `Starting: ${message}` };
  if (reason === "Probing" || reason === "Unhealthy") {
    // Patroni exits if a copy fails.
    if (isCopying(pod) && lastState?.terminated === undefined)
      return { phase: "waiting", status: `${pod.metadata.name} copies the primary`, isCopying: true };
    const port = pod.spec.containers?.find((one) => one.name === name)?.startupProbe?.tcpSocket?.port;
    const missing = port === undefined ? "healthy" : `listening on port ${port}`;
    return { phase: "starting", status: `Started, not ${missing} yet`, isProbing: true };
  }
  const exit = (state?.terminated ?? lastState?.terminated)!;
  const exited = `Exited with code ${exit.exitCode}`;
  const isOutOfMemory = exit.reason === "OOMKilled" && exit.exitCode !== 0;
  const cause = isOutOfMemory ? outOfMemory(exit.message) : withoutRuntimePrefix(exit.message ?? "");
  if (reason === "Exited") {
    const failure = exit.exitCode === 0 ? ENDED : FAILED;
    return { phase: "failing", status: isOutOfMemory ? `${exited}: ${cause}` : exited, failure };
  }
  // The times have whole seconds.
  const ranMs = Math.max(0, Date.parse(exit.finishedAt ?? "") - Date.parse(exit.startedAt ?? "") - 1000 || 0);
  const loop = hasDockerBackoff(pod) ? { ...CRASH_LOOP, ranMs } : PERSISTENT;
  const failure = reason === "CrashLoop" ? loop : undefined;
  return { phase: "failing", status: cause ? `${exited}: ${cause}` : exited, failure };
}

function ownedBy<T extends KubeObject>(owner: KubeObject, objects: readonly T[]): T[] {
  return objects.filter(
    ({ metadata }) =>
      metadata.deletionTimestamp === undefined &&
      metadata.ownerReferences?.some(({ uid }) => uid === owner.metadata.uid),
  );
}

function isObserved(workload: KubeObject): boolean {
  return ((workload as Deployment).status?.observedGeneration ?? 0) >= (workload.metadata.generation ?? 0);
}
