import type { ClusterState } from "./cluster-state.ts";
import type { Filter, Rejection } from "./filter.ts";
import { budgetFilter, nodeFilters } from "./node-filters.ts";
import type { NodeSet } from "./node-set.ts";
import type { NodeState } from "./node-state.ts";
import { existingAntiAffinity, podAffinity, podAntiAffinity } from "./pod-affinity.ts";
import type { PodInfo } from "./pod-info.ts";
import { topologySpread } from "./topology-spread.ts";
import { groupNeeds, nodeVolumeLimits, singleWriters, volumeBinding, volumeRestrictions } from "./volume-filters.ts";
import { type VolumeNeeds, volumeNeeds } from "./volumes.ts";

/** The filters for one decision about one pod. It is valid until the cluster changes. */
export class FilterChain {
  readonly pod: PodInfo;
  readonly volumes: VolumeNeeds;
  /** In Kubernetes' order. The first that rejects a node provides the reason. */
  readonly filters: readonly Filter[];
  private readonly nodes: NodeSet;
  private readonly cacheable: ReturnType<typeof nodeFilters>;
  private readonly others: readonly Filter[];

  constructor(cluster: ClusterState, pod: PodInfo) {
    this.pod = pod;
    this.nodes = cluster.nodes;
    this.volumes = volumeNeeds(pod.pod, cluster.view);
    this.cacheable = nodeFilters(pod);
    const group = groupNeeds(cluster.view, pod);
    this.others = [
      budgetFilter(cluster.view, pod),
      volumeRestrictions(cluster, pod, this.volumes),
      ...singleWriters(cluster, pod, this.volumes),
      nodeVolumeLimits(cluster.view, pod),
      volumeBinding(cluster, pod, this.volumes, group),
      ...topologySpread(cluster, pod),
      podAffinity(cluster, { ...pod, terms: group.terms }),
      podAntiAffinity(cluster, pod),
      existingAntiAffinity(cluster, pod),
    ].filter((filter) => filter !== undefined);
    this.filters = [...this.cacheable.filters, ...this.others];
  }

  /** Filters one node. The pod must fit both with and without the nominated pods, because they may never be bound. */
  reject(node: NodeState): Rejection | undefined {
    return firstRejection(this.filters, node) ?? this.rejectWithNominated(node);
  }

  /** Returns {@link reject} of each node by its index, reusing the results for identical pods on unchanged nodes. */
  rejectAll(): (Rejection | undefined)[] {
    const { inputs, filters } = this.cacheable;
    const { all } = this.nodes;
    const results = this.nodes.map(inputs, (node) => firstRejection(filters, node)).slice();
    for (const filter of this.others) {
      if (filter.acceptsAll !== true) for (let i = 0; i < all.length; i++) results[i] ??= filter.reject(all[i]!, i);
    }
    const isNominated = this.nodes.map(["nominated"], (node) => node.nominated.length > 0);
    for (let i = 0; i < all.length; i++) if (isNominated[i]) results[i] ??= this.rejectWithNominated(all[i]!);
    return results;
  }

  /** Calls `run` with the node as if all nominated pods of equal or higher priority were bound to it. */
  withNominated<T>(node: NodeState, run: (node: NodeState) => T): T {
    const nominated = node.nominated.filter(
      ({ key, priority }) => key !== this.pod.key && priority >= this.pod.priority,
    );
    this.update(nominated, node, 1);
    const result = run(node.withPods([...node.pods, ...nominated]));
    this.update(nominated, node, -1);
    return result;
  }

  /** Accounts for pods that a dry run adds to or removes from a node. Undo it before filtering another node. */
  update(pods: readonly PodInfo[], node: NodeState, sign: 1 | -1): void {
    for (const filter of this.others) for (const pod of pods) filter.update?.(pod, node, sign);
  }

  private rejectWithNominated(node: NodeState): Rejection | undefined {
    if (node.nominated.length === 0) return undefined;
    return this.withNominated(node, (future) => firstRejection(this.filters, future));
  }
}

function firstRejection(filters: readonly Filter[], node: NodeState): Rejection | undefined {
  for (const filter of filters) {
    const rejection = filter.reject(node, node.index);
    if (rejection !== undefined) return rejection;
  }
  return undefined;
}

/** Counts reasons over nodes: "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) were unschedulable." */
export function summarize(nodes: readonly Pick<Rejection, "reasons">[]): string {
  const counts = new Map<string, number>();
  // Count in runs, because consecutive nodes often share a rejection.
  for (let start = 0, end = 0; start < nodes.length; start = end) {
    while (nodes[end] === nodes[start]) end += 1;
    for (const reason of nodes[start]!.reasons) counts.set(reason, (counts.get(reason) ?? 0) + end - start);
  }
  const counted = [...counts].map(([reason, count]) => `${count} ${reason}`).toSorted();
  return `0/${nodes.length} nodes are available: ${counted.join(", ")}.`;
}
