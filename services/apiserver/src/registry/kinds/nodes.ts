import type { Node } from "@trireme/api";
import { allocateNode } from "../allocation/allocation.ts";
import { type Strategy, fieldAt } from "./strategy.ts";

export const nodes: Strategy<Node> = {
  // Agents set the status when they register a Node.
  createsWithStatus: true,
  fields: { "spec.unschedulable": fieldAt("spec.unschedulable", "false") },
  effects: (next, current, { ranges, observed }) => allocateNode(next, current, ranges, observed),
};
