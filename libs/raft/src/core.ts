import { assert } from "@trireme/base";
import { applyConfChange, membersOf, isVoter } from "./conf-change.ts";
import { decodeConfChange } from "./conf-change-codec.ts";
import { resolveConfig } from "./config.ts";
import type { RaftConfig, ResolvedConfig } from "./config.ts";
import { RaftLog, entriesBytes, entryBytes } from "./log.ts";
import { Progress } from "./progress.ts";
import type { InflightBounds } from "./progress.ts";
import { quorumIndex, quorumVote } from "./quorum.ts";
import { ReadQueue } from "./read-queue.ts";
import { NONE } from "./types.ts";
import type { ConfState, Entry, EntryType, Message, NodeId, ReadState, RefusedProposal, Role } from "./types.ts";

type Outgoing<M> = M extends Message ? Omit<M, "from" | "term"> & { readonly term?: number } : never;

/**
 * State shared by all parts of the core, and the operations that several parts need. The protocol rules are in
 * election.ts, leader.ts, follower.ts, membership.ts and reads.ts.
 */
export class Core {
  readonly config: ResolvedConfig;
  readonly id: NodeId;
  readonly log: RaftLog;
  term: number;
  vote: NodeId;
  role: Role = "follower";
  leader: NodeId = NONE;
  conf: ConfState;
  /** Replication progress per member. Maintained in every role, but used only by the leader. */
  readonly progress = new Map<NodeId, Progress>();
  readonly votes = new Map<NodeId, boolean>();
  /** Ticks since the core was created. */
  ticks = 0;
  electionElapsed = 0;
  electionTimeout = 0;
  heartbeatElapsed = 0;
  transferTarget: NodeId = NONE;
  transferElapsed = 0;
  /** No configuration change may be proposed until this index is applied. */
  pendingConfIndex = 0;
  /** Whether the log of this leader ends in a configuration in which it is not a voter. */
  isLeaving = false;
  uncommittedBytes = 0;
  /** Followers that need an append. The value is true when even an empty append must be sent. */
  readonly scheduledAppends = new Map<NodeId, boolean>();
  /** Whether some follower has not been sent the current commit index, and no message is scheduled to carry it. */
  commitUnsent = false;
  /**
   * Commits up to this index are broadcast immediately rather than piggybacked. Advanced by configuration changes
   * and the first entry of a term.
   */
  eagerCommitIndex = 0;
  /** Leader: reads awaiting confirmation by a heartbeat round. */
  readonly reads = new ReadQueue();
  /** Leader: reads that wait for the first commit of the term. */
  readsBeforeCommit: { id: bigint; from: NodeId; deadline: number }[] = [];
  /** Follower: own reads forwarded to the leader, and their deadlines. */
  readonly forwardedReads = new Map<bigint, number>();
  private readIdNext: bigint;
  private proposalIdNext: bigint;
  outbox: Message[] = [];
  /** Messages held until the next Ready's write, or else the last in-flight write, is durable. */
  messagesAfterAppend: Message[] = [];
  readStates: ReadState[] = [];
  readsDropped: bigint[] = [];
  proposalsRefused: RefusedProposal[] = [];
  private readonly bounds: InflightBounds;

  constructor(raw: RaftConfig) {
    this.config = resolveConfig(raw);
    const { initial, prng } = this.config;
    this.id = this.config.id;
    this.bounds = { messages: this.config.maxInflightMsgs, bytes: this.config.maxInflightBytes };
    this.log = new RaftLog(initial);
    this.term = initial.hardState.term;
    this.vote = initial.hardState.vote;
    assert(this.term >= this.log.lastTerm, "the hard state's term is older than the log's");
    this.conf = initial.snapshot.conf;
    this.trackMembers();
    // Start from a random ID, so that late responses from before a restart do not match new requests.
    this.readIdNext = (BigInt(prng.int(0, 0x7fffffff)) << 32n) + 1n;
    this.proposalIdNext = this.readIdNext;
    this.resetElectionTimer();
  }

  nextReadId(): bigint {
    return this.readIdNext++;
  }

  nextProposalId(): bigint {
    return this.proposalIdNext++;
  }

  /**
   * Queues a message. Responses and vote requests are held until the state they depend on is durable. Otherwise a
   * candidate could win, crash before persisting its term, win the same term again and overwrite entries it had sent.
   */
  send(message: Outgoing<Message>): void {
    const complete = { term: this.term, ...message, from: this.id } as Message;
    switch (complete.type) {
      case "appResp":
      case "vote":
      case "voteResp":
      case "preVoteResp":
        this.messagesAfterAppend.push(complete);
        return;
      default:
        assert(complete.to !== this.id, `${complete.type} message sent to self`);
        this.outbox.push(complete);
    }
  }

  resetElectionTimer(): void {
    this.electionElapsed = 0;
    const { electionTicks, prng } = this.config;
    this.electionTimeout = prng.int(electionTicks, 2 * electionTicks - 1);
  }

  /** Ticks since `ready()` returned the oldest write in flight. */
  get oldestUnackedTicks(): number {
    const oldest = this.log.writes[0];
    return oldest === undefined ? 0 : this.ticks - oldest.tick;
  }

  private reset(term: number): void {
    assert(term >= this.term, "the term must not decrease");
    if (term > this.term) {
      this.term = term;
      this.vote = NONE;
    }
    this.leader = NONE;
    this.votes.clear();
    this.resetElectionTimer();
    this.heartbeatElapsed = 0;
    this.transferTarget = NONE;
    this.pendingConfIndex = 0;
    this.isLeaving = false;
    this.uncommittedBytes = 0;
    this.scheduledAppends.clear();
    this.commitUnsent = false;
    this.eagerCommitIndex = 0;
    this.progress.clear();
    this.trackMembers();
    this.dropReads();
  }

  /** Drops pending reads: only the leader that received them can confirm them. */
  private dropReads(): void {
    for (const read of this.reads.takeAll()) if (read.from === this.id) this.readsDropped.push(read.id);
    for (const read of this.readsBeforeCommit.splice(0)) if (read.from === this.id) this.readsDropped.push(read.id);
    this.readsDropped.push(...this.forwardedReads.keys());
    this.forwardedReads.clear();
  }

  becomeFollower(term: number, leader: NodeId): void {
    this.role = "follower";
    this.reset(term);
    this.leader = leader;
  }

  /**
   * Starts the pre-vote phase. Leaves the term and vote unchanged, so that other members are not disrupted. Clears the
   * vote tally and the known leader (B32).
   */
  becomePreCandidate(): void {
    assert(this.role !== "leader", "a leader must not campaign");
    this.role = "preCandidate";
    this.votes.clear();
    this.leader = NONE;
    this.resetElectionTimer();
    this.dropReads();
  }

  becomeCandidate(): void {
    assert(this.role !== "leader", "a leader must not campaign");
    this.role = "candidate";
    this.reset(this.term + 1);
    this.vote = this.id;
  }

  /**
   * Becomes leader and appends an empty entry, because entries from earlier terms can be committed only by committing
   * one from the current term (S4).
   */
  becomeLeader(): void {
    assert(this.role === "candidate", "only a candidate can become leader");
    this.reset(this.term);
    this.role = "leader";
    this.leader = this.id;
    const own = this.progress.get(this.id);
    assert(own !== undefined, "the leader must be a member");
    own.becomeReplicate();
    own.recentActive = true;
    // The uncommitted entries may include a configuration change, so wait until all of them are applied.
    this.pendingConfIndex = this.log.last;
    const tail = this.log.slice(this.log.committed + 1, this.log.last, Number.MAX_SAFE_INTEGER);
    this.uncommittedBytes = entriesBytes(tail);
    this.isLeaving = this.isRemovedBy(tail);
    this.appendAsLeader([{ type: "empty", data: new Uint8Array(0) }]);
    this.eagerCommitIndex = this.log.last;
  }

  /** Adds progress for new members and removes it for removed ones. */
  trackMembers(): void {
    const members = membersOf(this.conf);
    const known = new Set(members);
    for (const id of this.progress.keys()) {
      if (known.has(id)) continue;
      this.progress.delete(id);
      this.scheduledAppends.delete(id);
    }
    for (const id of members) {
      if (this.progress.has(id)) continue;
      const progress = new Progress(this.log.last + 1, this.bounds);
      if (id === this.id) progress.maybeUpdate(this.log.stable);
      // A new member has one election timeout to respond before CheckQuorum counts it as inactive.
      else if (this.role === "leader") progress.recentActive = true;
      this.progress.set(id, progress);
    }
  }

  isLearner(id: NodeId): boolean {
    return !isVoter(this.conf, id);
  }

  /** Whether the entries change the active configuration to one in which this member is not a voter. */
  private isRemovedBy(entries: readonly Entry[]): boolean {
    let { conf } = this;
    for (const { type, data } of entries) {
      if (type !== "confChange") continue;
      const result = applyConfChange(conf, decodeConfChange(data));
      if (!("refused" in result)) conf = result.conf;
    }
    return !isVoter(conf, this.id);
  }

  appendAsLeader(drafts: readonly { type: EntryType; data: Uint8Array }[]): readonly Entry[] {
    let index = this.log.last;
    const entries = drafts.map(({ type, data }): Entry => ({ term: this.term, index: ++index, type, data }));
    this.log.append(entries);
    this.uncommittedBytes += entriesBytes(entries);
    this.isLeaving ||= this.isRemovedBy(entries);
    // The leader's own acknowledgement comes from storageAppended: entries in memory do not count (B2).
    this.broadcastAppend(false);
    return entries;
  }

  /** Schedules an append to all followers. `flushAppends` sends them, one batch for all new entries. */
  broadcastAppend(sendIfEmpty: boolean): void {
    for (const id of this.progress.keys()) if (id !== this.id) this.scheduleAppend(id, sendIfEmpty);
  }

  /** Schedules a commit index update for `to`, either as a separate message or piggybacked on the next one. */
  scheduleCommit(to: NodeId, progress: Progress): void {
    const eagerIndex = Math.max(this.eagerCommitIndex, progress.awaitedCommit);
    const piggyback = this.config.piggybackCommit && eagerIndex <= progress.sentCommit;
    this.commitUnsent ||= piggyback;
    this.scheduleAppend(to, !piggyback);
  }

  /** Records that a client of member `id` waits for `index`, so that commits up to it are not piggybacked. */
  awaitCommit(id: NodeId, index: number): void {
    const progress = this.progress.get(id);
    if (progress === undefined) return;
    progress.awaitedCommit = Math.max(progress.awaitedCommit, index);
    if (progress.sentCommit < index && index <= this.log.committed) this.scheduleCommit(id, progress);
  }

  scheduleAppend(to: NodeId, sendIfEmpty: boolean): void {
    this.scheduledAppends.set(to, sendIfEmpty || this.scheduledAppends.get(to) === true);
  }

  /** Sends a heartbeat to all members. Its commit index is capped at the receiver's match index. */
  broadcastHeartbeat(): void {
    this.heartbeatElapsed = 0;
    const readSeq = this.reads.currentSeq;
    for (const [to, progress] of this.progress) {
      if (to === this.id) continue;
      this.send({ type: "heartbeat", to, commit: Math.min(progress.match, this.log.committed), readSeq });
    }
  }

  /**
   * Advances the commit index to the highest entry that is durable on a quorum, provided that the entry is from the
   * current term (Raft paper, figure 8).
   */
  maybeCommit(): boolean {
    const index = quorumIndex(this.conf, (id) => this.progress.get(id)?.match ?? 0);
    if (index <= this.log.committed || !this.log.matches(index, this.term)) return false;
    this.commitTo(index);
    return true;
  }

  commitTo(index: number): void {
    const before = this.log.committed;
    this.log.commitTo(index);
    if (this.role !== "leader" || index <= before) return;
    for (const entry of this.log.slice(before + 1, index, Number.MAX_SAFE_INTEGER)) {
      this.uncommittedBytes -= entryBytes(entry);
    }
    assert(this.uncommittedBytes >= 0, "uncommittedBytes must not be negative");
  }

  /** Whether an entry of the current term is committed. Before that a leader's commit index may be stale (B13). */
  get committedInTerm(): boolean {
    return this.log.matches(this.log.committed, this.term);
  }

  /** CheckQuorum: whether a quorum responded since the last check. */
  quorumActive(): boolean {
    const active = (id: NodeId): boolean => id === this.id || this.progress.get(id)?.recentActive === true;
    return quorumVote(this.conf, active) === "won";
  }
}
