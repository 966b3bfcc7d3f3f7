import { findCondition, isConditionTrue } from "../../../objects/conditions.ts";
import type { Pod } from "./schema.ts";

/** Whether a pod is in a terminal phase, so that its containers never run again. */
export function isPodTerminal({ status }: Pod): boolean {
  return status?.phase === "Succeeded" || status?.phase === "Failed";
}

/** Whether the pod's Ready condition is True. */
export function isPodReady(pod: Pod): boolean {
  return isConditionTrue(pod.status, "Ready");
}

/** Whether the scheduler has tried to place a pod, and has found no node. */
export function isPodUnschedulable(pod: Pod): boolean {
  return findCondition(pod.status, "PodScheduled")?.reason === "Unschedulable";
}
