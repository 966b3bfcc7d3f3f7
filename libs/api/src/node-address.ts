import { type Ipv4, isUnicastIpv4, parseIpv4 } from "./address.ts";
import type { Node } from "./kinds.ts";

/** Node annotation that holds the node's WireGuard public key. Only the node itself can set it. */
export const WIREGUARD_KEY = "trireme.dev/wireguard-public-key";

/** Returns the node's InternalIP, or undefined if it has none that other machines can reach. */
export function internalIpv4(node: Node): Ipv4 | undefined {
  const address = parseIpv4(node.status?.addresses?.find((one) => one.type === "InternalIP")?.address);
  return address !== undefined && isUnicastIpv4(address) ? address : undefined;
}

export function isNodeReady({ status }: Node): boolean {
  return (status?.conditions ?? []).some((condition) => condition.type === "Ready" && condition.status === "True");
}
