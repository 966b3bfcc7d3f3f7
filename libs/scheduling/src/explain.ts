import type { Pod } from "@trireme/api";
import { createPrng } from "@trireme/base";
import type { ClusterState } from "./cluster-state.ts";
import { FilterChain } from "./filter-chain.ts";
import type { Filter, FilterName, Remedy } from "./filter.ts";
import type { NodeState } from "./node-state.ts";
import { podInfo } from "./pod-info.ts";
import { type ScheduleResult, schedule } from "./schedule.ts";

/** A filter that rejects a node, and the smallest changes that together satisfy it. */
export interface FilterFailure {
  readonly filter: FilterName;
  /** In Kubernetes' wording. */
  readonly reasons: readonly string[];
  readonly remedies: readonly Remedy[];
}

export interface NodeExplanation {
  readonly node: string;
  /** In filter order, so the scheduler reports the first. The pod fits once all are remedied. Empty if it fits now. */
  readonly failures: readonly FilterFailure[];
}

export interface SchedulingExplanation {
  /** The decision that the scheduler would make now. */
  readonly result: ScheduleResult;
  /** All nodes, beginning with those that need the smallest change. */
  readonly nodes: readonly NodeExplanation[];
}

/** Explains for each node why a pod does not fit. `cluster` may contain the pod. Scheduling gates are ignored. */
export function explainScheduling(cluster: ClusterState, pod: Pod): SchedulingExplanation {
  cluster.nominate(pod, pod.status?.nominatedNodeName);
  const chain = new FilterChain(cluster, podInfo(pod));
  const nodes = cluster.nodes.all.map((node) => {
    const future = chain.withNominated(node, (copy) => chain.filters.map((filter) => failureOf(filter, copy)));
    return {
      node: node.name,
      failures: chain.filters.flatMap((filter, i) => future[i] ?? failureOf(filter, node) ?? []),
    };
  });
  return { result: schedule(cluster, pod, createPrng(0)), nodes: nodes.toSorted((a, b) => effortOf(a) - effortOf(b)) };
}

function failureOf(filter: Filter, node: NodeState): FilterFailure | undefined {
  const rejection = filter.reject(node, node.index);
  const remedies = rejection === undefined ? [] : filter.remedies(node);
  // Skip a rejection without a remedy: it is a consequence of an earlier one.
  if (rejection === undefined || remedies.length === 0) return undefined;
  return { filter: rejection.filter, reasons: rejection.reasons, remedies };
}

/** Cost of moving data or a pod that is tied to a node, relative to other remedies. */
const RELOCATION_EFFORT = 100;

function effortOf({ failures }: NodeExplanation): number {
  let effort = 0;
  for (const remedy of failures.flatMap(({ remedies }) => remedies)) {
    effort += remedy.type === "moveVolume" || remedy.type === "unpin" ? RELOCATION_EFFORT : 1;
    if (remedy.type === "reduceRequest") effort += remedy.by / remedy.requested;
  }
  return effort;
}
