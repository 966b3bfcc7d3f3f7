import { MAX_USER_PRIORITY, type Pod } from "@trireme/api";

/** Whether the pod has a priority class that Kubernetes reserves for the system. Such pods are not evicted. */
export function isCritical({ spec }: Pod): boolean {
  return (spec.priority ?? 0) >= 2 * MAX_USER_PRIORITY;
}
