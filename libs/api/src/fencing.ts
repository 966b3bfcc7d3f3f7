import type { Node } from "./kinds.ts";

/**
 * Node annotation in which the agent lists the UIDs of the pods that it fences, after its version. The version
 * invalidates the list after a downgrade to an agent that does not maintain it.
 */
export const FENCED_PODS = "trireme.dev/fenced-pods";

/**
 * A node kills its fenced pods this long after it sent the last read of its Node that showed it as reachable. Long
 * enough for a busy machine or a restart of the control plane. Agents and controllers of all releases rely on the value.
 */
export const FENCE_AFTER_MS = 40_000;

/** Returns the UIDs of the pods that the node's agent has announced to fence. */
export function fencedPodsOf({ metadata, status }: Node): string[] {
  const [version, ...uids] = metadata.annotations?.[FENCED_PODS]?.split(" ") ?? [];
  return version === status?.nodeInfo?.kubeletVersion ? uids : [];
}

/** Returns the value of {@link FENCED_PODS} for a merge patch. */
export function fencedPodsValue({ status }: Node, uids: readonly string[]): string | null {
  return uids.length === 0 ? null : [status?.nodeInfo?.kubeletVersion, ...uids].join(" ");
}

/** Returns an identifier of the node's current period of unreachability, or undefined if it is reachable. */
export function outageOf({ metadata, status }: Node): string | undefined {
  const ready = status?.conditions?.find(({ type }) => type === "Ready");
  if (ready?.status !== "Unknown") return undefined;
  return `${metadata.uid} ${ready.lastHeartbeatTime} ${ready.lastTransitionTime}`;
}
