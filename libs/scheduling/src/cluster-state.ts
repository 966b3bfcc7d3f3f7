import { type Node, type Pod, isPodTerminal, keyOf } from "@trireme/api";
import { controllerUid, hostPortKeys } from "./pod-context.ts";
import { addTo, amountsOf, podRequests, podRequestsForScoring } from "./resources.ts";
import type { NodeState, Snapshot } from "./snapshot.ts";

interface MutableNodeState extends NodeState {
  node: Node;
  allocatable: Readonly<Record<string, number>>;
  requested: Record<string, number>;
  requestedForScoring: Record<string, number>;
  readonly pods: Map<string, Pod>;
  readonly podsByOwner: Map<string, number>;
  readonly hostPorts: Map<string, number>;
  /** False if pods are bound to the node but the Node object does not exist (yet). */
  exists: boolean;
}

/**
 * The scheduler's cache: nodes and pods from informers, plus assumed pods whose bindings have not been observed yet.
 * Per-node totals are maintained incrementally, so snapshots are cheap.
 *
 * Invariant: each pod is counted on at most one node, and a node's totals equal the sum over its pods.
 */
export class ClusterState {
  private readonly nodes = new Map<string, MutableNodeState>();
  private readonly nodeOfPod = new Map<string, string>();
  private readonly assumed = new Map<string, Pod>();

  /** Adds or updates a node. */
  setNode(node: Node): void {
    const state = this.stateOf(node.metadata.name);
    state.node = node;
    state.allocatable = amountsOf(node.status?.allocatable ?? node.status?.capacity);
    state.exists = true;
  }

  removeNode(name: string): void {
    const state = this.nodes.get(name);
    if (state === undefined) return;
    state.exists = false;
    this.deleteIfUnused(name, state);
  }

  /** Adds or updates a pod. Once it is bound, `spec.nodeName` overrides the assumed node. */
  setPod(pod: Pod): void {
    const key = keyOf(pod);
    const bound = pod.spec.nodeName !== undefined && pod.spec.nodeName !== "";
    const assumed = this.assumed.get(key);
    // The informer may still hold the pod as unbound while its binding is being written.
    if (!bound && assumed !== undefined && assumed.metadata.uid === pod.metadata.uid && !isPodTerminal(pod)) return;
    this.assumed.delete(key);
    this.removeFromNode(key);
    if (bound && !isPodTerminal(pod)) this.addToNode(key, pod, pod.spec.nodeName!);
  }

  removePod(key: string): void {
    this.assumed.delete(key);
    this.removeFromNode(key);
  }

  /** Assumes a pod onto a node, reserving its resources before the binding is observed. */
  assume(pod: Pod, node: string): void {
    const key = keyOf(pod);
    this.removeFromNode(key);
    this.assumed.set(key, pod);
    this.addToNode(key, pod, node);
  }

  /** Removes an assumed pod after its binding failed. No-op once the binding has been observed. */
  forget(key: string): void {
    if (this.assumed.delete(key)) this.removeFromNode(key);
  }

  isAssumed(key: string): boolean {
    return this.assumed.has(key);
  }

  /** Returns a view of the current state. It changes with the state, so use it synchronously. */
  snapshot(): Snapshot {
    return { nodes: [...this.nodes.values()].filter((state) => state.exists) };
  }

  private addToNode(key: string, pod: Pod, node: string): void {
    const state = this.stateOf(node);
    this.nodeOfPod.set(key, node);
    state.pods.set(key, pod);
    this.count(state, pod, 1);
  }

  private removeFromNode(key: string): void {
    const node = this.nodeOfPod.get(key);
    if (node === undefined) return;
    this.nodeOfPod.delete(key);
    const state = this.nodes.get(node)!;
    const pod = state.pods.get(key)!;
    const isExact = Object.values(state.requested).every(Number.isSafeInteger);
    state.pods.delete(key);
    this.count(state, pod, -1);
    if (!isExact) sumRequests(state);
    this.deleteIfUnused(node, state);
  }

  private count(state: MutableNodeState, pod: Pod, sign: 1 | -1): void {
    addTo(state.requested, podRequests(pod), sign);
    addTo(state.requestedForScoring, podRequestsForScoring(pod), sign);
    for (const key of hostPortKeys(pod)) bump(state.hostPorts, key, sign);
    const owner = controllerUid(pod);
    if (owner !== undefined && pod.metadata.deletionTimestamp === undefined) bump(state.podsByOwner, owner, sign);
  }

  private stateOf(name: string): MutableNodeState {
    let state = this.nodes.get(name);
    if (state === undefined) {
      state = {
        node: { metadata: { name } },
        name,
        allocatable: {},
        requested: {},
        requestedForScoring: {},
        pods: new Map(),
        podsByOwner: new Map(),
        hostPorts: new Map(),
        exists: false,
      };
      this.nodes.set(name, state);
    }
    return state;
  }

  private deleteIfUnused(name: string, state: MutableNodeState): void {
    if (!state.exists && state.pods.size === 0) this.nodes.delete(name);
  }
}

/** Recomputes a node's total requests from scratch, because subtraction loses precision above 2^53. */
function sumRequests(state: MutableNodeState): void {
  state.requested = {};
  state.requestedForScoring = {};
  for (const pod of state.pods.values()) {
    addTo(state.requested, podRequests(pod));
    addTo(state.requestedForScoring, podRequestsForScoring(pod));
  }
}

function bump(counts: Map<string, number>, key: string, by: number): void {
  const count = (counts.get(key) ?? 0) + by;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}
