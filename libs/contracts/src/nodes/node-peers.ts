import { EXCLUDED_FROM_LOAD_BALANCERS, type Node, WIREGUARD_KEY } from "@trireme/api";
import { NODE_DEAD } from "./death.ts";

/** Returns the field selector for all other nodes. With it, a node receives only the {@link peerView} of each. */
export function otherNodesSelector(node: string): string {
  return `metadata.name!=${node}`;
}

/**
 * Returns what agents read of other nodes: addresses, pod CIDR, WireGuard key, boot ID, readiness, death and the
 * exclusion from load balancers. Each change of these fields is sent to all nodes, so add none that changes
 * periodically.
 */
export function peerView({ metadata, spec, status }: Node): Node {
  const { name, uid, resourceVersion, creationTimestamp, annotations = {}, labels } = metadata;
  const excluded = labels?.[EXCLUDED_FROM_LOAD_BALANCERS] !== undefined && {
    labels: { [EXCLUDED_FROM_LOAD_BALANCERS]: "" },
  };
  const shared = Object.entries(annotations).filter(([key]) => key === WIREGUARD_KEY);
  const conditions = status?.conditions?.flatMap(({ reason, status, type }) =>
    type === "Ready" ? { type, status, ...(reason === NODE_DEAD && { reason }) } : [],
  );
  return {
    apiVersion: "v1",
    kind: "Node",
    metadata: {
      name,
      uid,
      resourceVersion,
      creationTimestamp,
      annotations: Object.fromEntries(shared),
      ...excluded,
    } as Node["metadata"],
    spec: { podCIDR: spec?.podCIDR },
    status: { addresses: status?.addresses, conditions, nodeInfo: { bootID: status?.nodeInfo?.bootID } },
  } as Node;
}
