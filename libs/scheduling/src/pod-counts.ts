import type { NodeSet, Topology } from "./node-set.ts";
import type { NodeState } from "./node-state.ts";

/** A number of pods per node. */
export class PodCounts {
  /** Omits the nodes without such pods. */
  readonly byNode = new Map<NodeState, number>();
  /** The same counts by node index. `id` identifies the NodeSet without retaining its caches. */
  private dense: { readonly id: symbol; readonly counts: Int32Array } | undefined;

  add(node: NodeState, by: number): void {
    const count = (this.byNode.get(node) ?? 0) + by;
    if (count === 0) this.byNode.delete(node);
    else this.byNode.set(node, count);
    if (this.dense !== undefined && node.index >= 0) this.dense.counts[node.index] = count;
  }

  byIndex({ id, all }: NodeSet): Int32Array {
    if (this.dense?.id !== id) {
      const counts = new Int32Array(all.length);
      for (const [{ index }, count] of this.byNode) if (index >= 0) counts[index] = count;
      this.dense = { id, counts };
    }
    return this.dense.counts;
  }
}

/** A sum for each domain of a topology. Nodes are identified by their index. */
export class DomainSums {
  readonly domainOf: Int32Array;
  readonly sums: Int32Array;
  /** The sum over all domains. */
  total = 0;
  private readonly nodes: NodeSet;
  private readonly countedIn: Int32Array;

  /** `countedIn` maps nodes to domains like `domainOf`, but also has -1 for nodes whose pods do not count. */
  constructor(nodes: NodeSet, { domainOf, size }: Topology, countedIn = domainOf) {
    this.nodes = nodes;
    this.domainOf = domainOf;
    this.countedIn = countedIn;
    this.sums = new Int32Array(size);
  }

  add(index: number, amount: number): void {
    const domain = this.countedIn[index]!;
    if (domain < 0) return;
    this.sums[domain]! += amount;
    this.total += amount;
  }

  addAll(pods: PodCounts, weight = 1): this {
    const counts = pods.byIndex(this.nodes);
    for (let index = 0; index < counts.length; index++) {
      if (counts[index] !== 0) this.add(index, counts[index]! * weight);
    }
    return this;
  }

  /** Returns the sum of the node's domain, or undefined if the node lacks the label. */
  at(index: number): number | undefined {
    const domain = this.domainOf[index]!;
    return domain < 0 ? undefined : this.sums[domain];
  }
}
