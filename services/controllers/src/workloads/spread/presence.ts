import { type Node, isNodeReady } from "@trireme/api";
import { isAgentRestarting, isShuttingDown } from "@trireme/contracts";
import { isLost } from "../../shared/ownership.ts";

/** A node is `away` while it is cordoned, shut down or unreachable, and until it is ready again. */
export type Presence = "present" | "away" | "restarting";

/**
 * Returns the next presence of a node. A node that is only unready, or is unreachable during the announced restart of
 * its agent, has not left: an upgrade must move no pod.
 */
export function presenceOf(node: Node, before: Presence): Presence {
  if (node.spec?.unschedulable === true) return "away";
  if (isNodeReady(node)) return "present";
  // The new agent removes the announcement before it reports that the node is ready.
  if (before !== "present") return before;
  if (isAgentRestarting(node)) return "restarting";
  return isLost(node) || isShuttingDown(node) ? "away" : before;
}
