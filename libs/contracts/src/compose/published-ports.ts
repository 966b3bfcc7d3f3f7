/** The ports that Services and Ingresses occupy on the nodes, and their conflicts. Pure. */
import {
  HOST_IP,
  HOST_SOCKETS,
  LOOPBACK_PORTS,
  type Node,
  type Service,
  type ServicePort,
  includesPort,
  isClusterPort,
  parseIpv4,
} from "@trireme/api";

export const ANY_ADDRESS = "0.0.0.0";
export const LOOPBACK = "127.0.0.1";

/** Legacy annotation for `loadBalancerSourceRanges`, used if the field is empty. */
export const SOURCE_RANGES = "service.beta.kubernetes.io/load-balancer-source-ranges";

export interface BoundPort {
  /** In lower case. */
  readonly protocol: string;
  readonly address: string;
  readonly port: number;
}

export interface Listener extends BoundPort {
  /** Empty if unknown. */
  readonly program: string;
}

/** Bound the size of a Node, and the work that a compromised one causes. The lowest ports are reported. */
export const MAX_HOST_LISTENERS = 256;
export const MAX_HOST_ADDRESSES = 32;

export interface HostSockets {
  /** The IPv4 addresses of the machine, without loopback. The first is its address in the cluster. */
  readonly addresses: readonly string[];
  /** Its IPv6 addresses, without loopback and link-local ones. Agents of 0.5.0 report none. */
  readonly ipv6Addresses?: readonly string[];
  /** The sockets of programs other than Trireme. */
  readonly listeners: readonly Listener[];
}

/** Only the canonical form, so that equal addresses have equal texts. */
export const isLoopback = (address: string): boolean =>
  (address.startsWith("127.") && parseIpv4(address) === address) || address === "::1";

/** The cluster ports that a Service with {@link HOST_IP} may have on a node where no other program listens on them. */
export const SHAREABLE_PORTS = [
  { protocol: "tcp", port: 22 },
  { protocol: "tcp", port: 53 },
  { protocol: "udp", port: 53 },
  { protocol: "tcp", port: 8443 },
] as const;

export const isShareablePort = (protocol: string, port: number): boolean =>
  includesPort(SHAREABLE_PORTS, protocol, port);

/** Returns whether no Service can have the port. A socket on 127.0.0.1:22 would keep sshd from starting. */
export function isUnavailable({ address, port, protocol }: BoundPort): boolean {
  return isClusterPort(protocol, port) && (!isShareablePort(protocol, port) || (port === 22 && isLoopback(address)));
}

/** The ports that the nodes serve while any Ingress exists. */
export const INGRESS_BINDINGS: readonly BoundPort[] = [80, 443].map((port) => ({
  protocol: "tcp",
  address: ANY_ADDRESS,
  port,
}));

/** Returns the ports that a Service requests on the nodes. `index` refers to `spec.ports`. */
export function boundPortsOf({ metadata, spec }: Service): (BoundPort & { readonly index: number })[] {
  const hostIp = metadata.annotations?.[HOST_IP] ?? "";
  const addresses = [
    ...(spec.type === "LoadBalancer" && !spec.loadBalancerClass ? [ANY_ADDRESS] : []),
    ...(isLoopback(hostIp) ? [hostIp] : []),
    ...(spec.externalIPs ?? []),
  ];
  return (spec.ports ?? []).flatMap(({ nodePort, port, protocol = "TCP" }, index) => {
    const common = { protocol: protocol.toLowerCase(), index };
    const own = addresses.map((address) => ({ ...common, address, port }));
    return nodePort ? [...own, { ...common, address: ANY_ADDRESS, port: nodePort }] : own;
  });
}

/**
 * Whether a load balancer may serve a port. The controller lists the ports that it has allocated on the nodes in the
 * status. A status from a pool or another controller lists none, and covers all ports of the spec.
 */
export function isAllocated({ spec, status }: Service, { port, protocol = "TCP" }: ServicePort): boolean {
  const ingress = status?.loadBalancer?.ingress?.[0];
  if (spec.type !== "LoadBalancer" || ingress === undefined) return false;
  const listed = ingress.ports ?? [];
  return listed.length === 0 || listed.some((one) => one.port === port && one.protocol === protocol);
}

/** Returns the ports that a Service with {@link HOST_IP} requests on loopback. As in Docker, 0.0.0.0 includes 127.0.0.1. */
export function loopbackPortsOf(service: Service): ReturnType<typeof boundPortsOf> {
  if (!service.metadata.annotations?.[HOST_IP]) return [];
  return boundPortsOf(service)
    .map((port) => (service.spec.type === "ClusterIP" ? port : { ...port, address: LOOPBACK }))
    .filter((port) => isLoopback(port.address) && port.protocol !== "sctp" && !isUnavailable(port))
    .filter((port) => allowsLoopback(service, port));
}

/** Whether {@link LOOPBACK_PORTS} permits a port on loopback. */
export function allowsLoopback({ metadata }: Service, port: BoundPort): boolean {
  return metadata.annotations?.[LOOPBACK_PORTS]?.split(",").includes(formatBoundPort(port)) ?? true;
}

export function overlaps(a: BoundPort, b: BoundPort): boolean {
  const sharesAddress = a.address === b.address || a.address === ANY_ADDRESS || b.address === ANY_ADDRESS;
  return a.port === b.port && a.protocol === b.protocol && sharesAddress;
}

/** Formats a port as `80/TCP` or `127.0.0.1:80/TCP`. */
export function formatBoundPort({ address, port, protocol }: BoundPort): string {
  const host = address === ANY_ADDRESS ? "" : address.includes(":") ? `[${address}]:` : `${address}:`;
  return `${host}${port}/${protocol.toUpperCase()}`;
}

/** Returns the report of a node's agent. Undefined if it is malformed, or if the agent is older than 0.3. */
export function hostSocketsOf({ metadata }: Node): HostSockets | undefined {
  try {
    const { addresses, ipv6Addresses, listeners } = JSON.parse(
      metadata.annotations?.[HOST_SOCKETS] ?? "",
    ) as HostSockets;
    return {
      addresses: addresses.slice(0, MAX_HOST_ADDRESSES).map(String),
      ...(ipv6Addresses && { ipv6Addresses: ipv6Addresses.slice(0, MAX_HOST_ADDRESSES).map(String) }),
      listeners: listeners.slice(0, MAX_HOST_LISTENERS).map(({ address, port, program, protocol }) => ({
        address: String(address),
        port: Number(port),
        program,
        protocol: String(protocol),
      })),
    };
  } catch {
    return undefined;
  }
}

/**
 * Returns the listener that a port would take traffic from. A port on 0.0.0.0 needs only 127.0.0.1 and the given
 * addresses of the node. A program keeps any other address that it has bound, as systemd-resolved does 127.0.0.53.
 */
export function listenerOn(
  wanted: BoundPort,
  listeners: readonly Listener[],
  nodeAddresses: readonly string[],
): Listener | undefined {
  const addresses = [ANY_ADDRESS, LOOPBACK, wanted.address];
  return listeners.find(
    (one) => overlaps(one, wanted) && (addresses.includes(one.address) || nodeAddresses.includes(one.address)),
  );
}

export const addressesOfNode = ({ status }: Node): string[] => (status?.addresses ?? []).map(({ address }) => address);

/** Starts the warnings with which the apiserver reports a conflict to users who cannot list other namespaces. */
export const PORT_CONFLICT = "port conflict: ";
