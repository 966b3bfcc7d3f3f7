/** Decides when the wait for a release has failed. Pure; times are monotonic milliseconds. */
import type { KubeObject } from "@trireme/api";
import type { ServiceState } from "./service-state.ts";
import { dependentsOf } from "./tasks.ts";

export const DEFAULT_TIMEOUT_MS = 300_000;
/** How long a running container may stay unready, unless its health checks allow more. */
const UPDATE_START_MS = 60_000;
/** A first start may include the initialization of a database. */
const FIRST_START_MS = 120_000;
/** How long a release waits for the first copies of standbys. */
const MAX_COPY_MS = 6 * 3_600_000;
/** A service with a volume counts as busy for this long after its last new log line. */
const BUSY_MS = 15_000;
/** How long the pod of a Job must stay ready. Jobs lack `minReadySeconds`; this is its default for services. */
const JOB_SETTLE_MS = 6_000;
/** How long a service that was running may crash if no other service can be the cause: about five starts. */
const FAST_FAILURE_MS = 3_000;

export interface Watched {
  readonly workload: KubeObject;
  readonly state: ServiceState;
  /** Whether the workload ran another version before. */
  readonly isUpdate: boolean;
  /** Whether it was not ready before the release, which does not change it. */
  readonly wasBroken?: boolean;
  /** Whether it is a task that the release has started, and that may have changed data. */
  readonly hasRun?: boolean;
  /** When the service was last seen unready. */
  unreadyAt?: number;
  failingSince?: number | undefined;
  /** The exits of its containers at the previous observation. */
  exits?: number | undefined;
  /** The exits of its containers until the end of the grace period. */
  exitsInGrace?: number | undefined;
  probingSince?: number | undefined;
  /** The most replicas that were ready at once. */
  mostReady?: number;
  /** Whether a pod had no room at the previous observation. */
  lackedRoom?: boolean;
  /** When a standby was last seen to copy its primary. */
  copyingAt?: number;
  /** The longest grace period for which it has waited. */
  stopMs?: number;
  /** When new lines last appeared in the log. */
  loggedAt?: number;
  /** The last lines of the log. */
  log?: readonly string[];
  logDueAt?: number | undefined;
}

export type Verdict<T> =
  | { readonly type: "wait" | "ready" }
  | {
      readonly type: "failed";
      readonly failed: readonly T[];
      readonly isLate: boolean;
      /** Why a rollback would not repair the failure, or might make it worse. */
      readonly objection: string | undefined;
    };

export interface Wait {
  readonly elapsedMs: number;
  readonly timeoutMs: number;
  /** How long all services must stay ready. A container without a probe is ready until it crashes. */
  readonly settleMs: number;
}

/** Evaluates the present states of services. Also returns the services with their new times, for the next call. */
export function evaluate<T extends Watched>(
  observed: readonly T[],
  now: number,
  { elapsedMs, timeoutMs, settleMs }: Wait,
): { services: T[]; verdict: Verdict<T> } {
  // The log lines of a service are no progress while its database fails.
  const databases = observed.filter(({ state }) => state.writesAlone && state.failure !== undefined);
  const blocked = dependentsAmong(observed, databases);
  const stateOf = (one: T): ServiceState => {
    const { isCopying, phase, status, stopMs } = one.state;
    // A client takes a status that stays the same for a stalled controller.
    if (isCopying || (stopMs && elapsedMs >= 60_000))
      return { ...one.state, status: `${status} (${Math.floor(elapsedMs / 60_000)} min)` };
    return phase === "starting" && blocked.includes(one) ? { ...one.state, ...WAITING } : one.state;
  };
  const services = observed.map((one) => ({
    ...one,
    state: missedCrash(one) ?? stateOf(one),
    exits: one.state.crashes?.exits,
  }));
  const failing = failedServices(services, now);
  const unready = services.filter(({ state }) => state.phase !== "ready");
  if (unready.length === 0 && services.every((one) => isSettled(one, now, settleMs)))
    return { services, verdict: { type: "ready" } };
  // The timeout starts again when a copy ends.
  const sinceCopyMs = Math.min(...services.map(({ copyingAt = -Infinity }) => now - copyingAt));
  const isLate = Math.min(elapsedMs, elapsedMs > MAX_COPY_MS ? Infinity : sinceCopyMs) > timeoutOf(services, timeoutMs);
  const busy = services.find((one) => isBusy(one, now) || (isLate && isRunningTask(one)));
  const failed = isLate ? unready : busy === undefined && !awaitsOthers(services, failing) ? failing : [];
  if (failed.length === 0) return { services, verdict: { type: "wait" } };
  const names = failed.map(({ workload }) => workload.metadata.name).join(", ");
  const unrelated = failed.every(({ wasBroken }) => wasBroken)
    ? `${names} did not work before this release either`
    : undefined;
  const objection = busy ? `${busy.workload.metadata.name} may still be migrating its data` : unrelated;
  // The likely cause comes first: a service that depends on no other failed one, and has an error of its own.
  const effects = dependentsAmong(services, failed);
  const rank = (one: (typeof failed)[number]): number => 2 * Number(effects.includes(one)) + Number(!one.state.failure);
  return {
    services,
    verdict: { type: "failed", failed: failed.toSorted((a, b) => rank(a) - rank(b)), isLate, objection },
  };
}

/** Returns the state after a repeated exit since the previous observation, if the container has already restarted. */
export function missedCrash({ state, exits = Infinity }: Watched): ServiceState | undefined {
  const { crashes, failure, phase } = state;
  if (crashes?.last === undefined || crashes.exits <= exits || phase === "ready" || failure) return undefined;
  return { ...state, ...crashes.last, isProbing: false };
}

const WAITING = { phase: "waiting", isProbing: false } as const;

function dependentsAmong<T extends Watched>(all: readonly T[], some: readonly T[]): T[] {
  const names = dependentsOf(
    some.map(({ workload }) => workload.metadata.name),
    all.map(({ workload }) => workload),
  );
  return all.filter(({ workload }) => names.includes(workload.metadata.name));
}

const isRunningTask = ({ state, failingSince }: Watched): boolean =>
  state.phase === "waiting" && state.isRunningJob === true && failingSince === undefined;

/**
 * Whether a failure waits until each other service is ready, has failed, or depends on a failed service. Once a task
 * has started, only the new version may work. A service that was broken before says nothing about the release.
 */
function awaitsOthers(services: readonly Watched[], failed: readonly Watched[]): boolean {
  if (!services.some((one) => one.hasRun || isRunningTask(one)) && failed.some(({ wasBroken }) => !wasBroken))
    return false;
  const decided = [...failed, ...dependentsAmong(services, failed)];
  return services.some((one) => one.state.phase !== "ready" && !decided.includes(one));
}

/** Updates the times of the services from their states, and returns those that have failed. */
export function failedServices<T extends Watched>(services: readonly T[], now: number): T[] {
  for (const service of services) {
    if (service.state.phase !== "ready") service.unreadyAt = now;
    if (service.state.isCopying) service.copyingAt = now;
    if (service.state.stopMs) service.stopMs = Math.max(service.stopMs ?? 0, service.state.stopMs);
    const lacksRoom = service.state.failure?.lacksRoom === true;
    if (service.lackedRoom && !lacksRoom) service.failingSince = undefined;
    service.lackedRoom = lacksRoom;
    // While an autoscaler adds replicas, there is always one that starts.
    if (service.state.ready > (service.mostReady ?? Infinity)) service.probingSince = undefined;
    service.mostReady = Math.max(service.mostReady ?? 0, service.state.ready);
    service.probingSince = service.state.isProbing ? (service.probingSince ?? now) : undefined;
  }
  // A service may be unready or crash only because another is not up yet, so its time counts from then.
  const lastReadyAt = Math.max(...services.map(({ state, unreadyAt }) => (state.phase === "ready" && unreadyAt) || 0));
  const overdue = services.filter((service) => now >= startDeadline(service, lastReadyAt));
  const othersAreStarting = services.some(
    (one) => isStarting(one.state) && one.failingSince === undefined && !overdue.includes(one),
  );
  const haveOthersStarted = services.some(
    ({ state, unreadyAt }) => unreadyAt !== undefined && (state.phase === "ready" || state.phase === "starting"),
  );
  return services.filter((service) => {
    const { crashes, failsFast, failure } = service.state;
    if (failure === undefined) return overdue.includes(service) && !othersAreStarting;
    if (service.failingSince === undefined || (othersAreStarting && failure.id === "not-ready"))
      service.failingSince = now;
    const failingMs = now - service.failingSince;
    if (!failure.isCrashLoop || service.wasBroken) return failingMs >= failure.graceMs;
    if (failsFast && !haveOthersStarted) return failingMs + (failure.ranMs ?? 0) >= FAST_FAILURE_MS;
    // Its database may have come up during the backoff, so only a further exit proves the failure.
    if (failingMs < failure.graceMs) service.exitsInGrace = crashes?.exits;
    return (crashes?.exits ?? 0) > (service.exitsInGrace ?? 0);
  });
}

/** A worker may finish its job for many minutes, which must not delay the failure of another service. */
const isStarting = ({ phase, stopMs = 0 }: ServiceState): boolean => phase === "starting" && stopMs <= UPDATE_START_MS;

/** Returns when a start times out. New log lines extend a first start, and the start of a volume's only writer. */
function startDeadline({ state, isUpdate, probingSince, loggedAt = 0 }: Watched, lastReadyAt: number): number {
  if (probingSince === undefined || state.startMs === undefined) return Infinity;
  const since = Math.max(probingSince, lastReadyAt);
  const timeoutMs = isUpdate ? UPDATE_START_MS : FIRST_START_MS;
  const progressAt = state.writesAlone || !isUpdate ? Math.max(since, loggedAt) : since;
  return Math.max(since + state.startMs, progressAt + timeoutMs);
}

/** Whether a ready service has stayed so for long enough. A `settleMs` of 0 waits for none. */
export function isSettled({ state, unreadyAt = -Infinity }: Watched, now: number, settleMs: number): boolean {
  // The controller has already watched the pods of a compose service for its `minReadySeconds`.
  if (state.startMs !== undefined || settleMs === 0) return true;
  return now - unreadyAt >= (state.isRunningJob ? JOB_SETTLE_MS : settleMs);
}

/** Whether a rollback might interrupt the initialization or the migration of a volume. */
export function isBusy({ state, failingSince, loggedAt = -Infinity }: Watched, now: number): boolean {
  return Boolean(state.isProbing && state.writesAlone) && failingSince === undefined && now - loggedAt < BUSY_MS;
}

/** Extends a timeout of at least the default to the longest stop and start that the services allow. */
export function timeoutOf(services: readonly Watched[], timeoutMs: number): number {
  if (timeoutMs < DEFAULT_TIMEOUT_MS) return timeoutMs;
  const stopMs = Math.max(0, ...services.map((one) => one.stopMs ?? 0));
  return stopMs + Math.max(timeoutMs, ...services.map(({ state }) => (state.startMs ?? 0) + UPDATE_START_MS));
}
