import { type PodStatus, isConditionTrue } from "@trireme/api";

/** Batching delay for a starting pod, whose status changes several times in quick succession. */
const STARTING_MS = 500;
/** Batching delay for a terminating pod. Most are deleted before it elapses, which avoids the write. */
const TERMINATING_MS = 2000;
/** Batching delay that covers the gap between a container starting and its first successful probe. */
const SETTLING_MS = 100;
/** Waiting reasons that are part of a normal startup. */
const ORDINARY = new Set<string | undefined>(["ContainerCreating", "PodInitializing", undefined]);

/**
 * Returns how long a status write may be delayed for batching. Unless the pod is terminating, readiness changes,
 * terminal phases and errors are written immediately, since other components and users act on them. Pure.
 */
export function maxDelayMs(written: PodStatus | undefined, next: PodStatus, isTerminating: boolean): number {
  if (isTerminating) return TERMINATING_MS;
  if (isConditionTrue(written, "Ready") !== isConditionTrue(next, "Ready")) return 0;
  if (next.phase !== (written?.phase ?? "Pending") && next.phase !== "Running") return 0;
  if (problemsOf(next) !== problemsOf(written)) return 0;
  return next.phase === "Pending" ? STARTING_MS : SETTLING_MS;
}

function problemsOf(status: PodStatus | undefined): string {
  const all = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
  return all
    .filter(({ state }) => !ORDINARY.has(state?.waiting?.reason))
    .map(({ name, state }) => `${name} ${state?.waiting?.reason}`)
    .join();
}
