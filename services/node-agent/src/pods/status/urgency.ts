import { type PodStatus, isConditionTrue } from "@trireme/api";

/** Batching delay for a starting pod, whose status changes several times in quick succession. */
const STARTING_MS = 750;
/** Batching delay for a terminating pod. Most are deleted before it elapses, which avoids the write. */
const TERMINATING_MS = 2000;
/** Batching delay that covers the gap between a container starting and its first successful probe. */
const SETTLING_MS = 200;
/**
 * Pods that start together take longer for each step, so the delays grow with their number, up to these factors. That of
 * a pod with an address is lower, since NetworkPolicies and headless Services need the address.
 */
const MAX_FACTOR = { withAddress: 4, withoutAddress: 10 };

/** Waiting reasons that are part of a normal startup. */
const ORDINARY = new Set<string | undefined>(["ContainerCreating", "PodInitializing", undefined]);

/**
 * Returns how long a status write may be delayed for batching. Unless the pod is terminating, readiness changes,
 * terminal phases and errors are written immediately, since other components and users act on them. `queued`
 * is the number of pods with an unwritten status. Pure.
 */
export function maxDelayMs(
  written: PodStatus | undefined,
  next: PodStatus,
  isTerminating: boolean,
  queued = 1,
): number {
  if (isTerminating) return TERMINATING_MS;
  if (isConditionTrue(written, "Ready") !== isConditionTrue(next, "Ready")) return 0;
  if (next.phase !== (written?.phase ?? "Pending") && next.phase !== "Running") return 0;
  if (problemsOf(next) !== problemsOf(written)) return 0;
  // An init container may be waiting for a peer that admits only known addresses.
  if (next.podIP !== written?.podIP && next.initContainerStatuses?.length) return SETTLING_MS;
  const factor = Math.min(queued, next.podIP ? MAX_FACTOR.withAddress : MAX_FACTOR.withoutAddress);
  return factor * (next.phase === "Pending" ? STARTING_MS : SETTLING_MS);
}

function problemsOf(status: PodStatus | undefined): string {
  const all = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
  return all
    .filter(({ state }) => !ORDINARY.has(state?.waiting?.reason))
    .map(({ name, state }) => `${name} ${state?.waiting?.reason}`)
    .join();
}
