import { ownValue } from "@trireme/base";
import { LruCache } from "./lru-cache.ts";
import type { NodeState } from "./node-state.ts";

/** A cached result has a few bytes per node, so the cache stays below 10 MB with 5,000 nodes. */
const MAX_CACHED_RESULTS = 128;

/** The partition of the nodes by the values of one label. Domains are numbered from 0. */
export interface Topology {
  /** The domain of each node by its index, or -1 if the node lacks the label. */
  readonly domainOf: Int32Array;
  readonly size: number;
}

/** The existing nodes, and results computed for them. It is replaced whenever a Node changes in a relevant way. */
export class NodeSet {
  readonly id = Symbol();
  /** Sorted by name. Passes over all nodes use arrays with the same indexes, because visiting the objects is slow. */
  readonly all: readonly NodeState[];
  private readonly results = new LruCache<object>(MAX_CACHED_RESULTS);
  /** Increases for a node whenever its pods change. */
  private readonly generations: Uint32Array;

  constructor(nodes: readonly NodeState[]) {
    this.all = nodes.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    for (const [index, node] of this.all.entries()) node.index = index;
    this.generations = new Uint32Array(nodes.length).fill(1);
  }

  /** Invalidates the results of {@link map} for a node whose pods have changed. */
  touch({ index }: NodeState): void {
    if (index >= 0) this.generations[index]! += 1;
  }

  /** Caches a result. `inputs` is the cache key: the computation's name and all that it reads besides the Nodes. */
  cached<T extends object>(inputs: readonly unknown[], compute: () => T): T {
    return this.results.get(JSON.stringify(inputs), compute) as T;
  }

  /**
   * Returns the result of `compute` for each node, by node index. Unlike in {@link cached}, `compute` may read the
   * node's pods: it runs again for nodes whose pods have changed since the last call with equal `inputs`.
   */
  map<T>(inputs: readonly unknown[], compute: (node: NodeState) => T): readonly T[] {
    const { all, generations: current } = this;
    const { values, generations } = this.cached(inputs, () => ({
      values: [] as T[],
      generations: new Uint32Array(all.length),
    }));
    for (let i = 0; i < all.length; i++) {
      if (generations[i] === current[i]!) continue;
      generations[i] = current[i]!;
      values[i] = compute(all[i]!);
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
