/** Decides when the wait for a release has failed. Pure; times are monotonic milliseconds. */
import type { KubeObject } from "@trireme/api";
import { assert } from "@trireme/base";
import { GRACE } from "./states/grace-periods.ts";
import { type ServiceMemory, remember } from "./states/memory.ts";
import { type ServiceState, inState, isProbing, stopMsOf, uncovered } from "./states/table.ts";
import { dependentsOf } from "./tasks.ts";

const MINUTE_MS = 60_000;

export interface Watched {
  readonly workload: KubeObject;
  readonly state: ServiceState;
  /** Whether the workload ran another version before. */
  readonly isUpdate: boolean;
  /** Whether it was not ready before the release, which does not change it. */
  readonly wasBroken?: boolean;
  /** Whether it is a task that the release has started, and that may have changed data. */
  readonly hasRun?: boolean;
  /** The last lines of the log. */
  readonly log?: readonly string[];
  /** From the result of the previous {@link evaluate}. */
  readonly memory?: ServiceMemory;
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

/** Evaluates the present states of services. Also returns the services with their new memory, for the next call. */
export function evaluate<T extends Watched>(
  observed: readonly T[],
  now: number,
  { elapsedMs, timeoutMs, settleMs }: Wait,
): { services: T[]; verdict: Verdict<T> } {
  // The log lines of a service are no progress while its database fails.
  const databases = observed.filter(({ state }) => state.writesAlone && state.failure !== undefined);
  const blocked = dependentsAmong(observed, databases);
  const current = observed.map((one) => ({
    ...one,
    state: missedCrash(one) ?? shownState(one.state, blocked.includes(one), elapsedMs),
  }));
  const { services, failing } = applyGracePeriods(current, now);
  const unready = services.filter(({ state }) => state.phase !== "ready");
  assert(
    failing.every((one) => unready.includes(one)),
    "a service that is ready has not failed",
  );
  if (unready.length === 0 && services.every((one) => isSettled(one, now, settleMs)))
    return { services, verdict: { type: "ready" } };
  // The timeout starts again when a copy ends.
  const sinceCopyMs = Math.min(...services.map(({ memory }) => now - (memory?.copyingAt ?? -Infinity)));
  const countedMs = elapsedMs > GRACE.standbyCopy.ms ? elapsedMs : Math.min(elapsedMs, sinceCopyMs);
  const isLate = countedMs > timeoutOf(services, timeoutMs);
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

/** Adds the minutes to the sentence of a long wait, and blocks any other start whose database fails. */
function shownState(state: ServiceState, hasFailingDatabase: boolean, elapsedMs: number): ServiceState {
  assert(state.type !== "Blocked", "each observation has a new state");
  // A client takes a status that stays the same for a stalled controller.
  if (uncovered(state).type === "CopyingPrimary" || (stopMsOf(state) > 0 && elapsedMs >= MINUTE_MS))
    return { ...state, status: `${state.status} (${Math.floor(elapsedMs / MINUTE_MS)} min)` };
  if (state.phase !== "starting" || !hasFailingDatabase) return state;
  return inState(state, { type: "Blocked", covered: state, container: state.container });
}

/** Returns the state after a repeated exit since the previous observation, if the container has already restarted. */
export function missedCrash({ state, memory }: Watched): ServiceState | undefined {
  const { crashes, failure, phase } = state;
  if (crashes?.last === undefined || phase === "ready" || failure) return undefined;
  return crashes.exits > (memory?.exits ?? Infinity) ? inState(state, crashes.last) : undefined;
}

function dependentsAmong<T extends Watched>(all: readonly T[], some: readonly T[]): T[] {
  const names = dependentsOf(
    some.map(({ workload }) => workload.metadata.name),
    all.map(({ workload }) => workload),
  );
  return all.filter(({ workload }) => names.includes(workload.metadata.name));
}

const isRunningTask = ({ state, memory }: Watched): boolean =>
  state.type === "TaskRunning" && memory?.failingSince === undefined;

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

/** Returns the services with their memory of this observation, and those among them whose grace period is over. */
export function applyGracePeriods<T extends Watched>(
  observed: readonly T[],
  now: number,
): { services: T[]; failing: T[] } {
  const all = observed.map((one) => ({ ...one, memory: remember(one.memory ?? {}, one.state, now) }));
  // A service may be unready or crash only because another is not up yet, so its time counts from then.
  const lastReadyAt = Math.max(...all.map(({ state, memory }) => (state.phase === "ready" && memory.unreadyAt) || 0));
  const overdue = all.filter((one) => now >= startDeadline(one, lastReadyAt));
  const others = {
    areStarting: all.some(
      (one) => isStarting(one.state) && one.memory.failingSince === undefined && !overdue.includes(one),
    ),
    haveStarted: all.some(
      ({ state, memory }) => memory.unreadyAt !== undefined && (state.phase === "ready" || state.phase === "starting"),
    ),
  };
  const results = all.map((one) => {
    const { memory, hasFailed } = judge(one, overdue.includes(one), others, now);
    return { service: { ...one, memory }, hasFailed };
  });
  return {
    services: results.map(({ service }) => service),
    failing: results.filter(({ hasFailed }) => hasFailed).map(({ service }) => service),
  };
}

/** Starts or continues the grace period of one service. `isOverdue` is set once its start has timed out. */
function judge(
  { state, memory: earlier = {}, wasBroken }: Watched,
  isOverdue: boolean,
  others: { readonly areStarting: boolean; readonly haveStarted: boolean },
  now: number,
): { memory: ServiceMemory; hasFailed: boolean } {
  const { crashes, failsFast, failure } = state;
  if (failure === undefined) return { memory: earlier, hasFailed: isOverdue && !others.areStarting };
  const failingSince = others.areStarting && failure.id === "not-ready" ? now : (earlier.failingSince ?? now);
  const memory = { ...earlier, failingSince };
  const failingMs = now - failingSince;
  if (state.type !== "CrashLoop" || wasBroken) return { memory, hasFailed: failingMs >= failure.graceMs };
  if (failsFast && !others.haveStarted) return { memory, hasFailed: failingMs + state.ranMs >= GRACE.fastFailure.ms };
  // Its database may have come up during the backoff, so only a further exit proves the failure.
  if (failingMs < failure.graceMs) return { memory: { ...memory, exitsInGrace: crashes?.exits }, hasFailed: false };
  return { memory, hasFailed: (crashes?.exits ?? 0) > (memory.exitsInGrace ?? 0) };
}

/** A worker may finish its job for many minutes, which must not delay the failure of another service. */
const isStarting = (state: ServiceState): boolean =>
  state.phase === "starting" && stopMsOf(state) <= GRACE.updateStart.ms;

/** Returns when a start times out. New log lines extend a first start, and the start of a volume's only writer. */
function startDeadline({ state, isUpdate, memory = {} }: Watched, lastReadyAt: number): number {
  const { probingSince, loggedAt = 0 } = memory;
  if (probingSince === undefined || state.startMs === undefined) return Infinity;
  const since = Math.max(probingSince, lastReadyAt);
  const timeoutMs = isUpdate ? GRACE.updateStart.ms : GRACE.firstStart.ms;
  const progressAt = state.writesAlone || !isUpdate ? Math.max(since, loggedAt) : since;
  return Math.max(since + state.startMs, progressAt + timeoutMs);
}

/** Whether a ready service has stayed so for long enough. A `settleMs` of 0 waits for none. */
export function isSettled({ state, memory }: Watched, now: number, settleMs: number): boolean {
  // The controller has already watched the pods of a compose service for its `minReadySeconds`.
  if (state.startMs !== undefined || settleMs === 0) return true;
  return now - (memory?.unreadyAt ?? -Infinity) >= (state.type === "JobRunning" ? GRACE.jobSettle.ms : settleMs);
}

/** Whether a rollback might interrupt the initialization or the migration of a volume. */
export function isBusy({ state, memory = {} }: Watched, now: number): boolean {
  const { failingSince, loggedAt = -Infinity } = memory;
  return isProbing(state) && state.writesAlone === true && failingSince === undefined && now - loggedAt < GRACE.busy.ms;
}

/** Extends a timeout of at least the default to the longest stop and start that the services allow. */
export function timeoutOf(services: readonly Watched[], timeoutMs: number): number {
  if (timeoutMs < GRACE.timeout.ms) return timeoutMs;
  const stopMs = Math.max(0, ...services.map(({ memory }) => memory?.stopMs ?? 0));
  return stopMs + Math.max(timeoutMs, ...services.map(({ state }) => (state.startMs ?? 0) + GRACE.updateStart.ms));
}
