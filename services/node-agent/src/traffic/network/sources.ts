/** The addresses of a pod CIDR by which packet filters distinguish the clients that are not pods. */
import { type Ipv4, type Ipv4Cidr, formatIpv4, ipv4Bounds } from "@trireme/api";
import { OUTSIDER_RANGE } from "@trireme/contracts";
import { USERS } from "@trireme/machine";

/** Group of haproxy's workers, which identifies their sockets on their own node. */
export const PROXY_GID = USERS.ingress;
/** Likewise for the port relay. */
export const RELAY_GIDS = [USERS.relay, USERS["udp-relay"]];
/** Packet mark by which the NetworkPolicies allow the Service rules to send a new connection to haproxy. */
export const HTTP_MARK = "0x1000";

/**
 * Returns the source address of a node's proxy: the gateway of its pods. Unlike the node's address, it is never the
 * source of masqueraded traffic to another node.
 */
export function proxySource(podCidr: Ipv4Cidr): Ipv4 {
  return formatIpv4(ipv4Bounds(podCidr).first + 1);
}

/** Returns the source address of the connections that a node relays from its loopback ports to other nodes. */
export function relaySource(podCidr: Ipv4Cidr): Ipv4 {
  return formatIpv4(ipv4Bounds(podCidr).last - 1);
}

/** Returns the source address, within the tunnel, of the outsiders that a node forwards. No pod sees it. */
export function forwardedSource(podCidr: Ipv4Cidr): Ipv4 {
  return formatIpv4(ipv4Bounds(podCidr).last - 2);
}

/** Returns the address that pods see in place of {@link forwardedSource}. It ends with the third byte of the CIDR. */
export function outsiderSource(podCidr: Ipv4Cidr): Ipv4 {
  return formatIpv4(ipv4Bounds(OUTSIDER_RANGE).first + ((ipv4Bounds(podCidr).first >>> 8) % 256));
}

/** Returns the last address that a pod can get. */
export function lastPodAddress(podCidr: Ipv4Cidr): Ipv4 {
  return formatIpv4(ipv4Bounds(podCidr).last - 3);
}
