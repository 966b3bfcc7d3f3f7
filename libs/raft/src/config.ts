import { assert } from "@trireme/base";
import type { Prng } from "@trireme/base";
import type { Entry, HardState, NodeId, SnapshotMeta } from "./types.ts";

/** The state a member starts from: read from disk, or {@link bootstrapState} for a new cluster. */
export interface InitialState {
  readonly hardState: HardState;
  /** The newest durable snapshot. The caller loads the state machine from it before constructing the core. */
  readonly snapshot: SnapshotMeta;
  /** Contiguous log entries. May start before `snapshot.index`, since older entries are kept for slow followers. */
  readonly entries: readonly Entry[];
}

/** Configuration of a member. PreVote and CheckQuorum are always on. */
export interface RaftConfig {
  readonly id: NodeId;
  readonly initial: InitialState;
  /** Source of election timeouts and read ids. Use a different seed each time the process starts. */
  readonly prng: Prng;
  readonly electionTicks?: number;
  readonly heartbeatTicks?: number;
  /** Heartbeat interval while all members are up to date and no read is pending. Default: `heartbeatTicks`. */
  readonly idleHeartbeatTicks?: number;
  /** Maximum in-flight appends per follower (etcd: 512). Limits how much is resent after a stream breaks. */
  readonly maxInflightMsgs?: number;
  /** Maximum in-flight bytes per follower. Bounds the memory used by transport queues. */
  readonly maxInflightBytes?: number;
  /** Maximum total entry size per append (etcd: 1 MiB) and per batch of committed entries. */
  readonly maxMessageBytes?: number;
  /** Maximum total size of uncommitted entries. Further proposals are rejected. */
  readonly maxUncommittedBytes?: number;
  /** Maximum total size of entries being applied. Further committed entries are held back. */
  readonly maxApplyingBytes?: number;
  /** Maximum number of reads waiting for a quorum. Further reads are rejected. */
  readonly maxPendingReads?: number;
  /**
   * Send a new commit index with the next entries, heartbeat or `broadcastCommit` instead of in a separate message.
   * Commits that another member is waiting for are still sent immediately.
   */
  readonly piggybackCommit?: boolean;
  /** A leader steps down if a storage write remains unacknowledged for this many ticks. */
  readonly appendTimeoutTicks?: number;
}

export type ResolvedConfig = Required<RaftConfig>;

/** Applies defaults and asserts that the settings are consistent. */
export function resolveConfig(config: RaftConfig): ResolvedConfig {
  const electionTicks = config.electionTicks ?? 10;
  const resolved: ResolvedConfig = {
    id: config.id,
    initial: config.initial,
    prng: config.prng,
    electionTicks,
    heartbeatTicks: config.heartbeatTicks ?? 1,
    idleHeartbeatTicks: config.idleHeartbeatTicks ?? config.heartbeatTicks ?? 1,
    maxInflightMsgs: config.maxInflightMsgs ?? 512,
    maxInflightBytes: config.maxInflightBytes ?? 32 * 1024 * 1024,
    maxMessageBytes: config.maxMessageBytes ?? 1024 * 1024,
    maxUncommittedBytes: config.maxUncommittedBytes ?? 64 * 1024 * 1024,
    maxApplyingBytes: config.maxApplyingBytes ?? 16 * 1024 * 1024,
    maxPendingReads: config.maxPendingReads ?? 65_536,
    piggybackCommit: config.piggybackCommit ?? false,
    // Two election timeouts tolerate a slow sync on a busy disk, and still allow a new leader within three.
    appendTimeoutTicks: config.appendTimeoutTicks ?? 2 * electionTicks,
  };
  assert(resolved.id > 0n, "member ID must be a positive uint64");
  assert(resolved.heartbeatTicks > 0, "heartbeatTicks must be positive");
  assert(resolved.electionTicks > resolved.heartbeatTicks, "electionTicks must be greater than heartbeatTicks");
  assert(resolved.electionTicks > resolved.idleHeartbeatTicks, "electionTicks must be greater than idleHeartbeatTicks");
  assert(resolved.maxInflightMsgs > 0, "maxInflightMsgs must be positive");
  assert(resolved.maxInflightBytes >= resolved.maxMessageBytes, "maxInflightBytes must be at least maxMessageBytes");
  return resolved;
}

/**
 * Returns the starting state for a new cluster's members: an empty snapshot at index 1. Members that join later start
 * at index 0 ({@link joiningState}), so they always receive a snapshot first, which includes the configuration.
 */
export function bootstrapState(voters: readonly NodeId[]): InitialState {
  const conf = { voters: [...voters], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
  return {
    hardState: { term: 1, vote: 0n, commit: 1 },
    snapshot: { index: 1, term: 1, conf },
    entries: [],
  };
}

/**
 * The initial state of a member that joins an existing cluster: an empty configuration until the leader's snapshot
 * arrives.
 */
export function joiningState(): InitialState {
  return {
    hardState: { term: 0, vote: 0n, commit: 0 },
    snapshot: {
      index: 0,
      term: 0,
      conf: { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false },
    },
    entries: [],
  };
}
