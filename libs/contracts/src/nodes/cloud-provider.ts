/** Kubernetes' conventions for nodes that an external cloud controller initializes. */
import type { Node } from "@trireme/api";

/** Keeps pods away until the cloud controller has set the node's provider ID, labels and addresses. */
export const UNINITIALIZED_TAINT = {
  key: "node.cloudprovider.kubernetes.io/uninitialized",
  value: "true",
  effect: "NoSchedule",
} as const;

/** The annotation with the address that a node uses. */
export const PROVIDED_NODE_IP = "alpha.kubernetes.io/provided-node-ip";

/**
 * Returns the node with its provided address as the first InternalIP, by which the other machines reach it. Some cloud
 * controllers list a public address only as ExternalIP.
 */
export function withProvidedAddress(node: Node): Node {
  const address = node.metadata.annotations?.[PROVIDED_NODE_IP];
  const addresses = node.status?.addresses ?? [];
  if (address === undefined || addresses.find(({ type }) => type === "InternalIP")?.address === address) return node;
  const others = addresses.filter((one) => one.type !== "InternalIP" || one.address !== address);
  return { ...node, status: { ...node.status, addresses: [{ type: "InternalIP", address }, ...others] } };
}
