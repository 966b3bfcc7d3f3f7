import { assert } from "@trireme/base";
import type { Prng } from "@trireme/base";
import type { Entry, HardState, NodeId, SnapshotMeta } from "./types.ts";

/** The state a member starts from: read from disk, or {@link bootstrapState} for a new cluster. */
export interface InitialState {
  readonly hardState: HardState;
  /** The newest durable snapshot. The caller loads the state machine from it before constructing the core. */
  readonly snapshot: SnapshotMeta;
  /** The log without gaps. It may start before `snapshot.index`: older entries are kept for slow followers. */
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
  /** Appends in flight to one follower (etcd: 512). Limits what must be resent after a broken stream. */
  readonly maxInflightMsgs?: number;
  /** Bytes in flight to one follower. Limits the memory of transport queues. */
  readonly maxInflightBytes?: number;
  /** Bytes of entries in one append (etcd: 1 MiB), and in one batch of committed entries. */
  readonly maxMessageBytes?: number;
  /** Proposals are rejected above this number of uncommitted bytes. */
  readonly maxUncommittedBytes?: number;
  /** Committed entries are held back above this number of bytes being applied. */
  readonly maxApplyingBytes?: number;
  /** Reads are rejected above this number of reads that wait for a quorum. */
  readonly maxPendingReads?: number;
  /**
   * Send a new commit index with the next entries, heartbeat or `broadcastCommit` instead of in a separate message.
   * Commits that another member is waiting for are still sent immediately.
   */
  readonly piggybackCommit?: boolean;
  /** A leader steps down, and a member does not campaign, when a write is unacknowledged for this long. */
  readonly appendTimeoutTicks?: number;
}

export type ResolvedConfig = Required<RaftConfig>;

/** Applies defaults and asserts the relations between the limits. */
export function resolveConfig(config: RaftConfig): ResolvedConfig {
  const electionTicks = config.electionTicks ?? 10;
  const resolved: ResolvedConfig = {
    id: config.id,
    initial: config.initial,
    prng: config.prng,
    electionTicks,
    heartbeatTicks: config.heartbeatTicks ?? 1,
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
  assert(resolved.maxInflightMsgs > 0, "maxInflightMsgs must be positive");
  assert(resolved.maxInflightBytes >= resolved.maxMessageBytes, "maxInflightBytes must be at least maxMessageBytes");
  return resolved;
}

/**
 * The initial state of the founding members: a snapshot of the empty state machine at index 1. A member that joins
 * later starts at index 0 ({@link joiningState}), so it receives a snapshot first and with it the founding
 * configuration.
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
