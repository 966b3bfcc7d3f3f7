import type { Pod } from "@trireme/api";
import { ownGraceOf } from "../pods/killing.ts";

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
 * Returns the pods to terminate next when a node shuts down: all of the lowest priority that still runs. Their grace periods
 * are shortened so that all priorities end within `remainingSeconds`. Pure.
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
