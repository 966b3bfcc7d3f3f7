import { matchesNodeSelector } from "./node-affinity.ts";
import { type PodContext, isPortFree } from "./pod-context.ts";
import type { NodeState } from "./snapshot.ts";
import { untoleratedTaint } from "./taints.ts";
import { canHaveVolumeOn, nodeCanAccessVolume } from "./volumes.ts";

/** A hard constraint on which nodes a pod can run on. */
export interface Filter {
  /** Name of the Kubernetes plugin. */
  readonly name: string;
  /** Whether the constraint is relevant for the pod. */
  applies(context: PodContext): boolean;
  /** Whether the node satisfies the constraint. */
  check(context: PodContext, node: NodeState): boolean;
  /** Returns why the node was rejected, in Kubernetes' wording. Called only if `check` returned false. */
  explain(context: PodContext, node: NodeState): string[];
}

const always = (): boolean => true;

const UNSCHEDULABLE_TAINT = { key: "node.kubernetes.io/unschedulable", effect: "NoSchedule" };

const nodeUnschedulable: Filter = {
  name: "NodeUnschedulable",
  applies: always,
  check: ({ pod }, { node }) =>
    node.spec?.unschedulable !== true ||
    untoleratedTaint([UNSCHEDULABLE_TAINT], pod.spec.tolerations, ["NoSchedule"]) === undefined,
  explain: () => ["node(s) were unschedulable"],
};

const nodeName: Filter = {
  name: "NodeName",
  applies: ({ pod }) => (pod.spec.nodeName ?? "") !== "",
  check: ({ pod }, { name }) => pod.spec.nodeName === name,
  explain: () => ["node(s) didn't match the requested node name"],
};

const SCHEDULING_EFFECTS = ["NoSchedule", "NoExecute"];

const taintToleration: Filter = {
  name: "TaintToleration",
  applies: always,
  check: ({ pod }, { node }) =>
    untoleratedTaint(node.spec?.taints, pod.spec.tolerations, SCHEDULING_EFFECTS) === undefined,
  explain({ pod }, { node }) {
    const taint = untoleratedTaint(node.spec?.taints, pod.spec.tolerations, SCHEDULING_EFFECTS);
    return [`node(s) had untolerated taint {${taint?.key}: ${taint?.value ?? ""}}`];
  },
};

const nodeAffinity: Filter = {
  name: "NodeAffinity",
  applies: ({ pod }) => pod.spec.nodeSelector !== undefined || pod.spec.affinity?.nodeAffinity !== undefined,
  check: ({ pod }, { node }) => matchesNodeSelector(pod, node),
  explain: () => ["node(s) didn't match Pod's node affinity/selector"],
};

const nodePorts: Filter = {
  name: "NodePorts",
  applies: ({ hostPorts }) => hostPorts.length > 0,
  check: ({ hostPorts }, node) => hostPorts.every((port) => isPortFree(node.hostPorts, port)),
  explain: () => ["node(s) didn't have free ports for the requested pod ports"],
};

const nodeResourcesFit: Filter = {
  name: "NodeResourcesFit",
  applies: always,
  check: (context, node) => shortages(context, node).length === 0,
  explain: (context, node) =>
    shortages(context, node).map((resource) => (resource === "pods" ? "Too many pods" : `Insufficient ${resource}`)),
};

const volumeRestrictions: Filter = {
  name: "VolumeRestrictions",
  applies: ({ volumes }) => volumes.hasConflict,
  check: () => false,
  explain: () => ["node has pod using PersistentVolumeClaim with the same name and ReadWriteOncePod access mode"],
};

const volumeBinding: Filter = {
  name: "VolumeBinding",
  applies: ({ volumes }) => volumes.bound.length + volumes.unbound.length > 0,
  check: (context, node) => volumeConflicts(context, node).length === 0,
  explain: volumeConflicts,
};

/** All filters, in Kubernetes' order. The first that rejects a node provides the reason. */
export const FILTERS: readonly Filter[] = [
  nodeUnschedulable,
  nodeName,
  taintToleration,
  nodeAffinity,
  nodePorts,
  nodeResourcesFit,
  volumeRestrictions,
  volumeBinding,
];

function volumeConflicts({ volumes }: PodContext, { node }: NodeState): string[] {
  const reasons: string[] = [];
  if (volumes.bound.some((volume) => volume === undefined)) {
    reasons.push("node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)");
  }
  if (volumes.bound.some((volume) => volume !== undefined && !nodeCanAccessVolume(volume, node))) {
    reasons.push("node(s) had volume node affinity conflict");
  }
  if (volumes.unbound.some((claim) => !canHaveVolumeOn(claim, node))) {
    reasons.push("node(s) didn't find available persistent volumes to bind");
  }
  return reasons;
}

function shortages({ requests }: PodContext, { allocatable, requested }: NodeState): string[] {
  return Object.entries(requests)
    .filter(([name, amount]) => amount > 0 && (requested[name] ?? 0) + amount > (allocatable[name] ?? 0))
    .map(([name]) => name);
}
