import { type PortRule, allTargets } from "./service-rules.ts";

/** Maximum number of conntrack runs per update of the rules. Each run scans all flows of the node. */
const MAX_RUNS = 16;
/** Maximum number of queued changes of Services. */
const MAX_QUEUED = 1000;

/** Arguments of conntrack that select flows. */
type Filter = readonly string[];

/** Queue of the flows to removed UDP endpoints. UDP flows never close, so their clients would stay pinned. */
export class StaleFlowQueue {
  /** The filters of each change of a Service. Shortest first, so that a large Service does not delay others. */
  private changes: Filter[][] = [];

  get isEmpty(): boolean {
    return this.changes.length === 0;
  }

  /** Queues the flows that a change of rules makes stale. Returns the number of changes that exceed the limit. */
  add(before: readonly PortRule[], after: readonly PortRule[]): number {
    const now = Map.groupBy(after, ({ clusterIP }) => clusterIP);
    for (const [ip, rules] of Map.groupBy(before, ({ clusterIP }) => clusterIP)) {
      const filters = staleFlows(rules, now.get(ip) ?? []);
      if (filters.length > 0) this.changes.push(filters);
    }
    this.changes = this.changes.toSorted((a, b) => a.length - b.length);
    return this.changes.splice(MAX_QUEUED).length;
  }

  /** Removes and returns the filters for one update. */
  take(): Filter[] {
    const taken: Filter[] = [];
    for (const filters of this.changes) taken.push(...filters.splice(0, MAX_RUNS - taken.length));
    this.changes = this.changes.filter((filters) => filters.length > 0);
    return taken;
  }
}

/**
 * Returns the filters for the flows to one Service's UDP endpoints in `before` that are not in `after`. If that takes too
 * many, they also select the flows to its remaining endpoints, whose next packet selects an endpoint again. Pure.
 */
export function staleFlows(before: readonly PortRule[], after: readonly PortRule[]): Filter[] {
  const idOf = ({ key, port, protocol }: PortRule): string => `${key}/${protocol}/${port}`;
  const addressesOf = (rule?: PortRule): Set<string> => new Set(rule && allTargets(rule).map(({ ip }) => ip));
  const now = new Map(after.map((rule) => [idOf(rule), rule]));
  const stale = before.flatMap((rule) => {
    if (rule.protocol !== "udp") return [];
    const kept = addressesOf(now.get(idOf(rule)));
    const removed = [...addressesOf(rule)].filter((ip) => !kept.has(ip));
    return removed.length === 0 ? [] : [{ removed, filters: destinationsOf(rule) }];
  });
  if (stale.reduce((sum, { filters, removed }) => sum + filters.length * removed.length, 0) > MAX_RUNS) {
    return [["--orig-dst", before[0]!.clusterIP], ...stale.flatMap(({ filters }) => filters.slice(1))];
  }
  return stale.flatMap(({ filters, removed }) =>
    removed.flatMap((ip) => filters.map((one) => [...one, "--reply-src", ip])),
  );
}

/** Returns a filter for each address of a Service port, the cluster IP first. */
function destinationsOf({ clusterIP, externalIPs, loadBalancerIPs, nodePort, port }: PortRule): Filter[] {
  const filters = [clusterIP, ...externalIPs, ...loadBalancerIPs].map((ip) => [
    "--orig-dst",
    ip,
    "--orig-port-dst",
    `${port}`,
  ]);
  return nodePort === undefined ? filters : [...filters, ["--orig-port-dst", `${nodePort}`]];
}
