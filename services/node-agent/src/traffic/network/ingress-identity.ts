/** How packet filters tell the connections of the ingress proxy from other traffic of its node. */
import { type Ipv4, type Ipv4Cidr, type Node, formatIpv4, ipv4Bounds } from "@trireme/api";
import { AGENT_LEVEL } from "@trireme/extensions";
import { USERS } from "@trireme/machine";

/** Group of haproxy's workers, which identifies their sockets on their own node. */
export const PROXY_GID = USERS.ingress;

/**
 * Returns the source address of a node's proxy: the gateway of its pods. Unlike the node's address, it is never the
 * source of masqueraded traffic to another node.
 */
export function proxySource(podCidr: Ipv4Cidr): Ipv4 {
  return formatIpv4(ipv4Bounds(podCidr).first + 1);
}

/** Whether a node uses and admits {@link proxySource}. Older agents identify a proxy by the address of its node. */
export function hasProxySource({ metadata }: Node): boolean {
  return Number(metadata.annotations?.[AGENT_LEVEL]) >= 2;
}
