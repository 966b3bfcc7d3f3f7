import {
  type Ipv4,
  type Ipv4Cidr,
  type Port,
  PRIVATE_NODE_PORTS,
  PRIVATE_SERVER_PORTS,
  includesPort,
  ipv4Contains,
} from "@trireme/api";
import { isInPool } from "@trireme/extensions";

/** Addresses of the cluster's machines and pods. */
export interface NodeNetwork {
  /** Address of this node. */
  readonly address?: Ipv4;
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
  /** Whether this node is excluded from load balancers. */
  readonly isExcluded?: boolean;
  readonly servers: readonly Ipv4[];
  readonly nodes: readonly Ipv4[];
  /** The cluster ports of this machine that a Service may share, as `address . protocol . port`. */
  readonly freePorts?: readonly string[];
}

export const NO_NETWORK: NodeNetwork = { podCidrs: [], servers: [], nodes: [] };

export function isPodAddress({ podCidrs }: NodeNetwork, address: Ipv4): boolean {
  return podCidrs.some((cidr) => ipv4Contains(cidr, address));
}

/** Whether the address is in the load balancer pool. The address of a machine never counts as one. */
export function isPoolAddress({ loadBalancer = "", nodes, servers }: NodeNetwork, address: Ipv4): boolean {
  return isInPool(loadBalancer, address) && !nodes.includes(address) && !servers.includes(address);
}

/** Whether only the cluster's machines may connect to this port. */
export function isPrivatePort({ servers, nodes }: NodeNetwork, address: Ipv4, protocol: string, port: Port): boolean {
  return (
    (includesPort(PRIVATE_SERVER_PORTS, protocol, port) && servers.includes(address)) ||
    (includesPort(PRIVATE_NODE_PORTS, protocol, port) && nodes.includes(address))
  );
}
