/** Classifies a workload with its pods as one of the named states of a service. Pure. */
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
  schedulingCause,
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
  startsFirst,
} from "@trireme/contracts";
import { writtenBy } from "./deletions.ts";
import { areStarting, hasOnlyOldPod, isNominated, roomOf } from "./room.ts";
import { GRACE } from "./states/grace-periods.ts";
import {
  type Crashes,
  type NamedState,
  type Phase,
  type ServiceState,
  type Traits,
  inState,
  meaningOf,
} from "./states/table.ts";

/** The objects in the namespace of a workload. */
export interface Dependents {
  readonly pods: readonly Pod[];
  readonly replicaSets: readonly ReplicaSet[];
  /** The members of its project, which include its autoscaler. */
  readonly members?: readonly KubeObject[];
}

/** The phases that a pod can have, the worst first. */
const PHASES: readonly Phase[] = ["failing", "starting", "waiting"];
const STARTING = { type: "Starting", message: "" } as const;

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
function degradedState(database: KubeObject, dependents: Dependents, role: Role): NamedState | undefined {
  const members = ownedBy(database, dependents.pods);
  const serving = members.filter(isPodReady);
  if (serving.length < 2 || !serving.some(isPrimary)) return undefined;
  const missing = members.filter(awaitsNode);
  const lacksNodes = missing.length > 0 && serving.length + missing.length === standbyCountOf(database) + 1;
  if (!lacksNodes && !role.mayLackStandby) return undefined;
  const node = missing.find(isOnLostNode)?.spec.nodeName;
  const current = currentPods(database, dependents);
  if (serving.every((pod) => current.includes(pod))) return { type: "LacksStandby", node };
  return { type: role.mayLackStandby || role.isReturn ? "UpdateDeferred" : "UpdateStalled", node };
}

/** Leaves out the members that lack a node, if enough others have one to accept commits. */
function decisivePods(workload: KubeObject, pods: readonly Pod[]): readonly Pod[] {
  const placed = pods.filter((pod) => !awaitsNode(pod));
  return standbyCountOf(workload) > 0 && placed.length >= 2 ? placed : pods;
}

/** Summarizes a Deployment, StatefulSet, DaemonSet or Job. */
export function serviceState(workload: KubeObject, dependents: Dependents, role: Role = {}): ServiceState {
  const pods = currentPods(workload, dependents);
  const crashes = crashesOf(pods.filter(hasDockerBackoff));
  const monitorSeconds = Number((workload as Deployment).spec.template?.metadata?.annotations?.[WARM_UP_SECONDS]);
  const failsFast = role.isServer === true && monitorSeconds <= OBSERVATION_SECONDS;
  const present = presentState(workload, pods, dependents, role);
  return inState({ ...present, crashes, failsFast }, present);
}

function crashesOf(pods: readonly Pod[]): Crashes {
  let exits = 0;
  let last: NamedState | undefined;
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

function presentState(
  workload: KubeObject,
  pods: readonly Pod[],
  dependents: Dependents,
  role: Role,
): NamedState & Traits {
  const { isServer, isAwaited = false } = role;
  const sets = currentSets(workload, dependents);
  const room = roomOf(workload, sets, pods, dependents.members ?? []);
  const [worst] = decisivePods(workload, pods)
    .flatMap((pod) => (room.excused.includes(pod) ? [] : (diagnose(pod, workload) ?? [])))
    .toSorted((a, b) => PHASES.indexOf(meaningOf(a).phase) - PHASES.indexOf(meaningOf(b).phase));
  if (workload.kind === "Job") return jobState(workload as Job, pods, worst, isAwaited);
  const { kind = "" } = workload;
  const { wanted, surplus, available = 0 } = countsOf(kind, workload);
  const counts = { ready: available, desired: wanted, ...traitsOf(workload) };
  const ended = isServer ? pods.find(hasEndedAtOnce) : undefined;
  if (ended !== undefined) {
    const container = { pod: ended.metadata.name, name: ended.status!.containerStatuses![0]!.name, hasLog: true };
    return { ...counts, type: "EndedAtOnce", container };
  }
  if (wanted > 0 && pods.length === wanted && pods.every(isPodCompleted))
    return { ...counts, type: "Completed", ready: wanted };
  const hasFailure = worst !== undefined && meaningOf(worst).failure !== undefined;
  // Otherwise each run of a worker would count as a start, and postpone the failure of the other services.
  if (wanted > 0 && pods.filter(worksInRuns).length === wanted && surplus <= 0 && !hasFailure)
    return { ...counts, type: "Running", ready: wanted };
  if ((workload as Deployment).spec.paused === true) return { ...counts, type: "Paused" };
  if (room.isComplete && worst === undefined) return { ...counts, type: "ShortOfRoom", count: room.excused.length };
  const isDone = rolloutState(kind, workload) === undefined && worst === undefined;
  if (standbyCountOf(workload) > 0 && wanted > 0) {
    const hasPrimary = pods.filter(isPodReady).some(isPrimary);
    if (isDone && !hasPrimary) return { ...counts, type: "ElectingPrimary" };
    const degraded = isDone ? undefined : degradedState(workload, dependents, role);
    if (degraded !== undefined) return { ...counts, ...degraded };
  }
  if (isDone) return { ...counts, type: wanted === 0 ? "Stopped" : "Running" };
  const rejected = findCondition((workload as Deployment).status, "ReplicaFailure", "True");
  // A quota may have room for only some of the new pods at a time.
  if (rejected !== undefined && !(isComposeService(workload) && areStarting(pods, sets)))
    return { ...counts, ...diagnoseRejection(workload, rejected.message ?? "") };
  const all = allPods(workload, dependents);
  const node = all.find((pod) => isOnLostNode(pod) && !isDisposable(pod))?.spec.nodeName;
  const lacksOnlyNode =
    pods.filter(isPodReady).length < wanted && pods.every((pod) => isPodReady(pod) || awaitsNode(pod));
  if (node !== undefined && lacksOnlyNode && !startsFirst(workload)) return { ...counts, type: "WaitingForNode", node };
  const stopMs = worst === undefined && pods.length < wanted ? gracePeriodOf(all) : 0;
  if (stopMs > 0) return { ...counts, type: "WaitingForOldPod", stopMs };
  if (worst !== undefined) return { ...counts, ...worst };
  if (pods.length === 0) return { ...counts, ...STARTING };
  if (counts.startMs !== undefined) return { ...counts, type: "Observed" };
  const replaces = ((workload as Deployment).status?.replicas ?? 0) > wanted;
  return { ...counts, type: replaces ? "Replacing" : "Started" };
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

function diagnoseRejection({ metadata }: KubeObject, message: string): NamedState {
  const cause = creationFailure(message);
  if (cause?.reason !== "QuotaExceeded") return { type: "Rejected", message };
  return { type: "QuotaExceeded", message, quota: cause.name, namespace: metadata.namespace };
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
    Date.parse(state?.terminated?.finishedAt ?? "") - Date.parse(state?.terminated?.startedAt ?? "") <
    GRACE.shortRun.ms;
  return isPodCompleted(pod) && pod.status!.containerStatuses!.every(isShort);
}

function traitsOf(workload: KubeObject): Pick<Traits, "startMs" | "writesAlone"> {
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
function jobState(
  job: Job,
  pods: readonly Pod[],
  worst: NamedState | undefined,
  isAwaited: boolean,
): NamedState & Traits {
  const counts = { ready: job.status?.succeeded ?? 0, desired: job.spec.completions ?? 1 };
  if (isConditionTrue(job.status, "Complete")) return { ...counts, type: "Completed" };
  if (job.spec.suspend === true) return { ...counts, type: "Suspended" };
  if (isConditionTrue(job.status, "Failed")) {
    const cause = worst === undefined ? jobFailure(job, pods) : meaningOf(worst).status;
    return { ...counts, type: "JobFailed", cause, container: worst?.container };
  }
  const running = pods.filter(isPodReady);
  const [pod] = running;
  if (pod !== undefined && isAwaited) {
    const container = { pod: pod.metadata.name, name: pod.spec.containers[0]?.name ?? "", hasLog: true };
    return { ...counts, type: "TaskRunning", job: job.metadata.name, namespace: job.metadata.namespace, container };
  }
  if (pod !== undefined) return { ...counts, type: "JobRunning", ready: running.length };
  if (worst !== undefined) return { ...counts, ...worst };
  return pods.length > 0 ? { ...counts, type: "Completing" } : { ...counts, ...STARTING };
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

/** Names the state of a pod. It passes no deadlines, since a release measures them on a monotonic clock. */
function diagnose(pod: Pod, workload: KubeObject): NamedState | undefined {
  const { reason, container } = classifyPod(pod);
  if (reason === undefined) return undefined;
  const { message } = findCondition(pod.status, "PodScheduled") ?? {};
  if (reason === "Gated") return { type: "Gated", message: message ?? "Waiting" };
  if (reason === "Unschedulable") {
    if (isNominated(pod)) return { type: "Preempting" };
    const keepsOnlyPod = mentionsFullNode(message) && hasOnlyOldPod(workload);
    return { type: schedulingFailure(message) ?? "NoRoom", message: schedulingCause(message ?? ""), keepsOnlyPod };
  }
  if (container === undefined) return STARTING;
  const { name, state, lastState } = container;
  const hasLog = state?.waiting === undefined || lastState?.terminated !== undefined;
  return { ...diagnoseContainer(pod, container, reason), container: { pod: pod.metadata.name, name, hasLog } };
}

function diagnoseContainer(pod: Pod, { name, state, lastState }: ContainerStatus, reason: PodReason): NamedState {
  const { reason: waiting = "", message = "" } = state?.waiting ?? {};
  const unstarted = { reason: waiting, message: withoutRuntimePrefix(message) };
  const ofRuntime = runtimeFailure(message);
  if (ofRuntime === "UnknownUser") return { type: ofRuntime };
  if (ofRuntime === "WrongArchitecture") return { type: ofRuntime, ...unstarted };
  if (reason === "NoImage" || reason === "CannotStart") return { type: reason, ...unstarted };
  if (reason === "Initializing") return { type: reason };
  if (reason === "Creating") return { type: "Starting", message };
  if (reason === "Probing" || reason === "Unhealthy") {
    // Patroni exits if a copy fails.
    if (isCopying(pod) && lastState?.terminated === undefined)
      return { type: "CopyingPrimary", pod: pod.metadata.name };
    const port = pod.spec.containers?.find((one) => one.name === name)?.startupProbe?.tcpSocket?.port;
    return { type: "Probing", port };
  }
  const exit = (state?.terminated ?? lastState?.terminated)!;
  const { exitCode } = exit;
  const isOutOfMemory = exit.reason === "OOMKilled" && exitCode !== 0;
  const cause = isOutOfMemory ? outOfMemory(exit.message) : withoutRuntimePrefix(exit.message ?? "");
  if (reason === "Exited")
    return exitCode === 0 ? { type: "Ended" } : { type: "Exited", exitCode, cause: isOutOfMemory ? cause : "" };
  if (reason !== "CrashLoop") return { type: "Restarting", exitCode, cause };
  if (!hasDockerBackoff(pod)) return { type: "BackingOff", exitCode, cause };
  // The times have whole seconds.
  const ranMs = Math.max(0, Date.parse(exit.finishedAt ?? "") - Date.parse(exit.startedAt ?? "") - 1000 || 0);
  return { type: "CrashLoop", exitCode, cause, ranMs };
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
