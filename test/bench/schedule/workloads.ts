// Workloads modelled on Kubernetes' scheduler_perf, whose thresholds for 5,000 nodes are the goals.
import { HOSTNAME_LABEL, type Node, type Pod, type PodSpec } from "@trireme/api";

export interface Workload {
  /** Throughput goal in pods per second. */
  readonly goal?: number;
  /** Pods that are on their nodes before the measurement. */
  readonly existing: readonly Pod[];
  readonly measured: readonly Pod[];
}

export interface Plan {
  readonly nodes: number;
  readonly servers: number;
  readonly workloads: readonly (Workload & { readonly name: string })[];
}

export const HIGH_PRIORITY = { priorityClassName: "high", priority: 10 };

const ZONE = "topology.kubernetes.io/zone";
const labelSelector = { matchLabels: { app: "bench" } };
const required = (topologyKey: string) => ({
  requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey, labelSelector }],
});
const requesting = (cpu: string): PodSpec => ({
  containers: [{ name: "c", image: "pause:1", resources: { requests: { cpu, memory: "500Mi" } } }],
});

const APART = { affinity: { podAntiAffinity: required(HOSTNAME_LABEL) } };
const TOGETHER = { affinity: { podAffinity: required(ZONE) } };
const SPREAD = {
  topologySpreadConstraints: [{ maxSkew: 5, topologyKey: ZONE, whenUnsatisfiable: "DoNotSchedule", labelSelector }],
};
/** Four filler pods leave 400m free on a node, so a preemptor needs three victims. */
const FILLER = requesting("900m");
const PREEMPTOR = { ...requesting("3"), ...HIGH_PRIORITY };

export const WORKLOADS: Readonly<Record<string, (nodes: number, pods: number | undefined) => Workload>> = {
  basic: (nodes, pods = 2 * nodes) => ({
    goal: 680,
    existing: placed(nodes, 0.2, {}),
    measured: podsOf("new", pods, () => ({})),
  }),
  "anti-affinity": (nodes, pods = 0.4 * nodes) => ({
    goal: 60,
    existing: placed(nodes, 0.2, APART),
    measured: podsOf("new", Math.min(pods, 0.8 * nodes), () => APART),
  }),
  affinity: (nodes, pods = nodes) => ({
    goal: 35,
    existing: placed(nodes, 1, TOGETHER),
    measured: podsOf("new", pods, () => TOGETHER),
  }),
  spread: (nodes, pods = nodes) => ({
    goal: 460,
    existing: placed(nodes, 1, {}),
    measured: podsOf("new", pods, () => SPREAD),
  }),
  // Like PreemptionAsync, this measures ordinary pods while a few pods per second preempt others.
  preemption: (nodes, pods = nodes) => ({
    goal: 570,
    existing: placed(nodes, 4, FILLER),
    measured: podsOf("new", Math.min(pods, nodes), (i) => (i % 100 === 0 ? PREEMPTOR : {})),
  }),
  "preemption-only": (nodes, pods = 0.2 * nodes) => ({
    existing: placed(nodes, 4, FILLER),
    measured: podsOf("new", Math.min(pods, nodes), () => PREEMPTOR),
  }),
};

export function nodesOf(count: number): Node[] {
  const capacity = { cpu: "4", memory: "32Gi", pods: "110" };
  return Array.from({ length: count }, (_, i) => ({
    metadata: { name: `node-${i}`, labels: { [HOSTNAME_LABEL]: `node-${i}`, [ZONE]: `zone-${i % 3}` } },
    status: { capacity, allocatable: capacity },
  }));
}

function placed(nodes: number, perNode: number, spec: Partial<PodSpec>): Pod[] {
  return podsOf("old", nodes * perNode, (i) => ({ ...spec, nodeName: `node-${i % nodes}` }));
}

function podsOf(prefix: string, count: number, specOf: (i: number) => Partial<PodSpec>): Pod[] {
  return Array.from({ length: Math.max(1, count) }, (_, i) => ({
    metadata: { name: `${prefix}-${i}`, namespace: "default", labels: labelSelector.matchLabels },
    // Without a grace period, a deletion completes although the node has no agent.
    spec: { ...requesting("100m"), terminationGracePeriodSeconds: 0, ...specOf(i) },
  }));
}
