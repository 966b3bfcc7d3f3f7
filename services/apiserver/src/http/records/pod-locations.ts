import { PODS, type Pod } from "@trireme/api";
import type { Clock } from "@trireme/base";
import { type NodeQuery, identityOf, podMatcher } from "@trireme/history";
import type { ObjectStore } from "../../registry/object-store.ts";
import type { WatchCache } from "../../storage/watch-cache.ts";

/** Maximum number of pairs of a namespace and a node whose last removal of a pod is kept. */
const MAX_REMOVALS = 10_000;
/** Allows for clock skew, and for containers that outlive the forced deletion of their pod. */
const SLACK_MS = 60_000;

export interface PodLocationsParts {
  readonly cache: Pick<WatchCache, "subscribe">;
  readonly objects: Pick<ObjectStore, "cachedIn">;
  readonly clock: Clock;
}

/** Finds the nodes that may have records for a query, so that following an application's log does not call all nodes. */
export class PodLocations {
  private readonly parts: PodLocationsParts;
  /** The time of the last removal of a pod by `<namespace>/<node>`, oldest first. */
  private readonly removals = new Map<string, number>();
  /** All removals after this time are in {@link removals}. */
  private completeSince: number;

  constructor(parts: PodLocationsParts) {
    const { cache, clock } = parts;
    this.parts = parts;
    this.completeSince = clock.now();
    cache.subscribe(PODS, {
      onEvent: ({ current, previous }) => current === undefined && previous && this.addRemoval(previous.object as Pod),
      onReset: () => (this.completeSince = clock.now()),
    });
  }

  /** Returns whether a node, by its name, may have had a selected pod since the start of the query's period. */
  filterFor(query: NodeQuery): (node: string) => boolean {
    const { namespace } = query;
    const since = (query.since ?? 0) - SLACK_MS;
    if (namespace === undefined || since < this.completeSince) return () => true;
    const matches = podMatcher(query);
    const pods = [...this.parts.objects.cachedIn(PODS, namespace)] as Pod[];
    const present = new Set(pods.filter((pod) => matches(identityOf(pod))).map(({ spec }) => spec.nodeName));
    return (node) => present.has(node) || (this.removals.get(`${namespace}/${node}`) ?? 0) >= since;
  }

  private addRemoval({ metadata, spec }: Pod): void {
    if (!spec.nodeName) return;
    const key = `${metadata.namespace}/${spec.nodeName}`;
    this.removals.delete(key);
    this.removals.set(key, this.parts.clock.now());
    if (this.removals.size <= MAX_REMOVALS) return;
    const [oldest, time] = this.removals.entries().next().value!;
    this.removals.delete(oldest);
    this.completeSince = Math.max(this.completeSince, time);
  }
}
