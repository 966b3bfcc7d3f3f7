import { ownValue } from "@trireme/base";
import { LruCache } from "./lru-cache.ts";
import type { NodeState } from "./node-state.ts";

/** A cached result has a few bytes per node, so the cache stays below 10 MB with 5,000 nodes. */
const MAX_CACHED_RESULTS = 128;

/** A number of pods per node. Nodes without such pods are omitted. */
export type PodCounts = ReadonlyMap<NodeState, number>;

/** The partition of the nodes by the values of one label. Domains are numbered from 0. */
export interface Topology {
  /** The domain of each node by its index, or -1 if the node lacks the label. */
  readonly domainOf: Int32Array;
  readonly size: number;
}

/** The existing nodes, and results computed for them. It is replaced whenever a Node changes in a relevant way. */
export class NodeSet {
  /** Sorted by name. */
  readonly all: readonly NodeState[];
  private readonly results = new LruCache<object>(MAX_CACHED_RESULTS);

  constructor(nodes: readonly NodeState[]) {
    this.all = nodes.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    for (const [index, node] of this.all.entries()) node.index = index;
  }

  /** Caches a result. `inputs` must name the computation and contain everything that it reads except the Nodes. */
  cached<T extends object>(inputs: readonly unknown[], compute: () => T): T {
    return this.results.get(JSON.stringify(inputs), compute) as T;
  }

  /**
   * Returns `compute` of each node by its index. Unlike with {@link cached}, it may read the node's pods: it is called
   * again for the nodes whose pods have changed since the last call with equal `inputs`.
   */
  map<T>(inputs: readonly unknown[], compute: (node: NodeState) => T): readonly T[] {
    const { all } = this;
    const { values, generations } = this.cached(inputs, () => ({
      values: [] as T[],
      generations: new Float64Array(all.length),
    }));
    for (let i = 0; i < all.length; i++) {
      const node = all[i]!;
      if (generations[i] === node.generation) continue;
      generations[i] = node.generation;
      values[i] = compute(node);
    }
    return values;
  }

  topology(key: string): Topology {
    return this.cached(["topology", key], () => {
      const domains = new Map<string, number>();
      const domainOf = Int32Array.from(this.all, ({ node }) => {
        const value = ownValue(node.metadata.labels, key);
        if (value === undefined) return -1;
        if (!domains.has(value)) domains.set(value, domains.size);
        return domains.get(value)!;
      });
      return { domainOf, size: domains.size };
    });
  }
}

/** A sum for each domain of a topology. */
export class DomainSums {
  readonly domainOf: Int32Array;
  readonly sums: Int32Array;
  /** The sum over all domains. */
  total = 0;

  constructor({ domainOf, size }: Topology) {
    this.domainOf = domainOf;
    this.sums = new Int32Array(size);
  }

  /** Adds to the node's domain, if it has one. */
  add({ index }: NodeState, amount: number): void {
    const domain = index < 0 ? -1 : this.domainOf[index]!;
    if (domain < 0) return;
    this.sums[domain]! += amount;
    this.total += amount;
  }

  addAll(counts: PodCounts, weight = 1): this {
    counts.forEach((count, node) => this.add(node, count * weight));
    return this;
  }

  /** Returns the sum of the node's domain, or undefined if the node lacks the label. */
  at({ index }: NodeState): number | undefined {
    const domain = this.domainOf[index]!;
    return domain < 0 ? undefined : this.sums[domain];
  }
}
