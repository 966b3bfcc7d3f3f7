/** Member ID: a uint64, never 0, never reused after the member was removed. */
export type NodeId = bigint;

/** No member: no vote cast, or no known leader. */
export const NONE: NodeId = 0n;

/**
 * Type of a log entry. `normal` carries the caller's data, `confChange` an encoded {@link ConfChange}. `empty` is the
 * first entry of a new leader's term. The state machine ignores the last two, but they count as applied.
 */
export type EntryType = "normal" | "confChange" | "empty";

/** One entry of the replicated log. Immutable: the core shares these objects with its callers. */
export interface Entry {
  readonly term: number;
  readonly index: number;
  readonly type: EntryType;
  readonly data: Uint8Array;
}

/** Persistent state besides the log entries (Raft thesis, figure 3.1). */
export interface HardState {
  readonly term: number;
  /** The candidate that received this member's vote in `term`, or {@link NONE}. */
  readonly vote: NodeId;
  readonly commit: number;
}

/**
 * The cluster configuration at one log index. It is joint while `votersOutgoing` is not empty; a quorum then requires
 * both majorities.
 */
export interface ConfState {
  readonly voters: readonly NodeId[];
  readonly learners: readonly NodeId[];
  readonly votersOutgoing: readonly NodeId[];
  /** Outgoing voters that become learners when the joint configuration is left. */
  readonly learnersNext: readonly NodeId[];
  /** Whether the leader automatically proposes leaving the joint configuration. */
  readonly autoLeave: boolean;
}

/** Identifies a snapshot of the state machine that includes all entries up to `index`. */
export interface SnapshotMeta {
  readonly index: number;
  readonly term: number;
  readonly conf: ConfState;
}

/**
 * One operation within a configuration change. `addVoter` also promotes a learner, `addLearner` also demotes a voter.
 */
export interface ConfOperation {
  readonly op: "addVoter" | "addLearner" | "remove";
  readonly id: NodeId;
}

/**
 * A configuration change. `auto` uses a single step when only one voter changes and joint consensus otherwise. The
 * other two force joint consensus, which is left automatically (`jointImplicit`) or by proposing an empty change
 * (`jointExplicit`). `context` is opaque to the core; the store keeps member names and addresses in it.
 */
export interface ConfChange {
  readonly transition: "auto" | "jointImplicit" | "jointExplicit";
  readonly operations: readonly ConfOperation[];
  readonly context: Uint8Array;
}

interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
  /** The sender's term; 0 in `prop`, `propRefused` and `transferLeader`. */
  readonly term: number;
}

/** Leader to follower: entries after (`prevIndex`, `prevTerm`), possibly none. */
export interface AppMessage extends Envelope {
  readonly type: "app";
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly entries: readonly Entry[];
  readonly commit: number;
}

/** Follower to leader: all entries up to `index` are durable; with `reject`, the log does not match at `index`. */
export interface AppRespMessage extends Envelope {
  readonly type: "appResp";
  readonly index: number;
  readonly reject: boolean;
  /** On a reject: the last index where the logs may match, and the follower's term there. */
  readonly hintIndex: number;
  readonly hintTerm: number;
}

/** Leader to all members. `commit` is at most the receiver's match index. `readSeq` is 0 when no read is pending. */
export interface HeartbeatMessage extends Envelope {
  readonly type: "heartbeat";
  readonly commit: number;
  readonly readSeq: number;
}

/** Response to a heartbeat. Echoes the heartbeat's `readSeq`. */
export interface HeartbeatRespMessage extends Envelope {
  readonly type: "heartbeatResp";
  readonly readSeq: number;
}

/**
 * Vote request. A pre-vote carries the term that the sender would campaign in. `transfer` skips the recent-leader
 * check.
 */
export interface VoteMessage extends Envelope {
  readonly type: "preVote" | "vote";
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly transfer: boolean;
}

export interface VoteRespMessage extends Envelope {
  readonly type: "preVoteResp" | "voteResp";
  readonly reject: boolean;
}

/**
 * Leader to follower: the entries it needs are compacted, so it gets this snapshot. The core only handles the metadata.
 * The caller streams the data, and steps this message into the receiving core once the snapshot is complete and
 * verified.
 */
export interface SnapMessage extends Envelope {
  readonly type: "snap";
  readonly snapshot: SnapshotMeta;
}

/** Leader to the transfer target: campaign immediately. */
export interface TimeoutNowMessage extends Envelope {
  readonly type: "timeoutNow";
}

/** Follower to leader: forwarded proposals. */
export interface PropMessage extends Envelope {
  readonly type: "prop";
  readonly entries: readonly { readonly type: EntryType; readonly data: Uint8Array }[];
  /** Echoed in `propRefused`. */
  readonly proposalId: bigint;
}

/** Response to a forwarded proposal that the receiver did not append. */
export interface PropRefusedMessage extends Envelope {
  readonly type: "propRefused";
  readonly proposalId: bigint;
  /** True if the uncommitted size limit was reached; false for other reasons, e.g. a leadership change. */
  readonly overloaded: boolean;
}

/** Follower to leader: a linearizable read request. */
export interface ReadIndexMessage extends Envelope {
  readonly type: "readIndex";
  readonly readId: bigint;
}

/** Leader to follower: read `readId` may be served once `index` is applied. */
export interface ReadIndexRespMessage extends Envelope {
  readonly type: "readIndexResp";
  readonly readId: bigint;
  readonly index: number;
}

/** Follower to leader: transfer leadership to `target`. */
export interface TransferLeaderMessage extends Envelope {
  readonly type: "transferLeader";
  readonly target: NodeId;
}

export type Message =
  | AppMessage
  | AppRespMessage
  | HeartbeatMessage
  | HeartbeatRespMessage
  | VoteMessage
  | VoteRespMessage
  | SnapMessage
  | TimeoutNowMessage
  | PropMessage
  | PropRefusedMessage
  | ReadIndexMessage
  | ReadIndexRespMessage
  | TransferLeaderMessage;

/** The role of a member; `preCandidate` is the pre-vote phase (Raft thesis 9.6). */
export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** Volatile state, for logs, metrics and client redirects. */
export interface SoftState {
  readonly role: Role;
  readonly leader: NodeId;
}

/** Read `id` may be served once all entries up to `index` are applied. */
export interface ReadState {
  readonly id: bigint;
  readonly index: number;
}

/**
 * One write to stable storage. Writes are numbered by `seq` and acknowledged in that order. Within a write: install the
 * snapshot (file durable and state machine loaded), replace the log from `entries[0].index` on, then store the hard
 * state.
 */
export interface StorageAppend {
  readonly seq: number;
  readonly hardState?: HardState;
  readonly snapshot?: SnapshotMeta;
  readonly entries: readonly Entry[];
  /** False when only the commit index changed, and not past a configuration change. The write may then be deferred. */
  readonly mustSync: boolean;
}

/** A forwarded proposal that was not appended to any log. It may be proposed again. */
export interface RefusedProposal {
  readonly id: bigint;
  readonly overloaded: boolean;
}

/** A batch of work for the caller. See `index.ts` for the required processing order. */
export interface Ready {
  /** Set when the role or the leader changed. */
  readonly softState?: SoftState;
  /** Write this, then call `storageAppended`. Several writes may be in flight. */
  readonly append?: StorageAppend;
  /** Send immediately. The core holds back messages that depend on a write until `storageAppended`. */
  readonly messages: readonly Message[];
  /** Committed and durable locally: apply in order, then call `applied(lastIndex)`. */
  readonly committedEntries: readonly Entry[];
  readonly readStates: readonly ReadState[];
  /** Reads dropped after a leader change or timeout. Fail them, or retry with a new `readIndex` call. */
  readonly readsDropped: readonly bigint[];
  readonly proposalsRefused: readonly RefusedProposal[];
}

/** Why a request was rejected. A rejected request has no effect. */
export type RefusalReason =
  /** No known leader; retry after an election. */
  | "noLeader"
  /** Leadership transfer in progress; retry shortly. */
  | "transferring"
  /** The leader has proposed its own removal; retry after an election. */
  | "leaving"
  /** The limit on uncommitted bytes is reached. */
  | "tooManyUncommitted"
  /** This member is not part of the configuration. */
  | "notMember"
  /** Another configuration change is unapplied, or no entry of this term is committed yet. */
  | "confChangePending"
  /** The change is invalid in the current configuration. */
  | "invalidConfChange"
  /** The limit on pending reads is reached. */
  | "tooManyReads";

/**
 * `proposed`: appended to this leader's log. `forwarded`: sent to the leader; its id later appears in
 * `proposalsRefused` if the leader refuses it. It may also be lost without an error.
 */
export type ProposeResult =
  | { readonly kind: "proposed"; readonly index: number; readonly term: number }
  | { readonly kind: "forwarded"; readonly leader: NodeId; readonly id: bigint }
  | { readonly kind: "refused"; readonly reason: RefusalReason };

/** `waiting`: the id later appears in `readStates` or `readsDropped`, or in neither when messages are lost. */
export type ReadIndexResult =
  | { readonly kind: "waiting"; readonly id: bigint }
  | { readonly kind: "refused"; readonly reason: RefusalReason };

/** Replication state of a follower, as in etcd's tracker package. */
export type ProgressState = "probe" | "replicate" | "snapshot";

/** The leader's replication progress for one member. */
export interface ProgressStatus {
  readonly match: number;
  readonly next: number;
  readonly state: ProgressState;
  readonly learner: boolean;
  readonly recentActive: boolean;
  readonly paused: boolean;
  readonly pendingSnapshot: number;
  readonly inflight: number;
}

/** A copy of the core's state, for metrics, status requests and tests. */
export interface Status {
  readonly id: NodeId;
  readonly term: number;
  readonly vote: NodeId;
  readonly role: Role;
  readonly leader: NodeId;
  readonly commit: number;
  readonly applied: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** All entries up to here are durable. */
  readonly stableIndex: number;
  readonly conf: ConfState;
  /** Set on the leader only. */
  readonly progress: ReadonlyMap<NodeId, ProgressStatus>;
  readonly transferTarget: NodeId;
  readonly uncommittedBytes: number;
  readonly pendingReads: number;
  /** Ticks since the oldest unacknowledged write was returned by `ready()`; 0 if there is none. */
  readonly oldestUnackedAppendTicks: number;
}
