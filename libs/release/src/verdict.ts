/** Decides when the wait for a release has failed. Pure; times are monotonic milliseconds. */
import { type KubeObject, podTemplateOf } from "@trireme/api";
import { DEPENDS_ON, parseDependencies } from "@trireme/extensions";
import type { ServiceState } from "./service-state.ts";

export const DEFAULT_TIMEOUT_MS = 300_000;
/** How long a running container may stay unready, unless its health checks allow more. */
const UPDATE_START_MS = 60_000;
/** A first start may include the initialization of a database. */
const FIRST_START_MS = 120_000;
/** A service with a volume counts as busy for this long after its last new log line. */
const BUSY_MS = 15_000;
/** How long the pod of a Job must stay ready. Jobs lack `minReadySeconds`; this is its default for services. */
const JOB_SETTLE_MS = 6_000;

export interface Watched {
  readonly workload: KubeObject;
  readonly state: ServiceState;
  /** Whether the workload ran another version before. */
  readonly isUpdate: boolean;
  /** Whether it was not ready before the release, which does not change it. */
  readonly wasBroken?: boolean;
  /** When the service was last seen unready. */
  unreadyAt?: number;
  failingSince?: number;
  probingSince?: number | undefined;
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
  const services = observed.map((one) => ({
    ...one,
    state: waitsForDatabase(one, observed) ? { ...one.state, ...WAITING } : one.state,
  }));
  const failing = failedServices(services, now);
  const unready = services.filter(({ state }) => state.phase !== "ready");
  if (unready.length === 0 && services.every((one) => isSettled(one, now, settleMs)))
    return { services, verdict: { type: "ready" } };
  const isLate = elapsedMs > timeoutOf(services, timeoutMs);
  const busy = services.find((one) => isBusy(one, now)) ?? unfinishedTask(services);
  const failed = isLate ? unready : busy === undefined ? failing : [];
  if (failed.length === 0) return { services, verdict: { type: "wait" } };
  const names = failed.map(({ workload }) => workload.metadata.name).join(", ");
  const unrelated = failed.every(({ wasBroken }) => wasBroken)
    ? `${names} did not work before this release either`
    : undefined;
  const objection = busy ? `${busy.workload.metadata.name} may still be migrating its data` : unrelated;
  return { services, verdict: { type: "failed", failed, isLate, objection } };
}

const WAITING = { phase: "waiting", isProbing: false } as const;

/** Whether a starting service depends on a failing service with a volume. Its log lines are then no progress. */
function waitsForDatabase({ state, workload }: Watched, all: readonly Watched[]): boolean {
  if (state.phase !== "starting") return false;
  const dependencies = parseDependencies(podTemplateOf(workload)?.metadata?.annotations?.[DEPENDS_ON] ?? "") ?? [];
  const failing = all.filter((one) => one.state.writesAlone && one.state.failure !== undefined);
  return failing.some((one) => dependencies.some(({ service }) => service === one.workload.metadata.name));
}

/** Updates the times of the services from their states, and returns those that have failed. */
export function failedServices<T extends Watched>(services: readonly T[], now: number): T[] {
  for (const service of services) {
    if (service.state.phase !== "ready") service.unreadyAt = now;
    service.probingSince = service.state.isProbing ? (service.probingSince ?? now) : undefined;
  }
  // A service may be unready or crash only because another is not up yet, so its time counts from then.
  const lastReadyAt = Math.max(...services.map(({ state, unreadyAt }) => (state.phase === "ready" && unreadyAt) || 0));
  const overdue = services.filter((service) => now >= startDeadline(service, lastReadyAt));
  const othersAreStarting = services.some(
    (one) => one.state.phase === "starting" && one.failingSince === undefined && !overdue.includes(one),
  );
  const failed = services.filter((service) => {
    const { failure } = service.state;
    if (failure === undefined) return overdue.includes(service) && !othersAreStarting;
    if (service.failingSince === undefined || (othersAreStarting && failure.id === "not-ready"))
      service.failingSince = now;
    const isAlone = services.every((other) => other === service || other.unreadyAt === undefined);
    return (failure.isCrash && service.isUpdate && isAlone) || now - service.failingSince >= failure.graceMs;
  });
  // A service that was broken before does not end the wait while others can still start or fail.
  const isDecided = services.every(({ state, wasBroken }) => wasBroken || ["ready", "waiting"].includes(state.phase));
  return failed.filter(({ wasBroken }) => !wasBroken || isDecided);
}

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

/** Returns the task that a rollback would interrupt, if the release waits only for it and for its dependents. */
export function unfinishedTask<T extends Watched>(services: readonly T[]): T | undefined {
  const unready = services.filter(({ state }) => state.phase !== "ready");
  if (unready.some(({ state, failingSince }) => state.phase !== "waiting" || failingSince !== undefined))
    return undefined;
  return unready.find(({ state }) => state.isRunningJob);
}

/** Whether a rollback might interrupt the initialization or the migration of a volume. */
export function isBusy({ state, failingSince, loggedAt = -Infinity }: Watched, now: number): boolean {
  return Boolean(state.isProbing && state.writesAlone) && failingSince === undefined && now - loggedAt < BUSY_MS;
}

/** Extends a timeout of at least the default to the longest start that the health checks allow. */
export function timeoutOf(services: readonly Watched[], timeoutMs: number): number {
  if (timeoutMs < DEFAULT_TIMEOUT_MS) return timeoutMs;
  return Math.max(timeoutMs, ...services.map(({ state }) => (state.startMs ?? 0) + UPDATE_START_MS));
}
