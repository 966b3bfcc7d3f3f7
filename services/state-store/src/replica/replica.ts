import path from "node:path";
import { RunningClock, assert, collectAfter, pollUntil, sleep } from "@trireme/base";
import type { MvccStore, Outcome, WatchHub } from "@trireme/mvcc";
import {
  type ConfOperation,
  type Entry,
  type Message,
  NONE,
  type NodeId,
  type Raft,
  type Ready,
  type SnapMessage,
  type SnapshotMeta,
  type Status,
  type StorageAppend,
  isVoter,
  membersOf,
} from "@trireme/raft";
import { decodeCommand } from "../apply/command.ts";
import type { Request } from "../apply/convert.ts";
import { serverError } from "../errors.ts";
import type { ConfChangeRejection, RaftNode } from "../membership/membership.ts";
import { hex } from "../peers/cluster.ts";
import type { PeerHandler, PeerTransport } from "../peers/transport.ts";
import { IncomingSnapshots, type SnapshotSink } from "../snapshot/incoming.ts";
import { snapshotName } from "../snapshot/snapshot-file.ts";
import type { Wal } from "../wal/wal.ts";
import { CommitTimer } from "./commit-timer.ts";
import { EarlyCampaign } from "./early-campaign.ts";
import { Proposals } from "./proposals.ts";
import { Proposer } from "./proposer.ts";
import { Reads } from "./reads.ts";
import type { ReplicaOptions } from "./replica-options.ts";
import { Snapshotter } from "./snapshotter.ts";
import { Ticker } from "./ticker.ts";

const READ_TIMEOUT_MS = 7000;

/** How long a request waits for a leader, in election timeouts. Long enough for a normal election. */
const NO_LEADER_ELECTIONS = 3;

/** Number of election timeouts without a leader after which proposed requests fail with an unknown outcome. */
const LEADERLESS_ELECTIONS = 2;

/** How long a stopping leader waits for the leadership transfer. */
const TRANSFER_TIMEOUT_MS = 1000;

/** Maximum time that the Ready loop runs before yielding to the event loop. */
const MAX_RUN_MS = 10;

/** Events trimmed per event loop iteration; takes well under 1 ms. */
const TRIM_EVENTS = 1000;

/**
 * Runs the Raft core: one loop that handles each Ready in the order that libs/raft documents. Only this class calls the
 * core, and never re-entrantly.
 */
export class Replica implements PeerHandler, RaftNode {
  readonly store: MvccStore;
  readonly hub: WatchHub;
  private readonly options: ReplicaOptions;
  private readonly raft: Raft;
  private readonly wal: Wal;
  /** The clock of request deadlines. */
  private readonly running: RunningClock;
  private readonly proposals: Proposals;
  private readonly proposer: Proposer;
  private readonly reads: Reads;
  private readonly snapshotter: Snapshotter;
  private readonly incoming: IncomingSnapshots;
  private readonly earlyCampaign = new EarlyCampaign();
  private readonly commitTimer: CommitTimer;
  private readonly ticker: Ticker;
  private transport: PeerTransport | undefined;
  private scheduled = false;
  private trimming = false;
  private leader: NodeId = NONE;
  private leaderLostAt: number;
  private term: number;
  private stopped = false;
  private isRemoved = false;
  private diskHangs = false;

  constructor(options: ReplicaOptions) {
    this.options = options;
    const { raft, log, metrics, snapshotDir: dir, snapshot: newest } = options;
    const clock = new RunningClock(options.clock);
    this.running = clock;
    this.raft = raft;
    this.store = options.store;
    this.hub = options.hub;
    this.wal = options.wal;
    this.term = raft.status().term;
    this.leaderLostAt = clock.monotonic();
    const schedule = (): void => this.schedule();
    this.proposals = new Proposals(clock, () => metrics.proposalsFailed.inc());
    this.proposer = new Proposer({
      raft,
      clock,
      schedule,
      proposals: this.proposals,
      self: options.self,
      noLeaderMs: NO_LEADER_ELECTIONS * options.electionMs,
      leader: () => this.leader,
      canReach: this.canReach,
    });
    this.commitTimer = new CommitTimer(options.clock, () => {
      raft.broadcastCommit();
      schedule();
    });
    this.ticker = new Ticker(options.heartbeatMs, () => this.tick());
    this.reads = new Reads(raft, clock);
    this.incoming = new IncomingSnapshots(dir, log);
    this.snapshotter = new Snapshotter({ ...options, dir, newest, schedule });
  }

  private readonly canReach = (id: NodeId): boolean => id === this.options.self || this.transport?.reaches(id) === true;

  start(transport: PeerTransport): void {
    this.transport = transport;
    transport.reconfigure();
    this.running.start();
    this.ticker.run("usual");
    // A single voter need not wait for an election timeout.
    if (this.raft.confState().voters.length === 1) this.raft.campaign();
    this.schedule();
  }

  get isStopped(): boolean {
    return this.stopped;
  }

  async stop(): Promise<void> {
    this.stopped = true;
    this.ticker.stop();
    this.running.stop();
    this.commitTimer.stop();
    this.transport?.close();
    await this.snapshotter.stop();
    await this.wal.close();
  }

  /** A copy of the Raft state. Too expensive to call for each request. */
  status(): Status {
    return this.raft.status();
  }

  get currentTerm(): number {
    return this.term;
  }

  get currentLeader(): NodeId {
    return this.leader;
  }

  get isLearner(): boolean {
    return !isVoter(this.raft.confState(), this.options.self);
  }

  /** Whether this member has a leader and its disk responds. */
  get isHealthy(): boolean {
    return this.leader !== NONE && !this.diskHangs;
  }

  get isDiskHung(): boolean {
    return this.diskHangs;
  }

  get pendingProposals(): number {
    return this.proposals.size;
  }

  /** Proposes a request. Resolves when it is applied on this member. `urgent` requests have reserved capacity. */
  propose(request: Request, urgent = false): Promise<Outcome> {
    return this.stopped ? Promise.reject(serverError("stopped")) : this.proposer.propose(request, urgent);
  }

  /** Proposes a configuration change, see {@link Proposer.changeMembers}. */
  async changeMembers(operation: ConfOperation, request: Request): Promise<Outcome | ConfChangeRejection> {
    if (this.stopped) throw serverError("stopped");
    return this.proposer.changeMembers(operation, request);
  }

  /** Resolves when the local state includes every write that was acknowledged before the call. */
  async readBarrier(): Promise<void> {
    if (this.stopped) throw serverError("stopped");
    const done = this.reads.wait(READ_TIMEOUT_MS, NO_LEADER_ELECTIONS * this.options.electionMs);
    this.schedule();
    await done;
  }

  moveLeader(target: NodeId): void {
    this.raft.transferLeadership(target);
    this.schedule();
  }

  /** Transfers the leadership, if this member is the leader, so that clients need not wait for an election. */
  async transferBeforeStop(): Promise<void> {
    const { role, progress } = this.raft.status();
    if (role !== "leader") return;
    const { heartbeatMs, self } = this.options;
    const others = [...progress].filter(([id, one]) => id !== self && !one.learner && one.recentActive);
    const [next] = others.sort(([, a], [, b]) => b.match - a.match);
    if (next === undefined) return;
    this.moveLeader(next[0]);
    await pollUntil(() => this.leader === next[0], { intervalMs: heartbeatMs / 4, timeoutMs: TRANSFER_TIMEOUT_MS });
    // Keep running briefly to reject proposals that followers still forward here. They would otherwise be lost.
    await sleep(heartbeatMs);
  }

  receive(message: Message): void {
    if (this.stopped || message.type === "snap") return;
    // The commit index of a heartbeat never exceeds what this member has acknowledged.
    if (message.type === "heartbeat" && message.commit > this.raft.lastIndex) {
      return this.options.onDamaged(`the log lacks entry ${message.commit}, which this member has acknowledged`);
    }
    this.raft.step(message);
    this.schedule();
  }

  connectionLost(id: bigint): void {
    if (this.stopped) return;
    this.raft.reportUnreachable(id);
    this.proposals.connectionLost(id);
    this.schedule();
  }

  processDown(id: bigint): void {
    if (!this.stopped) this.raft.reportDown(id);
  }

  openSnapshot(message: SnapMessage): Promise<SnapshotSink> {
    return this.incoming.open(message, () => {
      if (this.stopped) return;
      this.raft.step(message);
      this.schedule();
    });
  }

  snapshotFile(message: SnapMessage): string | undefined {
    const { newest } = this.snapshotter;
    if (newest === undefined || newest.index !== message.snapshot.index) {
      this.snapshotter.request();
      return undefined;
    }
    return path.join(this.options.snapshotDir, snapshotName(newest));
  }

  snapshotSent(id: bigint, ok: boolean): void {
    if (this.stopped) return;
    if (!ok) this.snapshotter.verify();
    this.raft.reportSnapshot(id, ok);
    this.schedule();
  }

  /** Writes a snapshot now and deletes the log entries that it covers. */
  takeSnapshot(): Promise<void> {
    return this.snapshotter.takeNow();
  }

  /** Metadata for a snapshot of the current state. */
  snapshotMeta(): SnapshotMeta {
    const index = this.store.appliedIndex;
    return { index, term: this.raft.termAt(index) ?? this.term, conf: this.raft.confState() };
  }

  /**
   * Handles a peer's report that this member was removed. Reports from learners are ignored: until a voter has applied
   * the removal, the voters may be unable to elect a leader without this member (B24).
   */
  removedBy(peer: NodeId): void {
    if (this.stopped || this.isRemoved || this.raft.confState().learners.includes(peer)) return;
    const { log, self, onRemoved } = this.options;
    this.isRemoved = true;
    log.error("member has been permanently removed from the cluster, stopping", { id: hex(self) });
    onRemoved();
  }

  private tick(): void {
    const { electionMs, self } = this.options;
    this.raft.tick();
    this.checkDisk();
    const { voters } = this.raft.confState();
    const isConnected = (id: NodeId): boolean => this.transport?.isMutual(id) === true;
    if (this.earlyCampaign.tick(self, voters, this.leader !== NONE, isConnected)) this.raft.campaign();
    this.reads.tick(this.leader !== NONE);
    this.proposals.expire();
    const leaderlessMs = this.running.monotonic() - this.leaderLostAt;
    if (this.leader === NONE && leaderlessMs > LEADERLESS_ELECTIONS * electionMs) this.proposals.failProposed();
    this.proposer.retryQueued();
    this.trim();
    const isAlone = this.leader === self && membersOf(this.raft.confState()).length === 1;
    this.ticker.run(isAlone && this.raft.status().oldestUnackedAppendTicks === 0 ? "idle" : "usual");
    this.schedule();
  }

  /** Reports a hung disk if a write takes an election timeout. Raft hands over leadership on its own (B26, B27). */
  private checkDisk(): void {
    const { log, metrics, heartbeatMs, electionMs } = this.options;
    const hangs = this.raft.status().oldestUnackedAppendTicks * heartbeatMs >= electionMs;
    if (hangs === this.diskHangs) return;
    this.diskHangs = hangs;
    metrics.diskHangs.set(hangs ? 1 : 0);
    if (hangs) log.error("disk write is taking longer than an election timeout, not leading until it completes");
    else log.info("disk writes recovered");
  }

  /** Schedules the Ready loop, at most once per event loop iteration. */
  private schedule(): void {
    if (this.scheduled || this.stopped) return;
    this.scheduled = true;
    setImmediate(() => this.run());
  }

  private run(): void {
    this.scheduled = false;
    if (this.stopped) return;
    const { clock } = this.options;
    this.reads.startRound();
    const until = clock.monotonic() + MAX_RUN_MS;
    for (let ready = this.raft.ready(); ready !== undefined; ready = this.raft.ready()) {
      this.handleReady(ready);
      if (clock.monotonic() > until) {
        this.schedule();
        break;
      }
    }
    this.snapshotter.maybeTake();
    if (this.raft.commitUnsent) this.commitTimer.start();
  }

  private handleReady(ready: Ready): void {
    if (ready.append !== undefined || ready.committedEntries.length > 0) this.ticker.run("usual");
    if (ready.softState !== undefined) this.updateLeader(ready.softState.leader, ready.softState.role);
    if (ready.messages.length > 0) this.transport?.send(ready.messages);
    if (ready.append !== undefined) this.write(ready.append);
    if (ready.committedEntries.length > 0) this.apply(ready.committedEntries);
    for (const { id, overloaded } of ready.proposalsRefused) this.proposals.refused(id, overloaded);
    this.reads.confirmed(ready.readStates, ready.readsDropped);
    this.reads.applied(this.store.appliedIndex);
    if (ready.readsDropped.length > 0) this.reads.startRound();
  }

  private write(append: StorageAppend): void {
    if (append.hardState !== undefined) this.term = append.hardState.term;
    if (append.snapshot !== undefined) this.install(append.snapshot);
    this.wal.append({
      entries: append.entries,
      hardState: append.hardState,
      snapshot: append.snapshot === undefined ? undefined : { meta: append.snapshot, installed: true },
      mustSync: append.mustSync,
      onDurable: () => {
        if (this.stopped) return;
        this.raft.storageAppended(append);
        this.schedule();
      },
    });
  }

  /** Replaces the state with the leader's snapshot, whose file is already durable. */
  private install(meta: SnapshotMeta): void {
    this.store.replaceWith(this.incoming.take(meta));
    this.hub.publish();
    this.proposals.failProposed();
    this.snapshotter.installed(meta);
    this.membersChanged();
    this.options.log.info("snapshot installed", { index: meta.index, term: meta.term, revision: this.store.revision });
  }

  private apply(entries: readonly Entry[]): void {
    const { clock, metrics, onApplied } = this.options;
    const started = clock.monotonic();
    let changedMembers = false;
    for (const entry of entries) {
      collectAfter(entry.data.length);
      const command = decodeCommand(entry);
      const outcome = this.store.apply(entry.index, command);
      onApplied(command, outcome);
      this.proposals.applied(entry, outcome);
      if (entry.type === "empty") this.proposals.termStarted(this.leader, this.canReach);
      changedMembers ||= entry.type === "confChange" || command?.type === "memberUpdate";
    }
    this.hub.publish();
    this.raft.applied(entries.at(-1)!.index);
    if (changedMembers) this.membersChanged();
    this.trim();
    metrics.applySeconds.observe((clock.monotonic() - started) / 1000);
  }

  private membersChanged(): void {
    const ids = this.store.members.list().map(({ id }) => id);
    const inRaft = membersOf(this.raft.confState());
    // The store's member list, unless it is empty, must match the Raft configuration (B20).
    assert(
      ids.every((id) => inRaft.includes(id)) && (ids.length === inRaft.length || ids.length === 0),
      "the members in the store differ from those in Raft's configuration",
    );
    this.options.log.info("member list changed", { ids: ids.map(hex).join(" ") });
    this.transport?.reconfigure();
  }

  private trim(): void {
    if (this.trimming || !this.store.trim(TRIM_EVENTS)) return;
    this.trimming = true;
    setImmediate(() => {
      this.trimming = false;
      this.trim();
    });
  }

  private updateLeader(leader: NodeId, role: string): void {
    const { log, metrics, onLeadership } = this.options;
    metrics.role(role === "leader", leader !== NONE);
    onLeadership(role === "leader");
    if (leader === this.leader) return;
    this.leader = leader;
    const { term } = this.raft.status();
    if (leader === NONE) {
      this.leaderLostAt = this.running.monotonic();
      log.warn("no leader", { term });
      return;
    }
    metrics.leaderChanges.inc();
    log.info("leader elected", { leader: hex(leader), term, role });
    this.proposals.leaderChanged();
    this.proposer.retryQueued();
  }
}
