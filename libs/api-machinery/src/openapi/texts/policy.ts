import { PodDisruptionBudget, PodDisruptionBudgetSpec, PodDisruptionBudgetStatus } from "@trireme/api";
import { type Text, text } from "./text.ts";

export const POLICY_TEXTS: readonly Text[] = [
  text(PodDisruptionBudget, "Limits the number of Pods that evictions can make unavailable at the same time."),
  text(PodDisruptionBudgetSpec, "Desired behavior of a disruption budget.", {
    selector: "Labels of the protected Pods in the same namespace. An empty selector matches all of them.",
    minAvailable: "Minimum number of healthy Pods, as an integer or in percent of the desired replicas.",
    maxUnavailable: "Maximum number of unavailable Pods, as an integer or in percent. Exclusive with minAvailable.",
    unhealthyPodEvictionPolicy:
      "Eviction of Pods that are not ready: IfHealthyBudget (only if enough others are healthy) or AlwaysAllow.",
  }),
  text(PodDisruptionBudgetStatus, "Observed state of a disruption budget.", {
    disruptionsAllowed: "Number of Pods that can be evicted now.",
    currentHealthy: "Current number of healthy Pods.",
    desiredHealthy: "Minimum number of healthy Pods.",
    expectedPods: "Desired number of Pods.",
    disruptedPods: "Pods whose eviction was allowed but which are not terminating yet, with the time.",
  }),
];
