import type { Clock } from "@trireme/base";
import type { Command, MvccStore, Outcome, WatchHub } from "@trireme/mvcc";
import type { NodeId, Raft, SnapshotMeta } from "@trireme/raft";
import type { Logger } from "@trireme/telemetry";
import type { StoreMetrics } from "../metrics.ts";
import type { Wal } from "../wal/wal.ts";

export interface ReplicaOptions {
  readonly raft: Raft;
  readonly store: MvccStore;
  readonly hub: WatchHub;
  readonly wal: Wal;
  readonly self: NodeId;
  readonly snapshotDir: string;
  /** The snapshot from which the state was recovered. */
  readonly snapshot: SnapshotMeta | undefined;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly snapshotBytes: number;
  readonly trailingEntries: number;
  readonly clock: Clock;
  readonly log: Logger;
  readonly metrics: StoreMetrics;
  /** Called for each applied entry; `command` is undefined for entries without one. */
  readonly onApplied: (command: Command | undefined, outcome: Outcome) => void;
  /** Called when this member gains or loses leadership. May be called repeatedly with the same value. */
  readonly onLeadership: (isLeader: boolean) => void;
  /** Called once, when this member has been removed from the cluster and can safely stop. */
  readonly onRemoved: () => void;
  /** Called when the log lacks entries that this member has acknowledged. */
  readonly onDamaged: (cause: string) => void;
}
