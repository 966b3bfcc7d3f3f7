import { AGENT_RESTARTING, HAND_OVER, type Node, findCondition } from "@trireme/api";

/** Message that the kubelet sets on the Ready condition during graceful node shutdown. */
export const NODE_SHUTTING_DOWN = "node is shutting down";

export function isShuttingDown({ status }: Node): boolean {
  const ready = findCondition(status, "Ready");
  return ready?.status === "False" && ready.message === NODE_SHUTTING_DOWN;
}

/** The reason of the condition Ready of a node that has become unreachable during its shutdown. */
export const NODE_SHUT_DOWN = "NodeShutDown";

/**
 * Whether the volumes of an unreachable node wait for a reboot: it was shut down, drained, or is restarting its agent.
 * The wait only spares writes, so it does not apply after a shutdown that has copied all of them.
 */
export function isExpectedBack(node: Node): boolean {
  const isShutDown = findCondition(node.status, "Ready")?.reason === NODE_SHUT_DOWN;
  if (isShutDown && node.metadata.annotations?.[HAND_OVER] === "Copied") return false;
  return isShutDown || node.spec?.unschedulable === true || isAgentRestarting(node);
}

export function isAgentRestarting({ metadata }: Node): boolean {
  return metadata.annotations?.[AGENT_RESTARTING] !== undefined;
}
