import type { PersistentVolumeClaim, Pod } from "@trireme/api";
import type { Prng } from "@trireme/base";
import type { ClusterState } from "./cluster-state.ts";
import { FilterChain, summarize } from "./filter-chain.ts";
import { type FilterName, type Rejection, unresolvable } from "./filter.ts";
import type { NodeState } from "./node-state.ts";
import { podInfo } from "./pod-info.ts";
import { type Preemption, preempt } from "./preemption.ts";
import { bestNode } from "./scorers.ts";

/** The chosen node. */
export interface Placement {
  readonly kind: "placement";
  readonly node: string;
  /** Claims to bind to a volume on this node before the pod is bound. */
  readonly claims: readonly PersistentVolumeClaim[];
}

/** No node is feasible. */
export interface Unschedulable {
  readonly kind: "unschedulable";
  /** Kubernetes' message for the PodScheduled condition and the FailedScheduling event. */
  readonly message: string;
  /** The message without the result of the preemption. */
  readonly summary: string;
  /** The filters that rejected a node. They determine which events requeue the pod. */
  readonly filters: ReadonlySet<FilterName>;
  readonly preemption: Preemption | undefined;
}

export type ScheduleResult = Placement | Unschedulable;

/**
 * Chooses a node for a pod that is neither bound nor assumed, or else pods to preempt. `prng` only samples the
 * candidates for preemption in large clusters.
 */
export function schedule(cluster: ClusterState, pod: Pod, prng: Prng): ScheduleResult {
  const { all } = cluster.nodes;
  if (all.length === 0) {
    const summary = "no nodes available to schedule pods";
    return { kind: "unschedulable", message: summary, summary, filters: new Set(), preemption: undefined };
  }
  const chain = new FilterChain(cluster, podInfo(pod));
  const { error, unbound } = chain.volumes;
  const placeOn = ({ name }: NodeState): Placement => ({
    kind: "placement",
    node: name,
    claims: unbound.map(({ claim }) => claim),
  });
  // Prefer the nominated node even if another would score higher, because pods were preempted there for this pod.
  const nominated = all[cluster.placementOf(chain.pod.key)?.node.index ?? -1];
  if (nominated !== undefined && chain.reject(nominated) === undefined) return placeOn(nominated);

  const results = error === undefined ? chain.rejectAll() : all.map(() => unresolvable("VolumeBinding"));
  const feasible = feasibleIndexes(results);
  if (feasible.length > 0) return placeOn(bestNode(cluster, chain.pod, feasible));

  const rejections = results as Rejection[];
  // Report a claim error once, because it does not depend on the node.
  const summary =
    error === undefined ? summarize(rejections) : `0/${all.length} nodes are available: ${error.message}.`;
  const { preemption, refusal } = preempt(cluster, chain, { rejections, nominated }, prng);
  const message = refusal === undefined ? summary : `${summary} preemption: ${refusal}`;
  return {
    kind: "unschedulable",
    message,
    summary,
    filters: new Set([...new Set(rejections)].map(({ filter }) => filter)),
    preemption,
  };
}

function feasibleIndexes(results: readonly (Rejection | undefined)[]): Int32Array {
  const indexes = new Int32Array(results.length);
  let count = 0;
  for (let i = 0; i < results.length; i++) if (results[i] === undefined) indexes[count++] = i;
  return indexes.subarray(0, count);
}
