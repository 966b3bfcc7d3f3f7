import { HAND_OVER, type Node } from "@trireme/api";
import { allocateNode } from "../allocation/allocation.ts";
import { type Strategy, fieldAt } from "./strategy.ts";

export const nodes: Strategy<Node> = {
  // Agents set the status when they register a Node.
  createsWithStatus: true,
  fields: { "spec.unschedulable": fieldAt("spec.unschedulable", "false") },
  // An uncordon ends the hand-over of a drain, which would keep new pods away.
  prepareForUpdate(node, old) {
    const { [HAND_OVER]: phase, ...annotations } = node.metadata.annotations ?? {};
    const isUncordoned = old.spec?.unschedulable === true && node.spec?.unschedulable !== true;
    return isUncordoned && phase !== undefined ? { ...node, metadata: { ...node.metadata, annotations } } : node;
  },
  effects: (next, current, { ranges, observed }) => allocateNode(next, current, ranges, observed),
};
