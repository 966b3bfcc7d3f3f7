/**
 * Ports on which the cluster's own processes listen. Services and host ports cannot use them.
 * `services/node-agent/src/traffic/DESIGN.md` lists their purposes.
 */
import { type Ipv4, type Port, isUnicastIpv4 } from "./address.ts";

/** UDP port for VXLAN traffic between nodes. */
export const VXLAN_PORT = 4789;
/** UDP port for WireGuard traffic between nodes. Avoids the default WireGuard port, which a VPN may already use. */
export const WIREGUARD_PORT = 51_871;
/** UDP port of the monitor, on servers and nodes. */
export const MONITOR_PORT = 10_252;
/** TCP port on which a server gives nodes access to the backup directory or bucket. */
export const BACKUP_GATEWAY_PORT = 10_253;
/** UDP port from which an agent pings the monitors to elect the holder of the virtual IP. */
export const ELECTION_PORT = 10_254;

export interface ProtocolPort {
  readonly protocol: "tcp" | "udp";
  readonly port: number;
}

const tcp = (port: number): ProtocolPort => ({ protocol: "tcp", port });
const udp = (port: number): ProtocolPort => ({ protocol: "udp", port });

const MONITOR = udp(MONITOR_PORT);
/** Internal server ports: store clients and peers, NATS clients and routes, backups, the monitor. Closed to pods. */
export const PRIVATE_SERVER_PORTS = [...[2379, 2380, 4222, 6222, BACKUP_GATEWAY_PORT].map(tcp), MONITOR];
/** Internal node ports: the agent's gRPC API, the overlay tunnels, the election and the monitor. Closed to pods. */
export const PRIVATE_NODE_PORTS = [tcp(10_251), udp(VXLAN_PORT), udp(WIREGUARD_PORT), udp(ELECTION_PORT), MONITOR];
const PRIVATE_PORTS = [...new Set([...PRIVATE_SERVER_PORTS, ...PRIVATE_NODE_PORTS])];

/** TCP ports that the ingress proxy listens on. Clients connect through its Service, on ports 80 and 443. */
export const INGRESS_PORTS = { http: 10_880, https: 10_843 } as const;

/** Metrics and health ports that are used only on servers. */
const SERVER_PAGE_PORTS: readonly number[] = [2381, 2382, 6445, 7777, 8443, 10_257, 10_259];
/** Metrics and health ports of a node's DNS server and agent. */
const NODE_PAGE_PORTS: readonly number[] = [9153, 10_250];

/** The ports that Prometheus scrapes, other than that of the API. */
export const METRICS_PORTS: readonly ProtocolPort[] = [...SERVER_PAGE_PORTS, ...NODE_PAGE_PORTS].map(tcp);

/** The ports that admit only the cluster's members: all but those of the API. */
export const MEMBER_PORTS: Readonly<Record<"server" | "node", readonly ProtocolPort[]>> = {
  server: [...PRIVATE_SERVER_PORTS, ...SERVER_PAGE_PORTS.map(tcp)],
  node: [...PRIVATE_NODE_PORTS, ...[...NODE_PAGE_PORTS, 53, ...Object.values(INGRESS_PORTS)].map(tcp), udp(53)],
};

/** The ports of the APIs and of SSH. */
const PUBLIC_PORTS = [6443, 6444, 22].map(tcp);

export const CLUSTER_PORTS: readonly ProtocolPort[] = [
  ...new Set([...MEMBER_PORTS.server, ...MEMBER_PORTS.node, ...PUBLIC_PORTS]),
];

/** Returns whether the list contains the port. The protocol is case-insensitive. */
export function includesPort(list: readonly ProtocolPort[], protocol: string, port: number): boolean {
  const name = protocol.toLowerCase();
  return list.some((one) => one.port === port && one.protocol === name);
}

/** Returns whether the port is used by a cluster component. */
export function isClusterPort(protocol: string, port: number): boolean {
  return includesPort(CLUSTER_PORTS, protocol, port);
}

/** Returns whether the port is reserved and cannot be a `hostPort`. Server-only metrics ports are allowed. */
export function isReservedHostPort(protocol: string, port: number): boolean {
  return isClusterPort(protocol, port) && !SERVER_PAGE_PORTS.includes(port);
}

/**
 * Returns the reason why a user's request must not be proxied to this address, or undefined if it is allowed. Users may
 * reach the same addresses as pods. `isMachine` reports whether an address belongs to a server or node.
 */
export function proxyProblem(address: Ipv4, port: Port, isMachine: (address: string) => boolean): string | undefined {
  if (!isUnicastIpv4(address)) return `address not allowed: ${address} is local to a machine`;
  if (!includesPort(PRIVATE_PORTS, "tcp", port) || !isMachine(address)) return undefined;
  return `address not allowed: port ${port} of a server or node is reserved for the cluster itself`;
}
