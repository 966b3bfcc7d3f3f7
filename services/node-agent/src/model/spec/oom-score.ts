import { type Container, type Pod, qosClassOf } from "@trireme/api";
import { amountsOf } from "@trireme/scheduling";
import { isCritical } from "../priority.ts";

/** The kubelet uses -997, which would have the kernel kill the other services of the machine before a pod. */
const GUARANTEED = 0;
const MIN_BURSTABLE = 3;
const BEST_EFFORT = 1000;

/**
 * Returns the container's `oom_score_adj`. If the machine runs out of memory, the kernel first kills
 * containers without requests, then those that use much more than they requested.
 */
export function oomScoreOf(pod: Pod, { resources }: Container, memoryBytes: number): number {
  const qos = qosClassOf(pod);
  if (isCritical(pod) || qos === "Guaranteed") return GUARANTEED;
  if (qos === "BestEffort") return BEST_EFFORT;
  const requested = amountsOf({ ...resources?.limits, ...resources?.requests })["memory"] ?? 0;
  const score = BEST_EFFORT - Math.floor((1000 * requested) / memoryBytes);
  return Math.min(BEST_EFFORT - 1, Math.max(MIN_BURSTABLE, score));
}
