import { type Node, type Pod, isPodTerminal, keyOf } from "@trireme/api";
import { LOCAL_PATH_ROOT, holdsVolumes } from "@trireme/contracts";
import { type ClusterObjects, type ClusterView, viewOf } from "./cluster-view.ts";
import { imagesOf } from "./image-locality.ts";
import { LruCache } from "./lru-cache.ts";
import { NodeSet } from "./node-set.ts";
import { NodeState } from "./node-state.ts";
import { PodCounts } from "./pod-counts.ts";
import { type AffinityTerm, type PodInfo, podInfo } from "./pod-info.ts";
import { amountsOf } from "./resources.ts";
import { claimNamesOf } from "./volumes.ts";

/** Kept small, because every added or removed pod is matched against each cached query. */
const MAX_CACHED_QUERIES = 128;

/** Selects a set of pods. `inputs` is the cache key: the query's name and all that `matches` reads besides the pod. */
export interface PodQuery {
  readonly inputs: readonly unknown[];
  readonly matches: (pod: PodInfo) => boolean;
}

/** A pod and the node that it is bound to, assumed on or nominated for. */
export interface PlacedPod {
  readonly info: PodInfo;
  readonly node: NodeState;
  readonly status: "bound" | "assumed" | "nominated";
}

/**
 * The snapshot that decisions are based on: nodes, their pods and indexes of both, all maintained incrementally.
 *
 * Invariant: a pod is on at most one node, and every total and index equals the one computed from scratch.
 */
export class ClusterState {
  readonly view: ClusterView;
  private readonly states = new Map<string, NodeState>();
  private readonly existing = new Set<NodeState>();
  private readonly pods = new Map<string, PlacedPod>();
  private readonly terms = new Map<string, { term: AffinityTerm; counts: PodCounts }>();
  private readonly queries = new LruCache<{ matches: PodQuery["matches"]; counts: PodCounts }>(MAX_CACHED_QUERIES);
  private nodeSet: NodeSet | undefined;

  constructor(view: ClusterView = viewOf({})) {
    this.view = view;
  }

  get nodes(): NodeSet {
    return (this.nodeSet ??= new NodeSet([...this.existing]));
  }

  /** Adds or updates a node. Returns whether the change may affect filtering; a heartbeat does not. */
  setNode(node: Node): boolean {
    const state = this.stateOf(node.metadata.name);
    const isChanged = !this.existing.has(state) || differ(state.node, node, filteredFields);
    if (isChanged || differ(state.node, node, ({ status }) => status?.images)) {
      state.allocatable = amountsOf(node.status?.allocatable ?? node.status?.capacity);
      state.images = imagesOf(node);
      this.existing.add(state);
      this.nodeSet = undefined;
    }
    state.node = node;
    return isChanged;
  }

  removeNode(name: string): void {
    const state = this.states.get(name);
    if (state === undefined) return;
    state.index = -1;
    this.existing.delete(state);
    this.nodeSet = undefined;
    this.deleteIfUnused(state);
  }

  /**
   * Adds or updates a pod. The caller's copy may be older than an assumption or nomination, so these are kept until the
   * pod is bound or, for a nomination, until `status.nominatedNodeName` changes.
   */
  setPod(pod: Pod): void {
    const key = keyOf(pod);
    const placed = this.pods.get(key);
    if (isPodTerminal(pod) && !(holdsVolumes(pod) && claimNamesOf(pod).length > 0)) this.removePod(key);
    else if (pod.spec.nodeName) this.place(pod, pod.spec.nodeName, "bound");
    else if (pod.metadata.deletionTimestamp !== undefined) this.removePod(key);
    else if (placed === undefined || isSuperseded(placed, pod)) {
      this.nominate(pod, pod.status?.nominatedNodeName);
    } else this.place(pod, placed.node.name, placed.status);
  }

  removePod(key: string): void {
    const placed = this.pods.get(key);
    if (placed === undefined) return;
    const { info, node, status } = placed;
    this.pods.delete(key);
    this.nodeSet?.touch(node);
    if (status === "nominated") {
      node.nominated = node.nominated.filter((one) => one !== info);
    } else {
      node.remove(info);
      this.index(info, node, -1);
    }
    this.deleteIfUnused(node);
  }

  /** Assumes a pod onto a node, reserving its resources before the binding is observed. */
  assume(pod: Pod, node: string): void {
    this.place(pod, node, "assumed");
  }

  /** Removes an assumed pod after its binding failed. No-op once the binding has been observed. */
  forget(key: string): void {
    if (this.pods.get(key)?.status === "assumed") this.removePod(key);
  }

  /** Sets or clears the node on which room is reserved for a pending pod against pods of equal or lower priority. */
  nominate(pod: Pod, node: string | undefined): void {
    if (node) this.place(pod, node, "nominated");
    else this.removePod(keyOf(pod));
  }

  /** Returns where a pod is bound, assumed or nominated. */
  placementOf(key: string): PlacedPod | undefined {
    return this.pods.get(key);
  }

  /** Counts the pods that match a query. Only the first call scans all pods; the result is then kept up to date. */
  count({ inputs, matches }: PodQuery): PodCounts {
    return this.queries.get(JSON.stringify(inputs), () => {
      const counts = new PodCounts();
      for (const { info, node, status } of this.pods.values()) {
        if (status !== "nominated" && matches(info)) counts.add(node, 1);
      }
      return { matches, counts };
    }).counts;
  }

  /** Returns the distinct affinity terms of all pods on nodes, each with the number of pods that have it. */
  affinityTerms(): Iterable<{ readonly term: AffinityTerm; readonly counts: PodCounts }> {
    return this.terms.values();
  }

  private place(pod: Pod, name: string, status: PlacedPod["status"]): void {
    const info = podInfo(pod);
    this.removePod(info.key);
    const node = this.stateOf(name);
    this.pods.set(info.key, { info, node, status });
    this.nodeSet?.touch(node);
    if (status === "nominated") {
      node.nominated = [...node.nominated, info];
    } else {
      node.add(info);
      this.index(info, node, 1);
    }
  }

  private index(pod: PodInfo, node: NodeState, sign: 1 | -1): void {
    for (const { matches, counts } of this.queries.values()) if (matches(pod)) counts.add(node, sign);
    for (const term of pod.terms) {
      const key = JSON.stringify(term);
      const entry = this.terms.get(key) ?? { term, counts: new PodCounts() };
      entry.counts.add(node, sign);
      if (entry.counts.byNode.size === 0) this.terms.delete(key);
      else this.terms.set(key, entry);
    }
  }

  private stateOf(name: string): NodeState {
    if (!this.states.has(name)) this.states.set(name, new NodeState({ metadata: { name } }));
    return this.states.get(name)!;
  }

  private deleteIfUnused(state: NodeState): void {
    if (!this.existing.has(state) && state.pods.length + state.nominated.length === 0) this.states.delete(state.name);
  }
}

/** Builds the state from plain lists. */
export function clusterOf(objects: ClusterObjects): ClusterState {
  const cluster = new ClusterState(viewOf(objects));
  for (const node of objects.nodes ?? []) cluster.setNode(node);
  for (const pod of objects.pods ?? []) cluster.setPod(pod);
  return cluster;
}

function isSuperseded({ info: { pod: before }, status }: PlacedPod, pod: Pod): boolean {
  if (before.metadata.uid !== pod.metadata.uid) return true;
  return status === "nominated" && before.status?.nominatedNodeName !== pod.status?.nominatedNodeName;
}

function filteredFields({ metadata, spec, status }: Node): unknown {
  const root = metadata.annotations?.[LOCAL_PATH_ROOT];
  return [metadata.labels, root, spec?.taints, spec?.unschedulable, status?.allocatable ?? status?.capacity];
}

function differ(a: Node, b: Node, fields: (node: Node) => unknown): boolean {
  return JSON.stringify(fields(a)) !== JSON.stringify(fields(b));
}
