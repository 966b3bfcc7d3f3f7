import type { DaemonSet, Node, Pod, PodSpec, Toleration } from "@trireme/api";
import { matchesNodeSelector, untoleratedTaint } from "@trireme/scheduling";

/** Taints that DaemonSet pods always tolerate, as in Kubernetes, so that they run regardless of node conditions. */
const TOLERATED_TAINTS: readonly (readonly [key: string, effect: string])[] = [
  ["node.kubernetes.io/not-ready", "NoExecute"],
  ["node.kubernetes.io/unreachable", "NoExecute"],
  ["node.kubernetes.io/disk-pressure", "NoSchedule"],
  ["node.kubernetes.io/memory-pressure", "NoSchedule"],
  ["node.kubernetes.io/pid-pressure", "NoSchedule"],
  ["node.kubernetes.io/unschedulable", "NoSchedule"],
];
const NETWORK_UNAVAILABLE = ["node.kubernetes.io/network-unavailable", "NoSchedule"] as const;

/** Whether a node should get a pod, and whether a pod may continue running there. */
export interface Fit {
  readonly shouldRun: boolean;
  readonly shouldContinueRunning: boolean;
}

/** Returns whether a DaemonSet's pods should run on a node. */
export function fitOf({ spec }: DaemonSet, node: Node): Fit {
  const template = spec.template.spec;
  const matchesNodeName = (template.nodeName ?? "") === "" || template.nodeName === node.metadata.name;
  const isSelected = matchesNodeName && matchesNodeSelector({ metadata: { name: "" }, spec: template }, node);
  if (!isSelected) return { shouldRun: false, shouldContinueRunning: false };
  const tolerations = tolerationsOf(template);
  const untolerated = (effects: readonly string[]): boolean =>
    untoleratedTaint(node.spec?.taints, tolerations, effects) !== undefined;
  return { shouldRun: !untolerated(["NoSchedule", "NoExecute"]), shouldContinueRunning: !untolerated(["NoExecute"]) };
}

/** Returns the pod spec pinned to `node` by node affinity, with the default DaemonSet tolerations. */
export function specFor(template: PodSpec, node: string): PodSpec {
  // The template's required terms can be replaced: the node is already known to match them.
  const requiredDuringSchedulingIgnoredDuringExecution = {
    nodeSelectorTerms: [{ matchFields: [{ key: "metadata.name", operator: "In", values: [node] }] }],
  };
  const nodeAffinity = { ...template.affinity?.nodeAffinity, requiredDuringSchedulingIgnoredDuringExecution };
  return { ...template, affinity: { ...template.affinity, nodeAffinity }, tolerations: tolerationsOf(template) };
}

/** Returns the node that a DaemonSet pod is bound to or, if it is unscheduled, pinned to by node affinity. */
export function nodeOfDaemonPod({ spec }: Pod): string {
  if (spec.nodeName !== undefined && spec.nodeName !== "") return spec.nodeName;
  const required = spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution;
  const field = required?.nodeSelectorTerms[0]?.matchFields?.find(({ key }) => key === "metadata.name");
  return field?.values?.[0] ?? "";
}

function tolerationsOf(template: PodSpec): Toleration[] {
  const own = template.tolerations ?? [];
  const tolerated = template.hostNetwork === true ? [...TOLERATED_TAINTS, NETWORK_UNAVAILABLE] : TOLERATED_TAINTS;
  const added = tolerated
    .map(([key, effect]): Toleration => ({ key, operator: "Exists", effect }))
    .filter(({ key, effect }) => !own.some((one) => one.key === key && one.effect === effect));
  return [...own, ...added];
}
