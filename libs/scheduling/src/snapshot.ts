import type { Node, PersistentVolume, PersistentVolumeClaim, Pod, StorageClass } from "@trireme/api";
import type { ResourceAmounts } from "./resources.ts";

/** A node and its pods. */
export interface NodeState {
  readonly node: Node;
  readonly name: string;
  readonly allocatable: ResourceAmounts;
  readonly requested: ResourceAmounts;
  /** Sum of requests, with defaults substituted for missing CPU and memory requests. */
  readonly requestedForScoring: ResourceAmounts;
  /** Pods bound or assumed to be bound to the node, except finished ones. */
  readonly pods: ReadonlyMap<string, Pod>;
  /** Number of pods per controlling owner (uid), except terminating ones. */
  readonly podsByOwner: ReadonlyMap<string, number>;
  /** Number of pods per host port, by the keys of `hostPortKeys`. */
  readonly hostPorts: ReadonlyMap<string, number>;
}

/** Read access to the claims, volumes and storage classes of the cluster. */
export interface StorageView {
  claim(namespace: string, name: string): PersistentVolumeClaim | undefined;
  volume(name: string): PersistentVolume | undefined;
  volumes(): Iterable<PersistentVolume>;
  storageClass(name: string): StorageClass | undefined;
}

/** The state of the cluster that a decision is based on. */
export interface Snapshot {
  readonly nodes: readonly NodeState[];
  /** Claims, volumes and storage classes. Default: none. */
  readonly storage?: StorageView;
}
