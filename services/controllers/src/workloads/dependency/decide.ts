import {
  type Deployment,
  type Job,
  type KubeObject,
  type Pod,
  type Project,
  type StatefulSet,
  findCondition,
  isConditionTrue,
} from "@trireme/api";
import {
  DEPENDS_ON,
  type Dependency,
  NAME_LABEL,
  isMember,
  isPrimary,
  parseDependencies,
  standbyCountOf,
} from "@trireme/contracts";
import { type ClaimNodes, hasEnded, isReturn, releaseIn, unavailableWorkloads } from "@trireme/release";
import { isReady } from "../../shared/ownership.ts";

/** The objects in the namespace of a gated pod. */
export interface DependencyState extends ClaimNodes {
  readonly pods: readonly Pod[];
  readonly jobs: readonly Job[];
  readonly workloads: readonly (Deployment | StatefulSet)[];
  /** The services that the current release leaves out, as with `up --no-deps`. */
  readonly skipped?: readonly string[] | undefined;
  /** The tasks that have completed in the current revision. They may have no workload. */
  readonly completed?: readonly string[] | undefined;
  /** The tasks of a release that is under way. */
  readonly tasks?: readonly string[] | undefined;
  /** The workloads that the last release changes. */
  readonly changed?: readonly string[] | undefined;
  /** Whether a rollback is under way. */
  readonly isReturning?: boolean;
}

export function releaseStateOf(project: Project): Omit<DependencyState, "jobs" | "pods" | "workloads"> {
  const { dueTasks = [], revisions = [], services = [] } = project.status ?? {};
  const everCompleted = revisions.flatMap((one) => one.completedTasks ?? []);
  const jobs = services.flatMap(({ kind, name }) => (kind === "Job" ? name : []));
  const isFinished = isConditionTrue(project.status, "Finished");
  const release = releaseIn(project);
  // If a release has failed before its apply, the pods are those of an earlier revision.
  const isUnapplied = project.status?.phase === "Failed" && release?.stamps === undefined;
  return {
    skipped: project.spec?.skipServices,
    completed: isUnapplied ? everCompleted : revisions.at(-1)?.completedTasks,
    tasks: isFinished ? [] : [...everCompleted, ...dueTasks, ...jobs],
    changed: release?.changed,
    isReturning: !isFinished && release !== undefined && isReturn(release),
  };
}

export type GateDecision =
  | { readonly type: "release" }
  | { readonly type: "wait"; readonly message: string; readonly recheckMs?: number };

export function isGated({ metadata, spec }: Pod): boolean {
  return (
    metadata.deletionTimestamp === undefined && (spec.schedulingGates ?? []).some(({ name }) => name === DEPENDS_ON)
  );
}

/** How long a stopped service holds a new pod, in case the command that has created the pod starts it too. */
const STOPPED_GRACE_MS = 10_000;

/** Decides whether a gated pod may be scheduled. `now` is in milliseconds since the epoch. */
export function decideGate(pod: Pod, state: DependencyState, now = 0): GateDecision {
  const dependencies = parseDependencies(pod.metadata.annotations?.[DEPENDS_ON] ?? "");
  if (dependencies === undefined) return { type: "wait", message: `Annotation ${DEPENDS_ON} is malformed` };
  // A task sets up the new version of a service, and must not reach an old pod.
  const isTask = state.tasks?.includes(pod.metadata.labels?.[NAME_LABEL] ?? "");
  const unmet = dependencies.filter(
    (one) => !isMet(one, state, isReplacement(pod, state)) || (isTask && isUpdating(one, state, now)),
  );
  if (unmet.length === 0) return { type: "release" };
  const list = unmet.map(({ service, condition }) => `${service} (${condition})`);
  const message = `Waiting for ${list.join(", ")}`;
  // As in compose, a service restarts without a dependency that is down for good. A rollback waits for no node either.
  const lost = state.isReturning ? unavailableWorkloads({ ...state, members: state.workloads }) : undefined;
  if (!unmet.every(({ service }) => lost?.has(service) || isDown(service, pod, state)))
    return { type: "wait", message, ...(isTask && { recheckMs: 1000 }) };
  const recheckMs = Date.parse(pod.metadata.creationTimestamp ?? "") + STOPPED_GRACE_MS - now;
  return recheckMs > 0 ? { type: "wait", message, recheckMs } : { type: "release" };
}

/** Pods that were created within this time may belong to one command, whose failed dependency must hold the others. */
const SAME_COMMAND_MS = 5_000;

/** Whether a service has no replicas, is not going to be deployed, or had ended before `pod` was created. */
function isDown(service: string, pod: Pod, { jobs, pods, skipped, workloads }: DependencyState): boolean {
  const belongs = ({ metadata }: KubeObject): boolean => metadata.labels?.[NAME_LABEL] === service;
  const msBefore = (time?: string | null): number =>
    Date.parse(pod.metadata.creationTimestamp ?? "") - Date.parse(time ?? "");
  const hadEnded = (one: Pod): boolean =>
    hasEnded(one) &&
    msBefore(one.metadata.creationTimestamp) >= SAME_COMMAND_MS &&
    msBefore(one.status?.containerStatuses?.[0]?.state?.terminated?.finishedAt) >= 0;
  if (![...jobs, ...pods, ...workloads].some(belongs)) return skipped?.includes(service) === true;
  const own = pods.filter(belongs);
  return workloads.some((one) => belongs(one) && one.spec.replicas === 0) || (own.length > 0 && own.every(hadEnded));
}

/** Whether a dependency is met. One replica is enough, so that a degraded service does not block its clients' pods. */
function isMet({ service, condition }: Dependency, state: DependencyState, replaces: boolean): boolean {
  const belongs = ({ metadata }: KubeObject): boolean =>
    metadata.labels?.[NAME_LABEL] === service && metadata.deletionTimestamp === undefined;
  const jobs = state.jobs.filter(belongs);
  if (jobs.length > 0 && jobs.every(isComplete)) return true;
  if (jobs.length === 0 && state.completed?.includes(service)) return true;
  // If the Job was cleaned up after its run, admit replacement pods, so that its dependents can recover.
  if (condition === "completed" && jobs.length === 0) return replaces;
  // A database with standbys serves during its update, which waits for as long as it lacks a member.
  const mayStop = state.workloads.filter((one) => belongs(one) && standbyCountOf(one) === 0);
  if (condition === "completed" || mayStop.some(isAboutToRestart)) return false;
  const serving = state.pods.filter((pod) => belongs(pod) && (!isMember(pod) || isPrimary(pod)));
  return serving.some(condition === "healthy" ? isReady : hasStarted);
}

/** A new pod that meets the condition, and is still not ready after this time, may need the task for that. */
const CHECK_MS = 4000;

/** Whether a service still has old pods, and its update makes progress. */
function isUpdating({ condition, service }: Dependency, state: DependencyState, now: number): boolean {
  const { changed, pods, workloads } = state;
  const belongs = ({ metadata }: KubeObject): boolean => metadata.labels?.[NAME_LABEL] === service;
  const metAt = ({ status }: Pod) =>
    condition === "healthy"
      ? findCondition(status, "ContainersReady", "True")?.lastTransitionTime
      : status?.containerStatuses?.[0]?.state?.running?.startedAt;
  const failsCheck = (pod: Pod): boolean => !isReady(pod) && now - Date.parse(metAt(pod) ?? "") > CHECK_MS;
  const workload = workloads.find(belongs);
  if (workload !== undefined && standbyCountOf(workload) > 0) {
    // A rollback may have left the update of a database for the return of a node.
    if (changed?.includes(service) === false) return false;
    if (isAboutToRestart(workload)) return true;
  }
  const { status } = workload ?? {};
  return (status?.replicas ?? 0) > (status?.updatedReplicas ?? 0) && !pods.filter(belongs).some(failsCheck);
}

/** Time within which a new StatefulSet creates its first pods. Its status does not show whether it was ever ready. */
const FIRST_START_MS = 60_000;

/** Whether the pod's workload has finished rolling out its current template. */
function isReplacement(pod: Pod, { workloads }: DependencyState): boolean {
  const service = pod.metadata.labels?.[NAME_LABEL];
  const own = workloads.find(({ metadata }) => service !== undefined && metadata.labels?.[NAME_LABEL] === service);
  if (own?.status === undefined || own.status.observedGeneration !== own.metadata.generation) return false;
  const { status, metadata } = own;
  if (!("updateRevision" in status))
    return status.conditions?.some(({ reason }) => reason === "NewReplicaSetAvailable") === true;
  const ageMs = Date.parse(pod.metadata.creationTimestamp ?? "") - Date.parse(metadata.creationTimestamp ?? "");
  return status.currentRevision === status.updateRevision && ageMs > FIRST_START_MS;
}

function isComplete({ status }: Job): boolean {
  return isConditionTrue(status, "Complete");
}

function hasStarted({ status }: Pod): boolean {
  return status?.phase === "Running" || status?.phase === "Succeeded";
}

/** Whether an update has not created its first pod yet. Until then, any ready pod may be about to be stopped. */
function isAboutToRestart({ metadata, spec, status }: Deployment | StatefulSet): boolean {
  if ((status?.observedGeneration ?? 0) < (metadata.generation ?? 0)) return true;
  const strategy = "updateStrategy" in spec ? spec.updateStrategy : undefined;
  const isManual = strategy?.type === "OnDelete" || (strategy?.rollingUpdate?.partition ?? 0) > 0;
  const isPaused = "paused" in spec && spec.paused === true;
  return !isManual && !isPaused && (status?.updatedReplicas ?? 0) === 0;
}
