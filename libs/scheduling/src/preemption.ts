import { type Pod, type PodDisruptionBudget, keyOf, labelSelectorMatches } from "@trireme/api";
import type { Prng } from "@trireme/base";
import { ClusterState } from "./cluster-state.ts";
import { FILTERS } from "./filters.ts";
import { type PodContext, podContext } from "./pod-context.ts";
import type { Unschedulable } from "./schedule.ts";
import type { NodeState, Snapshot } from "./snapshot.ts";

/**
 * A node on which the pod fits once the victims are evicted. `victims` is empty if terminating pods will free enough
 * room.
 */
export interface Preemption {
  readonly node: string;
  readonly victims: readonly Pod[];
}

/** Filters whose failure preemption can resolve. */
const RESOLVABLE: ReadonlySet<string> = new Set(["NodePorts", "NodeResourcesFit"]);

/** Maximum number of candidate nodes per preemption attempt, as in Kubernetes. */
const MAX_NODES = 100;

/**
 * Chooses a node and lower-priority victims for an unschedulable pod. Like Kubernetes it prefers nodes with fewer
 * violated disruption budgets, then with victims of lower priority, then with fewer victims.
 */
export function preempt(
  snapshot: Snapshot,
  pod: Pod,
  rejected: Unschedulable,
  budgets: readonly PodDisruptionBudget[],
  prng: Prng,
): Preemption | undefined {
  if (pod.spec.preemptionPolicy === "Never") return undefined;
  const priority = priorityOf(pod);
  const candidates = snapshot.nodes.filter(
    (node) => RESOLVABLE.has(rejected.nodes.get(node.name)?.filter ?? "") && hasLowerPriority(node, priority),
  );
  const first = candidates.length > MAX_NODES ? prng.int(0, candidates.length - 1) : 0;
  const context = podContext(pod, snapshot);
  const budgetsOf = Map.groupBy(budgets, ({ metadata }) => metadata.namespace);
  let best: { found: Preemption; cost: number[] } | undefined;
  for (let i = 0; i < Math.min(candidates.length, MAX_NODES); i++) {
    const node = candidates[(first + i) % candidates.length]!;
    const victims = victimsOn(node, context, priority, budgetsOf);
    if (victims === undefined) continue;
    const cost = costOf(victims.all, victims.violating);
    if (best === undefined || isLess(cost, best.cost))
      best = { found: { node: node.name, victims: victims.all }, cost };
  }
  return best?.found;
}

function priorityOf(pod: Pod): number {
  return pod.spec.priority ?? 0;
}

function hasLowerPriority(node: NodeState, priority: number): boolean {
  for (const pod of node.pods.values()) if (isEvictable(pod, priority)) return true;
  return false;
}

/** Skip assumed pods: they are not bound yet, so evicting them would not make room. */
function isEvictable(pod: Pod, priority: number): boolean {
  return priorityOf(pod) < priority && (pod.spec.nodeName ?? "") !== "";
}

type Budgets = ReadonlyMap<string | undefined, readonly PodDisruptionBudget[]>;

/**
 * Returns the least important victims that make room for the pod, or undefined if evicting all candidates is not
 * enough.
 */
function victimsOn(
  node: NodeState,
  context: PodContext,
  priority: number,
  budgets: Budgets,
): { all: Pod[]; violating: number } | undefined {
  const trial = new ClusterState();
  trial.setNode(node.node);
  const evictable: Pod[] = [];
  for (const pod of node.pods.values()) {
    if (pod.metadata.deletionTimestamp !== undefined) continue;
    if (isEvictable(pod, priority)) evictable.push(pod);
    else trial.assume(pod, node.name);
  }
  const filters = FILTERS.filter((filter) => filter.applies(context));
  const fits = (): boolean => filters.every((filter) => filter.check(context, trial.snapshot().nodes[0]!));
  if (!fits()) return undefined;
  evictable.sort(byImportance);
  const protectedPods = violatingPods(evictable, budgets);
  const all: Pod[] = [];
  // Reprieve as many pods as possible: first those whose eviction would violate a PDB, then the rest by importance.
  for (const pod of [...protectedPods, ...evictable.filter((one) => !protectedPods.has(one))]) {
    trial.assume(pod, node.name);
    if (fits()) continue;
    trial.forget(keyOf(pod));
    all.push(pod);
  }
  return { all, violating: all.filter((pod) => protectedPods.has(pod)).length };
}

function byImportance(a: Pod, b: Pod): number {
  return priorityOf(b) - priorityOf(a) || startOf(a) - startOf(b);
}

function startOf(pod: Pod): number {
  return Date.parse(pod.status?.startTime ?? "") || 0;
}

/** Returns the pods whose eviction would violate a PodDisruptionBudget if `pods` were evicted in order. */
function violatingPods(pods: readonly Pod[], budgets: Budgets): Set<Pod> {
  const evicted = new Map<PodDisruptionBudget, number>();
  const violating = new Set<Pod>();
  for (const pod of pods) {
    for (const budget of budgets.get(pod.metadata.namespace) ?? []) {
      if (!labelSelectorMatches(budget.spec?.selector, pod.metadata.labels ?? {})) continue;
      const count = (evicted.get(budget) ?? 0) + 1;
      evicted.set(budget, count);
      if (count > (budget.status?.disruptionsAllowed ?? 0)) violating.add(pod);
    }
  }
  return violating;
}

/** Returns the cost of evicting `victims` as a tuple that is compared lexicographically. Lower is better. */
function costOf(victims: readonly Pod[], violating: number): number[] {
  const priorities = victims.map(priorityOf);
  const highest = Math.max(...priorities);
  const starts = victims.filter((pod) => priorityOf(pod) === highest).map(startOf);
  return [violating, highest, priorities.reduce((sum, one) => sum + one, 0), victims.length, -Math.min(...starts)];
}

function isLess(a: readonly number[], b: readonly number[]): boolean {
  const at = a.findIndex((value, i) => value !== b[i]);
  return at >= 0 && a[at]! < b[at]!;
}
