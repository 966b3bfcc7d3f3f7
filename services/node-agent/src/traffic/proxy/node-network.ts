import {
  type EndpointSlice,
  type Ipv4,
  type Ipv4Cidr,
  type Port,
  PRIVATE_NODE_PORTS,
  PRIVATE_SERVER_PORTS,
  type Service,
  includesPort,
  ipv4Contains,
  parseIpv4,
} from "@trireme/api";
import { isInPool } from "@trireme/contracts";

/** Addresses of the cluster's machines and pods. */
export interface NodeNetwork {
  /** Address of this node. */
  readonly address?: Ipv4;
  /** All addresses of this machine, without those of loopback and of the pod network. */
  readonly addresses?: readonly Ipv4[];
  /** Public address that NAT translates to `address`. */
  readonly externalAddress?: Ipv4;
  /** Zone of this node. */
  readonly zone?: string;
  /** Pod CIDR of this node, once it is assigned. */
  readonly podCidr?: Ipv4Cidr;
  /** Pod CIDRs of all nodes. Traffic between them is not masqueraded. */
  readonly podCidrs: readonly Ipv4Cidr[];
  /** Whether pods may connect to the cloud's metadata service. */
  readonly allowsMetadata?: boolean;
  /** The setting `services.load-balancer`. */
  readonly loadBalancer?: string;
  /** The setting `network.virtual-ip`, and the servers that receive its connections to the API. */
  readonly virtualIp?: { readonly ip: Ipv4; readonly servers: readonly Ipv4[] };
  /** Whether this node is excluded from load balancers. */
  readonly isExcluded?: boolean;
  readonly servers: readonly Ipv4[];
  readonly nodes: readonly Ipv4[];
  /** The names of the nodes whose endpoints are skipped, so that clients get a reset instead of a timeout. */
  readonly deadNodes?: readonly string[];
  /** The cluster ports of this machine that a Service may share, as `address . protocol . port`. */
  readonly freePorts?: readonly string[];
  /** The ports that other programs have bound on one further address of this machine, in the same form. */
  readonly foreignPorts?: readonly string[];
  /** The HTTP ports of Services for which this node's haproxy has backends, by {@link proxiedKey}. */
  readonly proxiedPorts?: readonly string[];
}

/** Has the namespace, since another one may take a released cluster IP before haproxy has dropped its backend. */
export const proxiedKey = ({ metadata, spec }: Service, port: Port): string =>
  `${metadata.namespace}/${spec.clusterIP}:${port}`;

export const NO_NETWORK: NodeNetwork = { podCidrs: [], servers: [], nodes: [] };

export function isPodAddress({ podCidrs }: NodeNetwork, address: Ipv4): boolean {
  return podCidrs.some((cidr) => ipv4Contains(cidr, address));
}

/**
 * Returns the ready servers of the slice `default/kubernetes`, or all if none is ready. A ready server selects only
 * itself, so its API does not wait until the slice has dropped a dead server. Unless the API is published, no other
 * server is a target: a forwarded connection has a node's address, and would bypass that server's firewall.
 */
export function apiTargets(
  slice: EndpointSlice | undefined,
  own: Ipv4 | undefined,
  mode: "holder" | "published",
): Ipv4[] {
  const endpoints = slice?.endpoints ?? [];
  const ready = endpoints.filter(({ conditions }) => conditions?.ready);
  const all = (ready.length > 0 ? ready : endpoints).flatMap(({ addresses }) => parseIpv4(addresses?.[0]) ?? []);
  if (own !== undefined && all.includes(own)) return [own];
  return mode === "published" ? all : [];
}

/** Whether the address is in the load balancer pool, or the virtual IP. The address of a machine never counts as one. */
export function isPoolAddress({ loadBalancer = "", nodes, servers, virtualIp }: NodeNetwork, address: Ipv4): boolean {
  return (
    (address === virtualIp?.ip || isInPool(loadBalancer, address)) &&
    !nodes.includes(address) &&
    !servers.includes(address)
  );
}

/** Whether only the cluster's machines may connect to this port. */
export function isPrivatePort({ servers, nodes }: NodeNetwork, address: Ipv4, protocol: string, port: Port): boolean {
  return (
    (includesPort(PRIVATE_SERVER_PORTS, protocol, port) && servers.includes(address)) ||
    (includesPort(PRIVATE_NODE_PORTS, protocol, port) && nodes.includes(address))
  );
}
