import type { Node } from "@trireme/api";
import type { ClusterState } from "./cluster-state.ts";
import { imageLocality } from "./image-locality.ts";
import { matchesTerm, untoleratedTaint } from "./node-affinity.ts";
import type { NodeSet } from "./node-set.ts";
import type { NodeState } from "./node-state.ts";
import { podAffinityPoints } from "./pod-affinity.ts";
import type { PodInfo } from "./pod-info.ts";
import type { ResourceAmounts } from "./resources.ts";
import { defaultSpreadPenalty, spreadPenalty } from "./topology-spread.ts";

/** Scores the node with this index. */
type RawScore = (index: number) => number;

/** A preference that ranks the feasible nodes relative to each other. */
interface Scorer {
  readonly weight: number;
  /** Returns undefined if the preference does not apply. A node whose raw score is NaN gets no points. */
  readonly prepare: (cluster: ClusterState, pod: PodInfo, feasible: Int32Array) => RawScore | undefined;
  /** Returns the raw scores that earn no points and all points, given the extremes among the feasible nodes. */
  readonly scale: (min: number, max: number) => [worst: number, best: number];
}

/**
 * Preferences stated in a manifest have ten times their weight in Kubernetes. That leaves room for the default
 * spreading to outweigh free resources, their balance and image locality, which each have the weight 1.
 */
const SCORERS: readonly Scorer[] = [
  { weight: 30, prepare: softTaints, scale: (_min, max) => [max, 0] },
  { weight: 20, prepare: nodePreferences, scale: (_min, max) => [0, max] },
  { weight: 20, prepare: podAffinityPoints, scale: (min, max) => [min, max] },
  { weight: 20, prepare: spreadPenalty, scale: (min, max) => [max + min, min] },
  { weight: 10, prepare: defaultSpreadPenalty, scale: (min, max) => [max, min] },
];

/** Returns the feasible node with the highest score. Ties go to the node with fewer pods, then to the first by name. */
export function bestNode(cluster: ClusterState, pod: PodInfo, feasible: Int32Array): NodeState {
  if (feasible.length === 1) return cluster.nodes.all[feasible[0]!]!;
  const points = new Int32Array(feasible.length);
  for (const scorer of SCORERS) {
    const score = scorer.prepare(cluster, pod, feasible);
    if (score !== undefined) addPoints(points, feasible, score, scorer);
  }
  const inputs = ["resources", pod.requests, pod.requestsForScoring];
  const resources = cluster.nodes.map(inputs, (node) => leastAllocated(pod, node) + balancedAllocation(pod, node));
  const images = imageLocality(cluster.nodes, pod.pod);
  const pods = cluster.nodes.map(["pods"], (node) => node.pods.length);
  let best = feasible[0]!;
  let highest = -1;
  for (let i = 0; i < feasible.length; i++) {
    const index = feasible[i]!;
    const total = points[i]! + resources[index]! + images[index]!;
    if (total < highest || (total === highest && pods[index]! >= pods[best]!)) continue;
    best = index;
    highest = total;
  }
  return cluster.nodes.all[best]!;
}

function addPoints(points: Int32Array, feasible: Int32Array, score: RawScore, { weight, scale }: Scorer): void {
  const raw = new Float64Array(feasible.length);
  let min = Infinity;
  let max = -Infinity;
  for (let i = 0; i < raw.length; i++) {
    const value = (raw[i] = score(feasible[i]!));
    if (value < min) min = value;
    if (value > max) max = value;
  }
  const [worst, best] = scale(min, max);
  for (let i = 0; i < raw.length; i++) {
    if (!Number.isNaN(raw[i])) points[i]! += Math.trunc(100 * weight * ratio(raw[i]! - worst, best - worst));
  }
}

function ratio(part: number, whole: number): number {
  return whole === 0 ? 1 : part / whole;
}

function softTaints({ nodes }: ClusterState, { pod }: PodInfo): RawScore | undefined {
  const { tolerations } = pod.spec;
  return cachedScore(
    nodes,
    ["soft taints", tolerations],
    ({ spec }) =>
      (spec?.taints ?? []).filter((taint) => untoleratedTaint([taint], tolerations, ["PreferNoSchedule"])).length,
  );
}

function nodePreferences({ nodes }: ClusterState, { pod }: PodInfo): RawScore | undefined {
  const terms = pod.spec.affinity?.nodeAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? [];
  return cachedScore(nodes, ["node preferences", terms], (node) =>
    terms.reduce((sum, { weight, preference }) => sum + (matchesTerm(preference, node) ? weight : 0), 0),
  );
}

function cachedScore(nodes: NodeSet, inputs: readonly unknown[], score: (node: Node) => number): RawScore | undefined {
  const scores = nodes.cached(inputs, () => {
    const all = nodes.all.map(({ node }) => score(node));
    return all.some((one) => one !== 0) ? all : [];
  });
  return scores.length === 0 ? undefined : (index) => scores[index]!;
}

function leastAllocated({ requestsForScoring }: PodInfo, node: NodeState): number {
  const [cpu, memory] = usedShares(node, node.requestedForScoring, requestsForScoring);
  return Math.floor(100 * (1 - (cpu + memory) / 2));
}

function balancedAllocation({ requests }: PodInfo, node: NodeState): number {
  // Skip pods without requests. They do not change the balance, so all of them would go to the best balanced node.
  if (!requests["cpu"] && !requests["memory"]) return 0;
  const [cpu, memory] = usedShares(node, node.requested, requests);
  return Math.floor(100 * (1 - Math.abs(cpu - memory) / 2));
}

function usedShares({ allocatable }: NodeState, used: ResourceAmounts, more: ResourceAmounts): [number, number] {
  const share = (name: string): number =>
    Math.min(1, ratio((used[name] ?? 0) + (more[name] ?? 0), allocatable[name] ?? 0));
  return [share("cpu"), share("memory")];
}
