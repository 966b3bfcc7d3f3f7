import type { Node } from "./kinds.ts";

/** Message that the kubelet sets on the Ready condition during graceful node shutdown. */
export const NODE_SHUTTING_DOWN = "node is shutting down";

export function isShuttingDown({ status }: Node): boolean {
  const ready = status?.conditions?.find(({ type }) => type === "Ready");
  return ready?.status === "False" && ready.message === NODE_SHUTTING_DOWN;
}
