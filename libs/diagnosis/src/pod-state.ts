/** The one classification of a pod. Releases, health, `tri why` and the web interface use it. */
import { type ContainerStatus, type Pod, findCondition, isPodReady } from "@trireme/api";
import { START_SECONDS, isComposeService, isPodCompleted, stopsAfter } from "@trireme/contracts";
import { isPullFailure } from "./foreign-text.ts";

/** An `unstable` pod serves, but has crashed repeatedly. An `ended` pod has failed for good, or is being deleted. */
export type PodState = "serving" | "unstable" | "completed" | "starting" | "failing" | "ended";

/** The reasons of a pod that is failing, however long it has waited. */
const FAILURES = ["NoImage", "CannotStart", "Exited", "CrashLoop", "Unhealthy"] as const;

/**
 * After `Exited`, a container is not restarted. `Restarting` is its first exit, and `CrashLoop` any later one. A
 * `Probing` container has not been ready since its start, and an `Unhealthy` one has.
 */
export type PodReason =
  | (typeof FAILURES)[number]
  | ("Gated" | "Unschedulable" | "Creating" | "Initializing" | "Probing" | "Restarting");

export interface PodClass {
  readonly state: PodState;
  /** Absent if the pod is serving or has completed. */
  readonly reason?: PodReason;
  /** The container that the reason describes, if any. */
  readonly container?: ContainerStatus | undefined;
}

export interface Deadlines {
  /** Whether `ms` milliseconds have passed since a time in the pod's status. */
  readonly hasPassed: (since: string | undefined, ms: number) => boolean;
  /** Returns how long the pod may stay unready, in milliseconds, if that differs from the usual time. */
  readonly patienceMs?: (reason: PodReason) => number | undefined;
}

/** Returns the usual deadlines. `now` is in milliseconds since the epoch. */
export const deadlinesAt = (now: number): Deadlines => ({
  hasPassed: (since = "", ms) => Date.parse(since) + ms <= now,
});

/** How long a pod may take to become ready, besides the time that its health checks allow. */
const START_MS = 180_000;
/** In a rollout, a pod may wait for the resources or the volume of its predecessor. */
const SCHEDULING_MS = 30_000;
/** A container that crashes after a shorter run than this makes its pod `failing` or `unstable`. */
const RUN_MS = { failing: 60_000, unstable: 600_000 };
const RECOVERY_MS = 10_000;
/** After a run of this length, a compose service restarts without a delay. */
const FULL_RUN_MS = 10_000;

/** Classifies a pod by its own status. Without `deadlines`, no start is late and a running container has recovered. */
export function classifyPod(pod: Pod, deadlines?: Deadlines): PodClass {
  const { metadata, status } = pod;
  if (status?.phase === "Succeeded" || isPodCompleted(pod)) return { state: "completed" };
  if (status?.phase === "Failed" || metadata.deletionTimestamp !== undefined)
    return { state: "ended", ...causeOf(pod) };
  const crashed = (state: PodState): PodClass | undefined => {
    const container =
      deadlines && statusesOf(pod).find((one) => recentCrash(one, deadlines) === state && !exitsOnPurpose(pod, one));
    return container && { state, reason: "CrashLoop", container };
  };
  if (isPodReady(pod)) return crashed("failing") ?? crashed("unstable") ?? { state: "serving" };
  const cause = causeOf(pod);
  if (isFailure(cause.reason)) return { state: "failing", ...cause };
  const isLate = deadlines?.hasPassed(
    unreadySince(pod),
    deadlines.patienceMs?.(cause.reason) ?? patienceMs(pod, cause.reason),
  );
  return crashed("failing") ?? { state: isLate ? "failing" : "starting", ...cause };
}

const isFailure = (reason: PodReason): boolean => FAILURES.some((one) => one === reason);

const statusesOf = ({ status }: Pod): ContainerStatus[] => [
  ...(status?.initContainerStatuses ?? []),
  ...(status?.containerStatuses ?? []),
];

const unreadySince = ({ metadata, status }: Pod): string | undefined =>
  findCondition(status, "Ready")?.lastTransitionTime ?? metadata.creationTimestamp ?? undefined;

/** Returns why a pod is not ready: the first container that fails, or else the first that has yet to start. */
function causeOf(pod: Pod): { reason: PodReason; container?: ContainerStatus } {
  const { spec, status } = pod;
  if (spec.schedulingGates?.length) return { reason: "Gated" };
  if (findCondition(status, "PodScheduled")?.reason === "Unschedulable") return { reason: "Unschedulable" };
  const isInit = (one: ContainerStatus): boolean => status?.initContainerStatuses?.includes(one) ?? false;
  const isDone = (one: ContainerStatus): boolean =>
    one.state?.terminated?.exitCode === 0 && (isInit(one) || (spec.restartPolicy ?? "Always") !== "Always");
  const found = statusesOf(pod)
    .filter((one) => !one.ready && !isDone(one))
    .map((container) => ({ container, reason: reasonOf(pod, container) }));
  const failing = found.find(({ reason }) => isFailure(reason)) ?? found.find(({ reason }) => reason === "Restarting");
  const [first] = found;
  if (failing !== undefined || first === undefined) return failing ?? { reason: "Creating" };
  return isInit(first.container) ? { ...first, reason: "Initializing" } : first;
}

function reasonOf(pod: Pod, container: ContainerStatus): PodReason {
  const { name, state, lastState, restartCount } = container;
  if (state?.running !== undefined) return wasReady(pod) ? "Unhealthy" : "Probing";
  if (stopsAfter(pod, name, state?.terminated?.exitCode, restartCount)) return "Exited";
  const { reason = "" } = state?.waiting ?? {};
  if (isPullFailure(reason)) return "NoImage";
  if (reason.endsWith("Error")) return "CannotStart";
  const exit = state?.terminated ?? (reason === "CrashLoopBackOff" ? lastState?.terminated : undefined);
  if (exit === undefined) return "Creating";
  return restartCount > 0 && !isLostWithNode(exit) && !exitsOnPurpose(pod, container) ? "CrashLoop" : "Restarting";
}

const isLostWithNode = ({ reason = "" }: { readonly reason?: string }): boolean => reason.endsWith("Unknown");

/** Whether the latest exit is that of a compose project's worker that ends regularly with 0, as after a time limit. */
export function exitsOnPurpose(pod: Pod, { lastState, name, state }: ContainerStatus): boolean {
  const exit = state?.terminated ?? lastState?.terminated;
  if (exit?.exitCode !== 0 || !isComposeService(pod)) return false;
  // Many programs also exit with 0 when a failed probe stops them, and so does a supervisor whose server has failed.
  if (pod.spec.containers.some((one) => one.name === name && (one.livenessProbe ?? one.ports?.length))) return false;
  return Date.parse(exit.finishedAt ?? "") - Date.parse(exit.startedAt ?? "") >= FULL_RUN_MS;
}

function wasReady(pod: Pod): boolean {
  // Times have whole seconds, and a status is written shortly after a start.
  const precedes = ({ state }: ContainerStatus): boolean =>
    Date.parse(state?.running?.startedAt ?? "") + 2_000 < Date.parse(unreadySince(pod) ?? "");
  return pod.status?.phase === "Running" && (pod.status.containerStatuses ?? []).every(precedes);
}

/** A container is ready for a moment between two crashes. It has recovered once it has run twice as long as before. */
function recentCrash({ lastState, restartCount, state }: ContainerStatus, deadlines: Deadlines): PodState | undefined {
  const last = lastState?.terminated;
  if (last === undefined || restartCount < 2 || isLostWithNode(last) || !state?.running) return undefined;
  const ranMs = Date.parse(last.finishedAt ?? "") - Date.parse(last.startedAt ?? "") || 0;
  if (ranMs > RUN_MS.unstable || (ranMs > RUN_MS.failing && restartCount < 3)) return undefined;
  if (deadlines.hasPassed(state.running.startedAt ?? undefined, 2 * ranMs + RECOVERY_MS)) return undefined;
  return ranMs > RUN_MS.failing ? "unstable" : "failing";
}

function patienceMs({ metadata, spec }: Pod, reason: PodReason): number {
  if (reason === "Unschedulable") return SCHEDULING_MS;
  const probes = spec.containers.map(
    ({ startupProbe: probe }) => (probe?.failureThreshold ?? 0) * (probe?.periodSeconds ?? 0),
  );
  return START_MS + 1000 * Math.max(Number(metadata.annotations?.[START_SECONDS]) || 0, ...probes);
}
