import { budgetCommand, formatBudget, usedBytesOf } from "@trireme/contracts";
import type { Context, Finding } from "./facts.ts";
import { pinnedNodeOf } from "./pod.ts";

/** The part of a disk budget from which an alert is raised. */
const ALMOST_FULL = 0.9;

/** Returns the nodes on which the volumes of a project will soon stop its pods, or have done so. */
export function budgetFindings({ diskBudget = Infinity, namespace, volumes }: Context): Finding[] {
  return [...Map.groupBy(volumes, pinnedNodeOf)].flatMap(([node, own]): Finding[] => {
    const used = own.reduce((sum, one) => sum + (usedBytesOf(one) ?? 0), 0);
    if (node === undefined || used < diskBudget * ALMOST_FULL) return [];
    const isFull = used > diskBudget;
    const [amount, limit] = [used, diskBudget].map((bytes) => formatBudget("disk", bytes));
    return [
      {
        id: `budget/${node}`,
        type: "DiskFilling",
        severity: isFull ? "Critical" : "Warning",
        summary: `the disk budget on ${node} is ${isFull ? "exceeded" : "almost used up"}`,
        reason: `the volumes of ${namespace} use ${amount}, and its pods stop above ${limit}`,
        fix: budgetCommand(namespace, "disk"),
        delayMs: 0,
      },
    ];
  });
}
