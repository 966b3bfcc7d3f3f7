import type { PriorityClass } from "./schema.ts";

/** Maximum value of a user-defined PriorityClass, as in Kubernetes. */
export const MAX_USER_PRIORITY = 1_000_000_000;

export const PREEMPT = "PreemptLowerPriority";

/** Built-in PriorityClasses. The `system-` name prefix is reserved for them. */
export const SYSTEM_PRIORITY_CLASSES: readonly PriorityClass[] = [
  {
    metadata: { name: "system-node-critical" },
    value: 2 * MAX_USER_PRIORITY + 1000,
    description: "Used for system critical pods that must not be moved from their current node.",
    preemptionPolicy: PREEMPT,
  },
  {
    metadata: { name: "system-cluster-critical" },
    value: 2 * MAX_USER_PRIORITY,
    description:
      "Used for system critical pods that must run in the cluster, but can be moved to another node if necessary.",
    preemptionPolicy: PREEMPT,
  },
];
