import { type Node, type Service, internalIpv4, isNodeReady } from "@trireme/api";

/** The result of one health check. A `slow` server has timed out, but has sent data to its clients. */
export type CheckResult = "ready" | "notReady" | "refused" | "slow" | "timeout";

/** Health state of one server. */
export interface ServerHealth {
  /** Whether the server receives new connections. */
  readonly inRotation: boolean;
  readonly timeouts: number;
}

/** Initial state of a server, before its first health check. */
export const UNKNOWN_HEALTH: ServerHealth = { inRotation: false, timeouts: 0 };

/** Consecutive timeouts after which a server is considered hung: 10 s, or up to 40 s if it has been slow recently. */
const MAX_TIMEOUTS = 20;

/**
 * Returns the new state after a health check. A late server leaves the rotation only if another one remains in it.
 * `resetConnections` is set for a hung server if another server is ready, so that clients fail over. Other failures
 * need no reset: an unready server still serves its watches, and one that refuses connections has none left open.
 */
export function decideHealth(
  health: ServerHealth,
  result: CheckResult,
  isAnotherReady: boolean,
): { readonly health: ServerHealth; readonly resetConnections: boolean } {
  switch (result) {
    case "ready":
      return { health: { inRotation: true, timeouts: 0 }, resetConnections: false };
    case "notReady":
    case "refused":
      return { health: { inRotation: false, timeouts: 0 }, resetConnections: false };
    case "slow":
    case "timeout": {
      const timeouts = result === "slow" ? 0 : health.timeouts + 1;
      const resetConnections = timeouts >= MAX_TIMEOUTS && isAnotherReady;
      const inRotation = health.inRotation && !isAnotherReady;
      return { health: { inRotation, timeouts: resetConnections ? 0 : timeouts }, resetConnections };
    }
  }
}

/** Returns the ports of a protocol to forward: NodePorts, and ports of LoadBalancer Services with an ingress address. */
export function nodePortsOf(services: readonly Service[], wanted = "TCP"): ReadonlySet<number> {
  const ports = new Set<number>();
  for (const service of services) {
    const type = service.spec?.type;
    if (type !== "NodePort" && type !== "LoadBalancer") continue;
    const isBalanced =
      type === "LoadBalancer" && !service.spec.loadBalancerClass && service.status?.loadBalancer?.ingress?.length;
    for (const { nodePort, port, protocol = "TCP" } of service.spec?.ports ?? []) {
      if (protocol !== wanted) continue;
      if (nodePort !== undefined && nodePort > 0) ports.add(nodePort);
      if (isBalanced && port !== undefined) ports.add(port);
    }
  }
  return ports;
}

/** A node that receives NodePort connections. */
export interface NodeTarget {
  readonly name: string;
  readonly address: string;
}

/** The Ready nodes, or all nodes if none is Ready. */
export function readyNodesOf(nodes: readonly Node[]): readonly NodeTarget[] {
  const known = nodes.flatMap((node) => {
    const address = internalIpv4(node);
    return address === undefined ? [] : [{ name: node.metadata.name ?? "", address, isReady: isNodeReady(node) }];
  });
  const ready = known.filter((node) => node.isReady);
  return (ready.length > 0 ? ready : known).map(({ name, address }) => ({ name, address }));
}

/** How long a node is tried last after a failed connection. By then, a dead node should be marked NotReady. */
const AVOID_AFTER_FAILURE_MS = 5_000;

/** Returns the nodes in round-robin order, with recently failed nodes moved to the end. */
export function orderNodes(
  nodes: readonly NodeTarget[],
  turn: number,
  failedAt: ReadonlyMap<string, number>,
  now: number,
): NodeTarget[] {
  const rotated = nodes.map((_, i) => nodes[(turn + i) % nodes.length] as NodeTarget);
  const preferred = (node: NodeTarget): boolean =>
    now - (failedAt.get(node.name) ?? Number.NEGATIVE_INFINITY) > AVOID_AFTER_FAILURE_MS;
  return [...rotated.filter(preferred), ...rotated.filter((node) => !preferred(node))];
}
