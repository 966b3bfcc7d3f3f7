/** Prefix of the agent's paths for the network check. `POST check` runs it; `?outside=true` includes that path. */
export const NETWORK_CHECK_PATH = "/network/";

/** The result of sending packets along one path of a node's network. */
export interface PathResult {
  /** Such as `pod to Service`. */
  readonly path: string;
  readonly status: "passed" | "failed" | "skipped";
  /** The destination and the outcome, or the reason for skipping the path. */
  readonly message: string;
}

/** An nftables chain. Those of iptables are included, unless it uses its legacy backend. */
export interface FirewallChain {
  readonly family: string;
  readonly table: string;
  readonly chain: string;
}

/** The result of a node's network check. */
export interface NetworkCheck {
  readonly paths: readonly PathResult[];
  /** The chains of this node that dropped or rejected packets of the failed paths. */
  readonly droppedBy: readonly FirewallChain[];
}
