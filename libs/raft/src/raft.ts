import { assert, assertSafeInteger } from "@trireme/base";
import type { RaftConfig } from "./config.ts";
import { decodeConfChange, encodeConfChange } from "./conf-change-codec.ts";
import { Core } from "./core.ts";
import { campaign, handleVote, handleVoteResp, hasRecentLeader, isPromotable } from "./election.ts";
import { handleApp, handleHeartbeat, handleSnap } from "./follower.ts";
import { acknowledge, flushAppends, handleAppResp, handleHeartbeatResp, startTransfer, tickLeader } from "./leader.ts";
import { entriesBytes } from "./log.ts";
import { applyConfEntries, maybeLeaveJoint, refuseConfChange } from "./membership.ts";
import { beginRead, expireReads, flushReads, handleReadIndex, handleReadIndexResp } from "./reads.ts";
import { NONE } from "./types.ts";
import type {
  ConfChange,
  ConfState,
  EntryType,
  HardState,
  Message,
  NodeId,
  PropMessage,
  ProposeResult,
  ReadIndexResult,
  Ready,
  RefusalReason,
  SnapshotMeta,
  SoftState,
  Status,
  StorageAppend,
} from "./types.ts";

/** Once the leader is down, its followers campaign within this fraction of the election timeout. */
const LEADER_DOWN_CAMPAIGN_FRACTION = 0.3;

/** Messages that are accepted in any term, and never change it. */
const TERMLESS: ReadonlySet<Message["type"]> = new Set(["prop", "propRefused", "readIndex", "transferLeader"]);

/** One member of a Raft group. */
export class Raft {
  private readonly core: Core;
  private lastHardState: HardState;
  private lastSoftState: SoftState;
  private writeSeq = 0;

  constructor(config: RaftConfig) {
    this.core = new Core(config);
    this.lastHardState = config.initial.hardState;
    this.lastSoftState = { role: "follower", leader: NONE };
  }

  /** Advances the logical clock by one tick. */
  tick(): void {
    const { core } = this;
    core.ticks += 1;
    expireReads(core);
    if (core.role === "leader") {
      tickLeader(core);
      maybeLeaveJoint(core);
      return;
    }
    core.electionElapsed += 1;
    if (core.electionElapsed < core.electionTimeout || !isPromotable(core)) return;
    core.electionElapsed = 0;
    campaign(core, "preVote");
  }

  /**
   * Handles a message from another member. Messages may be lost, delayed, reordered or duplicated, with one exception:
   * a duplicated `prop` is appended twice, so the transport must not duplicate it.
   */
  step(message: Message): void {
    const { core } = this;
    if (message.to !== core.id || message.from === core.id) return;
    assertSafeInteger(message.term, "message term");
    if (!this.admitTerm(message)) return;
    this.dispatch(message);
  }

  /** Applies the term rules that precede every handler. Returns false when the message needs no further handling. */
  private admitTerm(message: Message): boolean {
    const { core } = this;
    if (TERMLESS.has(message.type)) return true;
    if (message.term > core.term) {
      const asksVote = message.type === "vote" || message.type === "preVote";
      if (asksVote && !message.transfer && hasRecentLeader(core)) return false;
      // A pre-vote request or grant carries a future term that no member has entered yet.
      if (message.type === "preVote" || (message.type === "preVoteResp" && !message.reject)) return true;
      const fromLeader = message.type === "app" || message.type === "heartbeat" || message.type === "snap";
      core.becomeFollower(message.term, fromLeader ? message.from : NONE);
      return true;
    }
    if (message.term === core.term) return true;
    if (message.type === "heartbeat" || message.type === "app") {
      // Send the current term to the stale leader. Otherwise the two members would ignore each other forever.
      core.send({ type: "appResp", to: message.from, index: 0, reject: false, hintIndex: 0, hintTerm: 0 });
    } else if (message.type === "preVote") {
      // Reject instead of dropping it: a pre-candidate with a lower term and a longer log must learn the term.
      core.send({ type: "preVoteResp", to: message.from, reject: true });
    }
    return false;
  }

  private dispatch(message: Message): void {
    const { core } = this;
    switch (message.type) {
      case "vote":
      case "preVote":
        handleVote(core, message);
        return;
      case "voteResp":
      case "preVoteResp":
        handleVoteResp(core, message);
        return;
      case "app":
      case "heartbeat":
      case "snap":
        this.fromLeader(message);
        return;
      case "appResp":
        if (core.role === "leader") handleAppResp(core, message);
        return;
      case "heartbeatResp":
        if (core.role === "leader") handleHeartbeatResp(core, message);
        return;
      case "timeoutNow":
        if (core.role === "follower") campaign(core, "transfer");
        return;
      case "prop":
        this.handleProp(message);
        return;
      case "propRefused":
        core.proposalsRefused.push({ id: message.proposalId, overloaded: message.overloaded });
        return;
      case "readIndex":
        handleReadIndex(core, message);
        return;
      case "readIndexResp":
        handleReadIndexResp(core, message);
        return;
      case "transferLeader":
        if (core.role === "leader") startTransfer(core, message.target);
    }
  }

  private fromLeader(message: Message & { type: "app" | "heartbeat" | "snap" }): void {
    const { core } = this;
    assert(core.role !== "leader", `members ${core.id} and ${message.from} are both leader of term ${core.term}`);
    if (core.role !== "follower") core.becomeFollower(message.term, message.from);
    core.electionElapsed = 0;
    core.leader = message.from;
    if (message.type === "app") handleApp(core, message);
    else if (message.type === "heartbeat") handleHeartbeat(core, message);
    else handleSnap(core, message);
  }

  /** Proposes an entry with `data`. A follower forwards it to the leader. */
  propose(data: Uint8Array): ProposeResult {
    return this.submit("normal", data);
  }

  /** Proposes a configuration change, which takes effect when its entry is applied. */
  proposeConfChange(change: ConfChange): ProposeResult {
    return this.submit("confChange", encodeConfChange(change));
  }

  private submit(type: EntryType, data: Uint8Array): ProposeResult {
    const { core } = this;
    if (core.role !== "leader") {
      if (core.leader === NONE) return { kind: "refused", reason: "noLeader" };
      const id = core.nextProposalId();
      core.send({ type: "prop", to: core.leader, term: 0, entries: [{ type, data }], proposalId: id });
      return { kind: "forwarded", leader: core.leader, id };
    }
    const reason = this.refuse([{ type, data }]);
    if (reason !== undefined) return { kind: "refused", reason };
    const index = core.log.last + 1;
    if (type === "confChange") {
      core.pendingConfIndex = index;
      core.eagerCommitIndex = index;
    }
    core.appendAsLeader([{ type, data }]);
    return { kind: "proposed", index, term: core.term };
  }

  private refuse(drafts: PropMessage["entries"]): RefusalReason | undefined {
    const { core } = this;
    if (!core.progress.has(core.id)) return "notMember";
    if (core.transferTarget !== NONE) return "transferring";
    // A single proposal is accepted regardless of its size when nothing else is uncommitted.
    const bytes = entriesBytes(drafts);
    if (core.uncommittedBytes > 0 && core.uncommittedBytes + bytes > core.config.maxUncommittedBytes) {
      return "tooManyUncommitted";
    }
    for (const { type, data } of drafts) {
      const reason = type === "confChange" ? refuseConfChange(core, decodeConfChange(data)) : undefined;
      if (reason !== undefined) return reason;
    }
    // With a longer log, a removed leader would deny its vote to a voter that has missed the removal's commit (B24).
    return core.isLeaving ? "leaving" : undefined;
  }

  /** Handles a forwarded proposal. A rejected proposal is safe to retry, since none of it is appended. */
  private handleProp(message: PropMessage): void {
    const { core } = this;
    const { from: to, proposalId } = message;
    const reason = core.role === "leader" ? this.refuse(message.entries) : "noLeader";
    if (reason !== undefined) {
      const overloaded = reason === "tooManyUncommitted";
      core.send({ type: "propRefused", to, term: 0, proposalId, overloaded });
      return;
    }
    for (const { type, data } of message.entries) if (type !== "empty") this.submit(type, data);
    core.awaitCommit(message.from, core.log.last);
  }

  /** Starts a linearizable read. Its id later appears in `readStates` or `readsDropped`. */
  readIndex(): ReadIndexResult {
    return beginRead(this.core);
  }

  /** Requests a leadership transfer to `target`. Returns false when no leader is known. */
  transferLeadership(target: NodeId): boolean {
    const { core } = this;
    if (core.leader === NONE) return false;
    if (core.role === "leader") startTransfer(core, target);
    else core.send({ type: "transferLeader", to: core.leader, term: 0, target });
    return true;
  }

  /** Starts a campaign (with pre-vote) without waiting for the election timeout. For tests and tools. */
  campaign(): void {
    campaign(this.core, "preVote");
  }

  /** Returns the pending work, or undefined if there is none. Each piece of work is returned only once. */
  ready(): Ready | undefined {
    const { core } = this;
    const { log } = core;
    this.sendUnblockedResponses();
    if (core.role === "leader") {
      flushReads(core);
      flushAppends(core);
    }
    const append = this.takeAppend();
    const committedEntries = log.takeCommitted(core.config.maxMessageBytes, core.config.maxApplyingBytes);
    const softState: SoftState = { role: core.role, leader: core.leader };
    const changed = softState.role !== this.lastSoftState.role || softState.leader !== this.lastSoftState.leader;
    this.lastSoftState = softState;
    const { outbox: messages, readStates, readsDropped, proposalsRefused } = core;
    core.outbox = [];
    core.readStates = [];
    core.readsDropped = [];
    core.proposalsRefused = [];
    const parts = [messages, committedEntries, readStates, readsDropped, proposalsRefused];
    const work = parts.reduce((sum, part) => sum + part.length, 0);
    if (work === 0 && append === undefined && !changed) return undefined;
    return {
      ...(changed ? { softState } : {}),
      ...(append === undefined ? {} : { append }),
      messages,
      committedEntries,
      readStates,
      readsDropped,
      proposalsRefused,
    };
  }

  /** Sends held responses immediately if there is no pending or in-flight write for them to wait for. */
  private sendUnblockedResponses(): void {
    const { core } = this;
    while (core.messagesAfterAppend.length > 0 && !this.needsWrite() && core.log.writes.length === 0) {
      const responses = core.messagesAfterAppend;
      core.messagesAfterAppend = [];
      this.release(responses);
    }
  }

  private needsWrite(): boolean {
    const { core, lastHardState: last } = this;
    const { committed } = core.log;
    return core.log.hasUnstable || core.term !== last.term || core.vote !== last.vote || committed !== last.commit;
  }

  private takeAppend(): StorageAppend | undefined {
    const { core } = this;
    const responses = core.messagesAfterAppend;
    core.messagesAfterAppend = [];
    if (!this.needsWrite()) {
      // Attach the responses to the last in-flight write. If there were none, they would already have been sent.
      const last = core.log.writes.at(-1);
      assert(responses.length === 0 || last !== undefined, "responses must not be held without a write in flight");
      last?.messages.push(...responses);
      return undefined;
    }
    const { term, vote, log } = core;
    const hardState: HardState = { term, vote, commit: log.committed };
    const last = this.lastHardState;
    const electionChanged = last.term !== term || last.vote !== vote;
    const hardStateChanged = electionChanged || last.commit !== hardState.commit;
    // A voter that lost the commit index of a removal could wait forever for the vote of the removed member (B24).
    const confCommitted = log.some(
      Math.max(last.commit, log.applied),
      log.committed,
      ({ type }) => type === "confChange",
    );
    this.lastHardState = hardState;
    const { entries, snapshot } = log.takeUnstable();
    const seq = ++this.writeSeq;
    const lastIndex = entries.at(-1)?.index ?? 0;
    log.writes.push({ seq, tick: core.ticks, last: lastIndex, snapshot, messages: responses });
    return {
      seq,
      ...(hardStateChanged ? { hardState } : {}),
      ...(snapshot === undefined ? {} : { snapshot }),
      entries,
      mustSync: entries.length > 0 || snapshot !== undefined || electionChanged || confCommitted,
    };
  }

  private release(messages: readonly Message[]): void {
    for (const message of messages) {
      if (message.to !== this.core.id) this.core.outbox.push(message);
      // Deliver our own vote locally. The term check drops it if it is from an earlier campaign.
      else if (this.admitTerm(message)) this.dispatch(message);
    }
  }

  /** Reports that a write is durable. Call once for every `Ready.append`, in the order of `seq`. */
  storageAppended(append: Pick<StorageAppend, "seq">): void {
    const { core } = this;
    const write = core.log.acknowledge(append.seq);
    this.release(write.messages);
    const own = core.progress.get(core.id);
    if (core.role === "leader" && own !== undefined) acknowledge(core, core.id, own, core.log.stable);
  }

  /** Whether some follower has not been sent the current commit index. Always false without `piggybackCommit`. */
  get commitUnsent(): boolean {
    return this.core.commitUnsent;
  }

  /** Sends the commit index to all followers that lack it. */
  broadcastCommit(): void {
    const { core } = this;
    core.commitUnsent = false;
    if (core.role !== "leader") return;
    for (const [id, { sentCommit }] of core.progress) {
      if (id !== core.id && sentCommit < core.log.committed) core.scheduleAppend(id, true);
    }
  }

  /** Reports that the state machine has applied all entries up to `index`. */
  applied(index: number): void {
    const { core } = this;
    assertSafeInteger(index, "applied index");
    applyConfEntries(core, core.log.appliedTo(index));
    maybeLeaveJoint(core);
  }

  /**
   * Records a new durable local snapshot, which can then be sent to followers and allows compaction up to its index.
   */
  snapshotCreated(meta: SnapshotMeta): void {
    const { log } = this.core;
    // A snapshot from the leader may have replaced the log in the meantime.
    if (meta.index <= Math.max(log.snapshot.index, log.offset)) return;
    assert(meta.index <= log.applied, "a snapshot must not contain unapplied entries");
    assert(log.term(meta.index) === meta.term, "the snapshot's term differs from the log");
    log.snapshot = meta;
  }

  /** Removes entries up to and including `index`. A durable snapshot must cover them. */
  compact(index: number): void {
    this.core.log.compact(index);
  }

  /** Reports the end of a snapshot stream to `to`, and whether the receiver got all of it. */
  reportSnapshot(to: NodeId, ok: boolean): void {
    const progress = this.core.progress.get(to);
    if (progress === undefined || progress.state !== "snapshot") return;
    if (!ok) progress.pendingSnapshot = 0;
    progress.becomeProbe();
    // Pause until the follower acknowledges the snapshot or, if sending failed, responds to a heartbeat.
    progress.paused = true;
  }

  /** Reports a broken connection to `to`. Messages may be lost, so pipelining stops until the logs match again. */
  reportUnreachable(to: NodeId): void {
    const progress = this.core.progress.get(to);
    if (progress?.state === "replicate") progress.becomeProbe();
  }

  /**
   * Reports that member `id` is down (it refuses connections). If it is the leader, this follower campaigns early,
   * after a short delay that lets the other followers detect the failure too.
   */
  reportDown(id: NodeId): void {
    const { core } = this;
    if (core.role !== "follower" || core.leader !== id || !hasRecentLeader(core)) return;
    const { electionTicks, prng } = core.config;
    core.electionElapsed = electionTicks;
    core.electionTimeout = electionTicks + prng.int(1, Math.ceil(electionTicks * LEADER_DOWN_CAMPAIGN_FRACTION));
  }

  /** The configuration as of the last applied entry. Store it in snapshots taken at this point. */
  confState(): ConfState {
    return this.core.conf;
  }

  /** The index of the last entry, durable or not. */
  get lastIndex(): number {
    return this.core.log.last;
  }

  /** The term of the entry at `index`; undefined when it is compacted or does not exist. */
  termAt(index: number): number | undefined {
    return this.core.log.term(index);
  }

  /** A copy of the state, for metrics, status requests and tests. */
  status(): Status {
    const { core } = this;
    const { log } = core;
    const entries = core.role === "leader" ? [...core.progress] : [];
    return {
      id: core.id,
      term: core.term,
      vote: core.vote,
      role: core.role,
      leader: core.leader,
      commit: log.committed,
      applied: log.applied,
      firstIndex: log.offset + 1,
      lastIndex: log.last,
      stableIndex: log.stable,
      conf: core.conf,
      progress: new Map(entries.map(([id, progress]) => [id, progress.status(core.isLearner(id))])),
      transferTarget: core.transferTarget,
      uncommittedBytes: core.uncommittedBytes,
      pendingReads: core.reads.size + core.readsBeforeCommit.length + core.forwardedReads.size,
      oldestUnackedAppendTicks: core.oldestUnackedTicks,
    };
  }
}
