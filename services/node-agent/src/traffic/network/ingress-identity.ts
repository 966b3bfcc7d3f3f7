/** How packet filters tell the connections of the ingress proxy from other traffic of its node. */
import { type Ipv4, type Ipv4Cidr, formatIpv4, ipv4Bounds } from "@trireme/api";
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
