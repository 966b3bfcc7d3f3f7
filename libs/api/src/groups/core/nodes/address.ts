import { isConditionTrue } from "../../../objects/conditions.ts";
import { type Ipv4, isUnicastIpv4, parseIpv4 } from "../../../values/address.ts";
import type { Node } from "./schema.ts";

/** Returns the node's InternalIP, or undefined if it has none that other machines can reach. */
export function internalIpv4(node: Node): Ipv4 | undefined {
  return addressOf(node, "InternalIP");
}

/** Returns the node's ExternalIP, or undefined if it has none. */
export function externalIpv4(node: Node): Ipv4 | undefined {
  return addressOf(node, "ExternalIP");
}

/** Returns the address at which clients outside the cluster reach the node. */
export function publishedIpv4(node: Node): Ipv4 | undefined {
  return externalIpv4(node) ?? internalIpv4(node);
}

function addressOf(node: Node, type: string): Ipv4 | undefined {
  const address = parseIpv4(node.status?.addresses?.find((one) => one.type === type)?.address);
  return address !== undefined && isUnicastIpv4(address) ? address : undefined;
}

/** How long a node counts as ready after the last renewal of its Lease, which is due every 10 s. */
export const NODE_LEASE_MS = 40_000;

export function isNodeReady({ status }: Node): boolean {
  return isConditionTrue(status, "Ready");
}

export const EXCLUDED_FROM_LOAD_BALANCERS = "node.kubernetes.io/exclude-from-external-load-balancers";

/** Whether a node's label excludes it from load balancers. */
export function isExcludedFromLoadBalancers({ metadata }: Node): boolean {
  return metadata.labels?.[EXCLUDED_FROM_LOAD_BALANCERS] !== undefined;
}
