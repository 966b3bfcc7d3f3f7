import { AGENT_RESTARTING, type Node, findCondition } from "@trireme/api";

/** Message that the kubelet sets on the Ready condition during graceful node shutdown. */
export const NODE_SHUTTING_DOWN = "node is shutting down";

export function isShuttingDown({ status }: Node): boolean {
  const ready = findCondition(status, "Ready");
  return ready?.status === "False" && ready.message === NODE_SHUTTING_DOWN;
}

/** The reason of the condition Ready of a node that has become unreachable during its shutdown. */
export const NODE_SHUT_DOWN = "NodeShutDown";

/** Whether an unreachable node was shut down, drained, or is restarting its agent. */
export function isExpectedBack(node: Node): boolean {
  const isShutDown = findCondition(node.status, "Ready")?.reason === NODE_SHUT_DOWN;
  return isShutDown || node.spec?.unschedulable === true || isAgentRestarting(node);
}

export function isAgentRestarting({ metadata }: Node): boolean {
  return metadata.annotations?.[AGENT_RESTARTING] !== undefined;
}
