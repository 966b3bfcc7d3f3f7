/** The record of an unreachable node. libs/machine/src/liveness/DESIGN.md explains the verdict that a machine is dead. */
import { type Node, type NodeCondition, findCondition, formatTime } from "@trireme/api";
import { NODE_SHUT_DOWN, isShuttingDown } from "./node-shutdown.ts";

/** The reason of the condition Ready of a node whose kernel has ignored a majority of its peers. */
export const NODE_DEAD = "NodeDead";

/** Conditions that the agent reports. They are set to Unknown when it stops reporting. */
const REPORTED = ["Ready", "MemoryPressure", "DiskPressure", "PIDPressure"];

/** Whether the node's peers have declared it dead, and its agent has not reported since. */
export function isNodeDead({ status }: Node): boolean {
  return findCondition(status, "Ready")?.reason === NODE_DEAD;
}

/** Returns the conditions of a node whose agent has stopped reporting. `now` is wall-clock time. */
export function unknownConditions(node: Node, now: number): NodeCondition[] {
  const time = formatTime(now);
  return REPORTED.map((type): NodeCondition => {
    const before = findCondition(node.status, type);
    const reason = type === "Ready" && isShuttingDown(node) ? NODE_SHUT_DOWN : "NodeStatusUnknown";
    return {
      type,
      status: "Unknown",
      reason: before === undefined ? "NodeStatusNeverUpdated" : reason,
      message: before === undefined ? "Kubelet never posted node status." : "Kubelet stopped posting node status.",
      ...(before?.lastHeartbeatTime === undefined ? {} : { lastHeartbeatTime: before.lastHeartbeatTime }),
      lastTransitionTime: before?.status === "Unknown" ? (before.lastTransitionTime ?? time) : time,
    };
  });
}

/**
 * Returns the patch of the status that declares a node dead, or undefined if it records that already. A node that was
 * shut down keeps that reason. An outage that has begun earlier keeps its time.
 */
export function deathPatch(node: Node, now: number) {
  const { reason } = findCondition(node.status, "Ready") ?? {};
  if (reason === NODE_DEAD || reason === NODE_SHUT_DOWN) return undefined;
  const verdict = { reason: NODE_DEAD, message: "The machine does not respond to a majority of its peers." };
  const conditions = unknownConditions(node, now).map((one) =>
    one.type === "Ready" && one.reason !== NODE_SHUT_DOWN ? { ...one, ...verdict } : one,
  );
  const { resourceVersion, uid } = node.metadata;
  return { type: "strategic", body: { metadata: { uid, resourceVersion }, status: { conditions } } } as const;
}
