import type { PersistentVolumeClaim, Pod } from "@trireme/api";
import type { Prng } from "@trireme/base";
import { FILTERS, type Filter } from "./filters.ts";
import { type PodContext, podContext } from "./pod-context.ts";
import { SCORERS, type Scorer } from "./scorers.ts";
import type { NodeState, Snapshot } from "./snapshot.ts";

/** Score of a feasible node: weighted points by scorer, and their sum. */
export interface NodeScore {
  readonly node: string;
  readonly total: number;
  readonly points: Readonly<Record<string, number>>;
}

/** The chosen node and the scores of all feasible nodes. */
export interface Placement {
  readonly kind: "placement";
  readonly node: string;
  readonly scores: readonly NodeScore[];
  /** Claims to bind to a volume on this node before the pod is bound. */
  readonly claims: readonly PersistentVolumeClaim[];
}

/** No node is feasible. */
export interface Unschedulable {
  readonly kind: "unschedulable";
  /** Summary, e.g. "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) were unschedulable." */
  readonly message: string;
  /** Number of nodes per reason. */
  readonly reasons: ReadonlyMap<string, number>;
  /** The filter that rejected each node and its reasons, keyed by node name. */
  readonly nodes: ReadonlyMap<string, { readonly filter: string; readonly reasons: readonly string[] }>;
}

export type ScheduleResult = Placement | Unschedulable;

/** Chooses a node for a pod. `prng` breaks ties. `_now` is reserved for time-dependent filters. */
export function schedule(snapshot: Snapshot, pod: Pod, _now: number, prng: Prng): ScheduleResult {
  const context = podContext(pod, snapshot);
  const { error, unbound } = context.volumes;
  // A PVC error is independent of the node, so report it only once.
  if (error !== undefined) return unschedulable(snapshot.nodes.length, new Map(), error);
  const filters = FILTERS.filter((filter) => filter.applies(context));
  const feasible: NodeState[] = [];
  const rejected = new Map<string, { filter: string; reasons: readonly string[] }>();
  for (const node of snapshot.nodes) {
    const filter = firstRejectingFilter(filters, context, node);
    if (filter === undefined) feasible.push(node);
    else rejected.set(node.name, { filter: filter.name, reasons: filter.explain(context, node) });
  }
  if (feasible.length === 0) return unschedulable(snapshot.nodes.length, rejected);
  const scores = scoreAll(SCORERS, context, feasible);
  const best = Math.max(...scores.map((score) => score.total));
  const winners = scores.filter((score) => score.total === best);
  const { node } = winners[prng.int(0, winners.length - 1)]!;
  return { kind: "placement", node, scores, claims: unbound.map(({ claim }) => claim) };
}

function firstRejectingFilter(filters: readonly Filter[], context: PodContext, node: NodeState): Filter | undefined {
  return filters.find((filter) => !filter.check(context, node));
}

function unschedulable(
  nodeCount: number,
  nodes: ReadonlyMap<string, { filter: string; reasons: readonly string[] }>,
  error?: string,
): Unschedulable {
  const reasons = new Map<string, number>();
  for (const node of nodes.values()) {
    for (const reason of node.reasons) reasons.set(reason, (reasons.get(reason) ?? 0) + 1);
  }
  const counted = [...reasons].map(([reason, count]) => `${count} ${reason}`).toSorted();
  const reason = nodeCount === 0 ? "no nodes are registered" : (error ?? counted.join(", "));
  return { kind: "unschedulable", message: `0/${nodeCount} nodes are available: ${reason}.`, reasons, nodes };
}

function scoreAll(scorers: readonly Scorer[], context: PodContext, nodes: readonly NodeState[]): NodeScore[] {
  const points = nodes.map((): Record<string, number> => ({}));
  for (const scorer of scorers) {
    const raw = nodes.map((node) => scorer.score(context, node));
    for (const [i, value] of normalize(raw, scorer.normalize).entries()) {
      points[i]![scorer.name] = (points[i]![scorer.name] ?? 0) + value * scorer.weight;
    }
  }
  return nodes.map((node, i) => ({
    node: node.name,
    // Round so that floating-point error does not decide ties.
    total: Math.round(Object.values(points[i]!).reduce((sum, value) => sum + value, 0)),
    points: points[i]!,
  }));
}

function normalize(raw: readonly number[], kind: Scorer["normalize"]): number[] {
  if (kind === "percent") return [...raw];
  const least = Math.min(...raw);
  const range = Math.max(...raw) - least;
  if (range === 0) return raw.map(() => 100);
  return raw.map((value) => (100 * (kind === "most" ? value - least : range - (value - least))) / range);
}
