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
  /** Non-terminal pods that are bound to the node or assumed on it. */
  readonly pods: ReadonlyMap<string, Pod>;
  /** Number of non-terminating pods, keyed by controller UID. */
  readonly podsByOwner: ReadonlyMap<string, number>;
  /** Number of pods using each host port, keyed as in `hostPortKeys`. */
  readonly hostPorts: ReadonlyMap<string, number>;
}

/** Read access to PVCs, PVs and StorageClasses. */
export interface StorageView {
  claim(namespace: string, name: string): PersistentVolumeClaim | undefined;
  volume(name: string): PersistentVolume | undefined;
  volumes(): Iterable<PersistentVolume>;
  storageClass(name: string): StorageClass | undefined;
}

/** The cluster state that a scheduling decision is based on. */
export interface Snapshot {
  readonly nodes: readonly NodeState[];
  /** Claims, volumes and storage classes. Default: none. */
  readonly storage?: StorageView;
}
