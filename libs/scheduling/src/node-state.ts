import type { Node } from "@trireme/api";
import type { PodInfo } from "./pod-info.ts";
import { type ResourceAmounts, addTo } from "./resources.ts";

/** A node, its pods and their totals. */
export class NodeState {
  readonly name: string;
  node: Node;
  /** Position in the current `NodeSet`, or -1 if pods refer to a node that does not exist. */
  index = -1;
  allocatable: ResourceAmounts = {};
  /** Size in bytes of each image on the node, by its full name. */
  images: ReadonlyMap<string, number> | undefined;
  requested: Record<string, number> = {};
  /** Sum of requests, with defaults substituted for missing CPU and memory requests. */
  requestedForScoring: Record<string, number> = {};
  /** Non-terminal pods that are bound to the node or assumed on it. */
  pods: readonly PodInfo[] = [];
  /** Pending pods for which pods on this node were preempted. They are not part of the totals. */
  nominated: readonly PodInfo[] = [];

  constructor(node: Node) {
    this.name = node.metadata.name;
    this.node = node;
  }

  add(pod: PodInfo): void {
    this.pods = [...this.pods, pod];
    this.count(pod, 1);
  }

  remove(pod: PodInfo): void {
    this.pods = this.pods.filter((one) => one !== pod);
    if (Object.values(this.requestedForScoring).every(Number.isSafeInteger)) this.count(pod, -1);
    // Recount instead, because subtraction loses precision above 2^53.
    else this.recount();
  }

  /** Returns a copy of the node with other pods, for dry runs. */
  withPods(pods: readonly PodInfo[]): NodeState {
    const copy = new NodeState(this.node);
    copy.index = this.index;
    copy.allocatable = this.allocatable;
    copy.nominated = this.nominated;
    copy.pods = pods;
    copy.recount();
    return copy;
  }

  private recount(): void {
    this.requested = {};
    this.requestedForScoring = {};
    for (const pod of this.pods) this.count(pod, 1);
  }

  private count(pod: PodInfo, sign: 1 | -1): void {
    addTo(this.requested, pod.requests, sign);
    addTo(this.requestedForScoring, pod.requestsForScoring, sign);
  }
}
