import type { Ipv4, Port } from "@trireme/api";
import type { Front } from "../network/half-open.ts";
import type { Target } from "./endpoints.ts";
import type { NodeNetwork } from "./node-network.ts";
import { type PortRule, allTargets } from "./service-rules.ts";

/** Maximum conntrack invocations for one change, and in one batch. Each one scans the whole conntrack table. */
const MAX_RUNS = 16;
/** Maximum number of queued Service changes. */
const MAX_QUEUED = 1000;

/** Command-line arguments that select conntrack entries. */
type Filter = readonly string[];

/**
 * Queues conntrack cleanup for changed UDP rules. UDP flows never close, so clients would otherwise keep sending to the
 * old endpoint.
 */
export class StaleFlowQueue {
  /** One filter list per Service change. Shortest first, so that a large Service does not delay others. */
  private changes: Filter[][] = [];

  get isEmpty(): boolean {
    return this.changes.length === 0;
  }

  /** Queues the flows made stale by a rule change. Returns the number of changes dropped because the queue is full. */
  add(before: readonly PortRule[], after: readonly PortRule[]): number {
    const earlier = Map.groupBy(before, ({ clusterIP }) => clusterIP);
    const now = Map.groupBy(after, ({ clusterIP }) => clusterIP);
    for (const ip of new Set([...earlier.keys(), ...now.keys()])) {
      const old = earlier.get(ip) ?? [];
      const next = now.get(ip) ?? [];
      const filters = [...staleFlows(old, next), ...untranslatedFlows(old, next)];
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
  const now = destinationsOf(after);
  const stale = [...destinationsOf(before)].flatMap(([key, { filter, ip, targets }]) => {
    const replies = removedTargets(targets, now.get(key)?.targets ?? []);
    return replies.length === 0 ? [] : [{ filter, ip, replies }];
  });
  const remaining = new Set(after.flatMap(({ fallback = [] }) => fallback.map(({ ip }) => ip)));
  for (const { clusterIP, fallback = [] } of before) {
    const replies = fallback.filter(({ ip }) => !remaining.has(ip)).map(({ ip }) => ["--reply-src", ip]);
    if (replies.length > 0) stale.push({ filter: ["--orig-dst", clusterIP], ip: clusterIP, replies });
  }
  if (stale.reduce((sum, { replies }) => sum + replies.length, 0) > MAX_RUNS) {
    const { clusterIP } = before[0]!;
    return [["--orig-dst", clusterIP], ...stale.filter(({ ip }) => ip !== clusterIP).map(({ filter }) => filter)];
  }
  return stale.flatMap(({ filter, replies }) => replies.map((reply) => [...filter, ...reply]));
}

/**
 * Returns filters for the flows that began before a destination had targets. The kernel translates only the first
 * packet of a flow, so these would never reach the Service. Translated flows do not match. Pure.
 */
function untranslatedFlows(before: readonly PortRule[], after: readonly PortRule[]): Filter[] {
  const earlier = destinationsOf(before);
  return [...destinationsOf(after)]
    .filter(([key]) => !earlier.has(key))
    .map(([, { filter, ip, port }]) => [...filter, ...(ip ? ["--reply-src", ip] : ["--reply-port-src", `${port}`])]);
}

/**
 * Returns the addresses of the Services that lead to a primary, by Service port. A Service without a target has none,
 * since its primary may still work. Pure.
 */
export function primaryFronts(rules: readonly PortRule[], network: NodeNetwork): Map<string, Front> {
  const fronts = new Map<string, Front>();
  const own = network.addresses ?? (network.address === undefined ? [] : [network.address]);
  for (const rule of rules.filter(({ hasPrimary, protocol }) => hasPrimary && protocol === "tcp")) {
    const backends = allTargets(rule).map(({ ip }) => ip);
    const external = new Set([...rule.externalIPs, ...rule.loadBalancerIPs, ...(rule.isOnAllAddresses ? own : [])]);
    const { nodePort } = rule;
    const addresses = [
      { ip: rule.clusterIP },
      ...[...external].map((ip) => ({ ip, port: rule.port })),
      ...(nodePort === undefined ? [] : own.map((ip) => ({ ip, port: nodePort }))),
    ];
    if (backends.length > 0) fronts.set(rule.key, { addresses, backends });
  }
  return fronts;
}

/** Returns filters for the replies of removed targets, with the port only if the address is still a target. */
function removedTargets(before: readonly Target[], after: readonly Target[]): Filter[] {
  const kept = Map.groupBy(after, ({ ip }) => ip);
  const filters = before.flatMap(({ ip, port }): Filter[] => {
    const same = kept.get(ip);
    if (same === undefined) return [["--reply-src", ip]];
    return same.some((one) => one.port === port) ? [] : [["--reply-src", ip, "--reply-port-src", `${port}`]];
  });
  return [...new Map(filters.map((filter) => [filter.join(), filter])).values()];
}

/** An address and port of a Service, or a node port. */
interface Destination {
  readonly ip: Ipv4 | undefined;
  readonly port: Port;
  readonly filter: Filter;
  readonly targets: readonly Target[];
}

/** Returns the UDP destinations that have targets, by address and port. */
function destinationsOf(rules: readonly PortRule[]): ReadonlyMap<string, Destination> {
  const out = new Map<string, Destination>();
  const add = (ip: Ipv4 | undefined, port: Port, targets: readonly Target[]): void => {
    const filter = [...(ip ? ["--orig-dst", ip] : []), "--orig-port-dst", `${port}`];
    if (targets.length > 0) out.set(`${ip}:${port}`, { ip, port, filter, targets });
  };
  for (const rule of rules.filter(({ protocol }) => protocol === "udp")) {
    const all = allTargets(rule);
    add(rule.clusterIP, rule.port, rule.targets);
    for (const ip of [...rule.externalIPs, ...rule.loadBalancerIPs]) add(ip, rule.port, all);
    if (rule.isOnAllAddresses) add(undefined, rule.port, all);
    if (rule.nodePort !== undefined) add(undefined, rule.nodePort, all);
  }
  return out;
}
