import type { Pod } from "@trireme/api";
import { ownGraceOf } from "../../model/lifecycle/killing.ts";

/** Time reserved for each higher priority level. */
const RESERVED_SECONDS = 10;
/** Grace period once the shutdown deadline has passed. */
const MIN_SECONDS = 1;

/** A pod to terminate, and its grace period. */
export interface Termination {
  readonly pod: Pod;
  readonly graceSeconds: number;
}

/**
 * Returns the next pods to terminate during node shutdown: the running pods with the lowest priority. Grace periods are
 * capped so that every priority level finishes within `remainingSeconds`. Pure.
 */
export function shutdownStep(running: readonly Pod[], remainingSeconds: number): Termination[] {
  const priorities = new Set(running.map(priorityOf));
  const lowest = Math.min(...priorities);
  const most = Math.max(MIN_SECONDS, remainingSeconds - (priorities.size - 1) * RESERVED_SECONDS);
  return running
    .filter((pod) => priorityOf(pod) === lowest)
    .map((pod) => ({ pod, graceSeconds: Math.min(ownGraceOf(pod), most) }));
}

function priorityOf({ spec }: Pod): number {
  return spec.priority ?? 0;
}
