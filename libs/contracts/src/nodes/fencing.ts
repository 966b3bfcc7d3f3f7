import { FENCED_PODS, type Node, findCondition, isNodeReady } from "@trireme/api";

/** An administrator sets this taint to confirm that a node is shut down. */
export const OUT_OF_SERVICE = "node.kubernetes.io/out-of-service";

/** Whether the node has the taint {@link OUT_OF_SERVICE}, and is not evidently running. */
export function isOutOfService(node: Node): boolean {
  return !isNodeReady(node) && node.spec?.taints?.some(({ key }) => key === OUT_OF_SERVICE) === true;
}

/** Returns the UIDs of the pods that the node's agent has announced to fence. */
export function fencedPodsOf(node: Node): string[] {
  return announcementOf(node).slice(1);
}

/**
 * Returns the announced period in milliseconds, or Infinity if there is none. A node kills its fenced pods at most this
 * long after it sent the last read of its Node that showed it as reachable.
 */
export function fencingPeriodOf(node: Node): number {
  return 1000 * Number(announcementOf(node)[0] ?? Infinity);
}

function announcementOf({ metadata, status }: Node): string[] {
  const [version, ...rest] = metadata.annotations?.[FENCED_PODS]?.split(" ") ?? [];
  return version === status?.nodeInfo?.kubeletVersion && /^\d+$/.test(rest[0] ?? "") ? rest : [];
}

/** Returns the value of {@link FENCED_PODS} for a merge patch. */
export function fencedPodsValue({ status }: Node, periodMs: number, uids: readonly string[]): string | null {
  return uids.length === 0 ? null : [status?.nodeInfo?.kubeletVersion, periodMs / 1000, ...uids].join(" ");
}

/** Returns an identifier of the node's current period of unreachability, or undefined if it is reachable. */
export function outageOf({ metadata, status }: Node): string | undefined {
  const ready = findCondition(status, "Ready");
  if (ready?.status !== "Unknown") return undefined;
  return `${metadata.uid} ${ready.lastHeartbeatTime} ${ready.lastTransitionTime}`;
}
