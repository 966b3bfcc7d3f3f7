import { type Pod, type PodDisruptionBudget, labelSelectorMatches } from "@trireme/api";
import { type Prng, ownValue } from "@trireme/base";
import type { ClusterState } from "./cluster-state.ts";
import type { ClusterView } from "./cluster-view.ts";
import { type FilterChain, summarize } from "./filter-chain.ts";
import type { Rejection } from "./filter.ts";
import type { NodeState } from "./node-state.ts";
import type { PodInfo } from "./pod-info.ts";
import { isPreempted, yieldingPods } from "./yielding.ts";

/** The node to nominate for a pod. */
export interface Preemption {
  readonly node: string;
  /** The pods to delete. Empty if terminating pods will free enough room. */
  readonly victims: readonly Pod[];
  /** Pending pods of lower priority that lose their nomination for the node. */
  readonly displaced: readonly Pod[];
}

interface Candidate {
  readonly node: NodeState;
  readonly victims: readonly PodInfo[];
  /** Compared lexicographically; lower is better. The first element is the number of budget violations. */
  readonly cost: readonly number[];
}

/** Returns the priority of a pod, or slightly less if it yields to the pending pod. */
type Rank = (pod: PodInfo) => number;

type Refusal = Pick<Rejection, "reasons">;

/** The search ends after this many candidates, unless all of them violate a disruption budget. */
const ENOUGH_CANDIDATES = 100;

const NOT_HELPFUL: Refusal = { reasons: ["Preemption is not helpful for scheduling"] };
const NO_VICTIMS: Refusal = { reasons: ["No preemption victims found for incoming pod"] };

/** Chooses a node and victims of lower rank for a pod that all nodes rejected. `refusal` says why there are none. */
export function preempt(
  cluster: ClusterState,
  chain: FilterChain,
  { rejections, nominated }: { readonly rejections: readonly Rejection[]; readonly nominated: NodeState | undefined },
  prng: Prng,
): { readonly preemption?: Preemption; readonly refusal?: string } {
  const { pod, priority } = chain.pod;
  if (pod.spec.preemptionPolicy === "Never") return { refusal: "not eligible due to preemptionPolicy=Never." };
  const { all } = cluster.nodes;
  const yielding = yieldingPods(cluster, chain.pod);
  const rank: Rank = (one) => one.priority - (yielding.get(one) ?? 0);
  if (
    nominated !== undefined &&
    rejections[nominated.index]!.isResolvable &&
    nominated.pods.some((one) => one.isTerminating && rank(one) < priority && isPreempted(one))
  ) {
    const preemption = { node: nominated.name, victims: [], displaced: [] };
    return { preemption, refusal: "not eligible due to a terminating pod on the nominated node." };
  }
  // Start at the nominated node, so that the same victims are selected if their deletion is not observed yet.
  const first = nominated?.index ?? (all.length > ENOUGH_CANDIDATES ? prng.int(0, all.length - 1) : 0);
  const refusals: Refusal[] = [];
  let best: Candidate | undefined;
  for (let i = 0; i < all.length; i++) {
    if (i - refusals.length >= ENOUGH_CANDIDATES && best?.cost[0] === 0) break;
    const node = all[(first + i) % all.length]!;
    const found = rejections[node.index]!.isResolvable ? dryRun(cluster.view, chain, node, rank) : NOT_HELPFUL;
    if ("reasons" in found) refusals.push(found);
    else if (best === undefined || isLess(found.cost, best.cost)) best = found;
  }
  if (best === undefined) return { refusal: summarize(refusals) };
  const displaced = best.node.nominated.filter((one) => one.priority < priority).map((one) => one.pod);
  return { preemption: { node: best.node.name, victims: best.victims.map((one) => one.pod), displaced } };
}

/** Removes all pods of lower rank from a copy of the node, then adds back as many as the new pod allows. */
function dryRun(view: ClusterView, chain: FilterChain, node: NodeState, rank: Rank): Candidate | Refusal {
  const { namespace, priority } = chain.pod;
  // A peer of another project yields only its room. Any tenant can write an anti-affinity that selects it.
  const update = (pods: readonly PodInfo[], sign: 1 | -1): void =>
    chain.update(
      pods.filter((pod) => pod.priority < priority || pod.namespace === namespace),
      node,
      sign,
    );
  const ranked = node.pods.filter((pod) => rank(pod) < priority).toSorted(byImportance(rank));
  // Only a higher priority may violate a disruption budget.
  const peers = ranked.filter((pod) => pod.priority === priority && !pod.isTerminating);
  const spared = violatingPods(view, peers.toReversed());
  const lower = ranked.filter((pod) => !spared.has(pod));
  if (lower.length === 0) return NO_VICTIMS;
  const trial = node.withPods(node.pods.filter((pod) => !lower.includes(pod)));
  update(lower, -1);
  const rejection = chain.reject(trial);
  if (rejection !== undefined) {
    update(lower, 1);
    return rejection;
  }
  const running = lower.filter((pod) => !pod.isTerminating);
  const violating = violatingPods(view, running);
  const victims: PodInfo[] = [];
  for (const pod of [...violating, ...running.filter((one) => !violating.has(one))]) {
    trial.add(pod);
    update([pod], 1);
    if (chain.reject(trial) === undefined) continue;
    trial.remove(pod);
    update([pod], -1);
    victims.push(pod);
  }
  update([...victims, ...lower.filter((pod) => pod.isTerminating)], 1);
  return { node, victims, cost: costOf(victims, violating, rank) };
}

function byImportance(rank: Rank): (a: PodInfo, b: PodInfo) => number {
  return (a, b) => rank(b) - rank(a) || a.startedAt - b.startedAt || (a.key < b.key ? -1 : 1);
}

/** Returns the pods whose eviction would violate a PodDisruptionBudget if `pods` were evicted in order. */
function violatingPods(view: ClusterView, pods: readonly PodInfo[]): Set<PodInfo> {
  const evicted = new Map<PodDisruptionBudget, number>();
  const violating = new Set<PodInfo>();
  for (const one of pods) {
    for (const budget of view.budgets(one.namespace)) {
      if (!labelSelectorMatches(budget.spec?.selector, one.labels)) continue;
      // The budget already accounts for an eviction that is in progress.
      if (ownValue(budget.status?.disruptedPods, one.pod.metadata.name) !== undefined) continue;
      const count = (evicted.get(budget) ?? 0) + 1;
      evicted.set(budget, count);
      if (count > (budget.status?.disruptionsAllowed ?? 0)) violating.add(one);
    }
  }
  return violating;
}

/** Kubernetes' order: budget violations, highest priority, sum of priorities, number of victims, latest start. */
function costOf(victims: readonly PodInfo[], violating: ReadonlySet<PodInfo>, rank: Rank): number[] {
  const [first] = victims.toSorted(byImportance(rank));
  return [
    victims.filter((pod) => violating.has(pod)).length,
    first === undefined ? -Infinity : rank(first),
    // The offset makes all priorities positive, so that an additional victim never lowers the sum.
    victims.reduce((sum, { priority }) => sum + priority + 2 ** 31, 0),
    victims.length,
    -(first?.startedAt ?? 0),
  ];
}

function isLess(a: readonly number[], b: readonly number[]): boolean {
  const at = a.findIndex((value, i) => value !== b[i]);
  return at >= 0 && a[at]! < b[at]!;
}
