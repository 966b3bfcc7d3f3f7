import { type Node, type Pod, controllerOf, isPodTerminal } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { isMember, isPinned, isPrimary, maxLossOf } from "@trireme/contracts";
import { type ClusterObjects, boundVolumesOf, clusterOf, schedule } from "@trireme/scheduling";

/** What a drain does to one pod. `to` is the node of its replacement; without one, `note` says what happens instead. */
export interface Move {
  readonly pod: Pod;
  readonly to?: string;
  readonly note?: string;
  readonly isLost: boolean;
}

/** Runs the scheduler for a replacement of each pod of a node, on the cluster with that node cordoned. */
export function previewDrain(objects: ClusterObjects, node: Node): Move[] {
  const cluster = clusterOf(objects);
  cluster.setNode({ ...node, spec: { ...node.spec, unschedulable: true } });
  const prng = createPrng(1);
  const own = (objects.pods ?? []).filter((pod) => pod.spec.nodeName === node.metadata.name && !isPodTerminal(pod));
  return own.map((pod): Move => {
    const owner = controllerOf(pod);
    if (owner?.kind === "DaemonSet") return { pod, note: "Stays: it belongs to a DaemonSet.", isLost: false };
    cluster.removePod(`${pod.metadata.namespace}/${pod.metadata.name}`);
    if (owner === undefined) return { pod, note: "Is not replaced: it has no controller.", isLost: true };
    if (isMember(pod)) {
      const note = `${isPrimary(pod) ? "A standby takes over. " : ""}Waits for this node; its database lacks a standby.`;
      return { pod, note, isLost: false };
    }
    const local = boundVolumesOf(pod, objects.volumes ?? []).filter(isPinned);
    if (local.length > 0 && local.every(maxLossOf))
      return { pod, note: "Moves with its volumes, if another node can run it.", isLost: false };
    const { nodeName: _, ...spec } = pod.spec;
    const replacement: Pod = { metadata: pod.metadata, spec };
    const result = schedule(cluster, replacement, prng);
    if (result.kind === "unschedulable") return { pod, note: `Stays pending: ${result.summary}`, isLost: true };
    cluster.assume(replacement, result.node);
    return { pod, to: result.node, isLost: false };
  });
}
