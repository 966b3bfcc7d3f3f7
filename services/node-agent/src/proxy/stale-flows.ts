import { type PortRule, allTargets } from "./service-rules.ts";

/** Maximum conntrack invocations per rule update. Each one scans the whole conntrack table. */
const MAX_RUNS = 16;
/** Maximum number of queued Service changes. */
const MAX_QUEUED = 1000;

/** Command-line arguments that select conntrack entries. */
type Filter = readonly string[];

/**
 * Queues conntrack cleanup for removed UDP endpoints. UDP flows never close, so clients would otherwise keep sending to
 * the old endpoint.
 */
export class StaleFlowQueue {
  /** One filter list per Service change. Shortest first, so that a large Service does not delay others. */
  private changes: Filter[][] = [];

  get isEmpty(): boolean {
    return this.changes.length === 0;
  }

  /** Queues the flows made stale by a rule change. Returns the number of changes dropped because the queue is full. */
  add(before: readonly PortRule[], after: readonly PortRule[]): number {
    const now = Map.groupBy(after, ({ clusterIP }) => clusterIP);
    for (const [ip, rules] of Map.groupBy(before, ({ clusterIP }) => clusterIP)) {
      const filters = staleFlows(rules, now.get(ip) ?? []);
      if (filters.length > 0) this.changes.push(filters);
    }
    this.changes = this.changes.toSorted((a, b) => a.length - b.length);
    return this.changes.splice(MAX_QUEUED).length;
  }

  /** Dequeues up to MAX_RUNS filters. */
  take(): Filter[] {
    const taken: Filter[] = [];
    for (const filters of this.changes) taken.push(...filters.splice(0, MAX_RUNS - taken.length));
    this.changes = this.changes.filter((filters) => filters.length > 0);
    return taken;
  }
}

/**
 * Returns conntrack filters that match flows to a Service's removed UDP endpoints. If too many filters would be needed,
 * returns broader ones that also match healthy flows, which are then rebalanced on their next packet. Pure.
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
  const remaining = new Set(after.flatMap(({ fallback = [] }) => fallback));
  for (const { clusterIP, fallback = [] } of before) {
    const removed = fallback.filter((ip) => !remaining.has(ip));
    if (removed.length > 0) stale.push({ removed, filters: [["--orig-dst", clusterIP]] });
  }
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
