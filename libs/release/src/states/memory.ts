/** What a wait remembers of a service between two observations. Pure; times are monotonic milliseconds. */
import { assert } from "@trireme/base";
import { type ServiceState, isProbing, stopMsOf, uncovered } from "./table.ts";

/** Empty before the first observation. */
export type ServiceMemory = Readonly<{
  /** When the service was last seen unready. */
  unreadyAt?: number | undefined;
  /** When the grace period of its failure began. It outlasts the runs between two crashes. */
  failingSince?: number | undefined;
  probingSince?: number | undefined;
  /** When a standby was last seen to copy its primary. */
  copyingAt?: number | undefined;
  /** When new lines last appeared in the log. */
  loggedAt?: number;
  logDueAt?: number;
  /** The exits of its containers at the previous observation. */
  exits?: number | undefined;
  /** The exits of its containers until the end of the grace period. */
  exitsInGrace?: number | undefined;
  /** The most replicas that were ready at once. */
  mostReady?: number;
  /** Whether a pod had no room at the previous observation. */
  lackedRoom?: boolean;
  /** The longest grace period of an old pod for which it has waited. */
  stopMs?: number;
}>;

/** Returns the memory after an observation. The verdict starts grace periods, since they depend on other services. */
export function remember(memory: ServiceMemory, state: ServiceState, now: number): ServiceMemory {
  const { copyingAt, failingSince, lackedRoom, mostReady, probingSince, stopMs = 0, unreadyAt } = memory;
  assert(now >= (unreadyAt ?? now), "the observations of a service use one monotonic clock");
  const lacksRoom = state.type === "NoRoom" || state.type === "QuotaExceeded";
  // While an autoscaler adds replicas, there is always one that starts.
  const hasGrown = state.ready > (mostReady ?? Infinity);
  const startedAt = hasGrown ? now : (probingSince ?? now);
  return {
    ...memory,
    unreadyAt: state.phase === "ready" ? unreadyAt : now,
    // A lack of room can recur between the steps of a release, and counts anew each time.
    failingSince: lackedRoom && !lacksRoom ? undefined : failingSince,
    probingSince: isProbing(state) ? startedAt : undefined,
    copyingAt: uncovered(state).type === "CopyingPrimary" ? now : copyingAt,
    exits: state.crashes?.exits,
    mostReady: Math.max(mostReady ?? 0, state.ready),
    lackedRoom: lacksRoom,
    stopMs: Math.max(stopMs, stopMsOf(state)),
  };
}
