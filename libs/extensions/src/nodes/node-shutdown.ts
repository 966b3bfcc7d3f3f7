import { AGENT_RESTARTING, type Node, findCondition } from "@trireme/api";

/** Message that the kubelet sets on the Ready condition during graceful node shutdown. */
export const NODE_SHUTTING_DOWN = "node is shutting down";

export function isShuttingDown({ status }: Node): boolean {
  const ready = findCondition(status, "Ready");
  return ready?.status === "False" && ready.message === NODE_SHUTTING_DOWN;
}

export function isAgentRestarting({ metadata }: Node): boolean {
  return metadata.annotations?.[AGENT_RESTARTING] !== undefined;
}
