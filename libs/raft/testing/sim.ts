import { assert, createPrng } from "@trireme/base";
import type { Prng } from "@trireme/base";
import { bootstrapState } from "../src/config.ts";
import type { InitialState } from "../src/config.ts";
import { Raft } from "../src/raft.ts";
import type { ConfState, Entry, HardState, Message, NodeId, SnapshotMeta, StorageAppend } from "../src/types.ts";

/** Fault injection settings for a simulated run. Probabilities are per event, in [0, 1]. */
export interface SimOptions {
  readonly nodes: number;
  readonly seed: number;
  readonly steps: number;
  readonly drop: number;
  readonly duplicate: number;
  readonly crash: number;
  readonly partition: number;
  /** Probability that a member is paused and later resumed, as with SIGSTOP. */
  readonly pause: number;
  /** Whether configuration changes are proposed. */
  readonly reconfigure: boolean;
}

/** Event counts, which let a test detect runs that exercised nothing. */
export interface SimCoverage {
  elections: number;
  commits: number;
  truncations: number;
  crashes: number;
  snapshots: number;
  reads: number;
  changes: number;
}

/** State that survives a crash: synced writes only. */
interface Disk {
  hardState: HardState;
  snapshot: SnapshotMeta;
  entries: readonly Entry[];
  /** The state machine's data in the snapshot. */
  snapshotState: readonly string[];
}

interface Node {
  readonly id: NodeId;
  raft: Raft;
  disk: Disk;
  /** Writes that are not synced yet. */
  writes: StorageAppend[];
  /** The state machine: one string per applied index, starting at index 2. */
  state: string[];
  /** Maps each pending read's ID to the highest index acknowledged when the read started. */
  reads: Map<bigint, number>;
  waitingReads: { index: number; floor: number }[];
  /** The newest durable hard state, which must never decrease (S6). */
  durable: { term: number; vote: NodeId; commit: number };
}

const decoder = new TextDecoder();
const encoder = new TextEncoder();

/** Applies a write to a simulated disk, replacing overlapping entries. */
function writeTo(disk: Disk, write: StorageAppend, snapshotStateOf: (meta: SnapshotMeta) => readonly string[]): Disk {
  let { hardState, snapshot, entries, snapshotState } = disk;
  if (write.snapshot !== undefined) {
    snapshot = write.snapshot;
    snapshotState = snapshotStateOf(snapshot);
    entries = [];
  }
  const first = write.entries[0];
  if (first !== undefined) entries = [...entries.filter((entry) => entry.index < first.index), ...write.entries];
  if (write.hardState !== undefined) hardState = write.hardState;
  return { hardState, snapshot, entries, snapshotState };
}

/**
 * Simulates a Raft group under one seed: messages are dropped, duplicated and reordered, links are cut, members crash
 * and lose unsynced writes. Checks S1-S6 and read freshness during the run; `heal` then requires progress.
 */
export class Sim {
  readonly coverage: SimCoverage = {
    elections: 0,
    commits: 0,
    truncations: 0,
    crashes: 0,
    snapshots: 0,
    reads: 0,
    changes: 0,
  };
  private readonly options: SimOptions;
  private readonly prng: Prng;
  private readonly nodes = new Map<NodeId, Node>();
  private network: Message[] = [];
  private cut = new Set<string>();
  private paused: NodeId = 0n;
  /** S1: the leader of each term. A restarted process counts as a different leader. */
  private readonly leaders = new Map<number, Raft>();
  /** S5: the entries applied by all state machines; position i holds log index i + 2. */
  private readonly history: string[] = [];
  /** The highest log index acknowledged to a client. */
  private acknowledged = 1;
  private proposals = 0;
  private readonly snapshots = new Map<number, readonly string[]>();

  constructor(options: SimOptions) {
    this.options = options;
    this.prng = createPrng(options.seed);
    const ids = Array.from({ length: options.nodes }, (_, i) => BigInt(i + 1));
    this.snapshots.set(1, []);
    for (const id of ids) {
      const initial = bootstrapState(ids);
      const disk: Disk = { ...initial, snapshotState: [] };
      this.nodes.set(id, {
        id,
        raft: this.start(id, initial),
        disk,
        writes: [],
        state: [],
        reads: new Map(),
        waitingReads: [],
        durable: initial.hardState,
      });
    }
  }

  private start(id: NodeId, initial: InitialState): Raft {
    return new Raft({
      id,
      initial,
      prng: createPrng(this.prng.int(0, 0x7fffffff)),
      electionTicks: 6,
      maxInflightMsgs: 3,
      maxMessageBytes: 200,
      maxInflightBytes: 1000,
      maxApplyingBytes: 300,
      idleHeartbeatTicks: 1 + (this.options.seed % 3),
      piggybackCommit: this.options.seed % 2 === 1,
    });
  }

  private chance(probability: number): boolean {
    return this.prng.next() < probability;
  }

  private pick<T>(items: readonly T[]): T {
    return items[this.prng.int(0, items.length - 1)]!;
  }

  /** Runs the fault phase. */
  run(): void {
    const all = [...this.nodes.values()];
    for (let i = 0; i < this.options.steps; i++) {
      const node = this.pick(all);
      if (node.id === this.paused) continue;
      const dice = this.prng.int(0, 99);
      if (dice < 9) node.raft.tick();
      else if (dice < 10) node.raft.broadcastCommit();
      else if (dice < 60) for (let n = 0; n < 3; n++) this.deliver(this.options.drop, this.options.duplicate);
      else if (dice < 75) this.sync(node);
      else if (dice < 83) this.propose(node);
      else if (dice < 88) this.read(node);
      else if (dice < 89) this.transfer(node);
      else if (dice < 92) this.snapshot(node);
      else if (dice < 96 && this.options.reconfigure) this.reconfigure(node);
      if (this.chance(this.options.crash)) this.crash(node);
      if (this.chance(this.options.partition)) this.repartition();
      // Resuming is three times as likely as pausing, which keeps pauses short.
      if (this.chance(this.options.pause * (this.paused === 0n ? 1 : 3))) this.pauseOrResume(all);
      // The caller may be slow to process a Ready.
      if (dice >= 5) this.drain(node);
      this.checkLeader(node);
    }
    this.checkLogs();
  }

  /** Ends all faults and requires a leader and equal applied indexes within a bounded number of rounds. */
  heal(): void {
    this.cut.clear();
    this.paused = 0n;
    const all = [...this.nodes.values()];
    let target: number | undefined;
    for (let round = 0; round < 400; round++) {
      for (const node of all) {
        node.raft.tick();
        this.drain(node);
      }
      for (let i = 0; i < 400 && this.network.length > 0; i++) this.deliver(0, 0);
      for (const node of all) {
        while (node.writes.length > 0) this.sync(node);
        this.drain(node);
        this.checkLeader(node);
      }
      const leader = all.find((node) => node.raft.status().role === "leader");
      if (leader === undefined || round < 20) continue;
      if (target === undefined) {
        const result = leader.raft.propose(encoder.encode(`heal-${round}`));
        if (result.kind === "proposed") target = result.index;
        this.drain(leader);
        continue;
      }
      const goal = target;
      const { conf } = leader.raft.status();
      const members = all.filter((n) => conf.voters.includes(n.id) || conf.learners.includes(n.id));
      if (conf.votersOutgoing.length === 0 && members.every((n) => n.raft.status().applied >= goal)) {
        this.checkLogs();
        return;
      }
      if (leader.raft.status().commit >= goal + 50) break;
      if (round % 50 === 49) target = undefined;
    }
    const states = all.map((n) =>
      JSON.stringify(n.raft.status(), (_, v: unknown) => (typeof v === "bigint" ? `${v}` : v)),
    );
    assert(false, `no convergence after the faults ended:\n${states.join("\n")}`);
  }

  private deliver(drop: number, duplicate: number): void {
    if (this.network.length === 0) return;
    const at = this.prng.int(0, Math.min(this.network.length - 1, 20));
    const message = this.network[at]!;
    if (message.to === this.paused) {
      // Requeue messages addressed to a paused member, so that they do not block the others.
      this.network.push(...this.network.splice(at, 1));
      return;
    }
    if (!this.chance(duplicate)) this.network.splice(at, 1);
    if (this.cut.has(`${message.from}>${message.to}`) || this.chance(drop)) {
      if (message.type === "snap") this.nodes.get(message.from)!.raft.reportSnapshot(message.to, false);
      return;
    }
    const node = this.nodes.get(message.to)!;
    node.raft.step(message);
    if (message.type === "snap") this.nodes.get(message.from)!.raft.reportSnapshot(message.to, true);
    this.drain(node);
  }

  /** Processes all Readys. Writes are only queued; `sync` makes them durable. */
  private drain(node: Node): void {
    for (let ready = node.raft.ready(); ready !== undefined; ready = node.raft.ready()) {
      for (const message of ready.messages) this.checkDurable(node, message);
      this.network.push(...ready.messages);
      // Limit memory; the dropped messages count as lost.
      if (this.network.length > 2000) this.network = this.network.slice(1000);
      if (ready.append !== undefined) node.writes.push(ready.append);
      for (const entry of ready.committedEntries) this.apply(node, entry);
      const last = ready.committedEntries.at(-1);
      if (last !== undefined) node.raft.applied(last.index);
      for (const id of ready.readsDropped) assert(node.reads.delete(id), "dropped an unknown read");
      for (const { id, index } of ready.readStates) {
        const floor = node.reads.get(id);
        assert(floor !== undefined, "answered an unknown read");
        node.reads.delete(id);
        node.waitingReads.push({ index, floor });
      }
      this.serveReads(node);
    }
  }

  /** Checks that acknowledgements and votes are durable on the sender (B2, B29). */
  private checkDurable(node: Node, message: Message): void {
    const { disk } = node;
    if (message.type === "appResp" && !message.reject) {
      const last = disk.entries.at(-1)?.index ?? disk.snapshot.index;
      assert(message.index <= last, `${node.id} acknowledged ${message.index} but has only ${last} on disk`);
    }
    if (message.type === "voteResp" && !message.reject) {
      const { term, vote } = disk.hardState;
      assert(term > message.term || (term === message.term && vote === message.to), "vote sent before it was durable");
    }
  }

  private serveReads(node: Node): void {
    const applied = node.state.length + 1;
    for (const read of node.waitingReads) {
      if (read.index > applied) continue;
      // S8: the read sees all writes that were acknowledged before it started.
      assert(read.index >= read.floor, `stale read at index ${read.index}, acknowledged up to ${read.floor}`);
      this.coverage.reads += 1;
    }
    node.waitingReads = node.waitingReads.filter((read) => read.index > applied);
  }

  private apply(node: Node, entry: Entry): void {
    assert(entry.index === node.state.length + 2, "entries must be applied once and in order");
    // Entries are applied only once they are durable locally.
    const onDisk = node.disk.entries.find((other) => other.index === entry.index);
    const covered = entry.index <= node.disk.snapshot.index;
    assert(covered || onDisk?.term === entry.term, `entry ${entry.index} applied on ${node.id} before it was durable`);
    const value = `${entry.term}:${entry.type}:${decoder.decode(entry.data)}`;
    const at = entry.index - 2;
    const known = this.history[at];
    // S5 (which implies S3 and S4): no two state machines apply different entries at one index.
    assert(known === undefined || known === value, `S5: index ${entry.index} is both ${known} and ${value}`);
    if (known === undefined) {
      assert(at === this.history.length, "gap in the applied history");
      this.history.push(value);
      this.coverage.commits += 1;
    }
    node.state.push(value);
    // The leader acknowledges the proposal to its client.
    if (node.raft.status().role === "leader") this.acknowledged = Math.max(this.acknowledged, entry.index);
  }

  /** Makes the oldest write durable. */
  private sync(node: Node): void {
    const write = node.writes.shift();
    if (write === undefined) return;
    const first = write.entries[0];
    if (first !== undefined && node.disk.entries.some((entry) => entry.index >= first.index)) {
      this.coverage.truncations += 1;
    }
    node.disk = writeTo(node.disk, write, (meta) => this.snapshots.get(meta.index)!);
    if (write.hardState !== undefined) {
      const { durable } = node;
      const { term, vote, commit } = write.hardState;
      // S6: term and commit never decrease, and the vote of a term never changes.
      assert(
        term > durable.term || (term === durable.term && (durable.vote === 0n || durable.vote === vote)),
        "S6 vote",
      );
      assert(commit >= durable.commit, "S6 commit");
      node.durable = write.hardState;
    }
    if (write.snapshot !== undefined) {
      node.state = [...this.snapshots.get(write.snapshot.index)!];
      this.coverage.snapshots += 1;
    }
    node.raft.storageAppended(write);
    this.drain(node);
  }

  private crash(node: Node): void {
    this.coverage.crashes += 1;
    // Some of the writes in flight may have reached the disk.
    const synced = this.prng.int(0, node.writes.length);
    for (const write of node.writes.slice(0, synced)) {
      node.disk = writeTo(node.disk, write, (meta) => this.snapshots.get(meta.index)!);
      if (write.hardState !== undefined) node.durable = write.hardState;
    }
    node.writes = [];
    node.reads.clear();
    node.waitingReads = [];
    node.state = [...node.disk.snapshotState];
    node.raft = this.start(node.id, node.disk);
  }

  private propose(node: Node): void {
    node.raft.propose(encoder.encode(`p${++this.proposals}`));
  }

  private read(node: Node): void {
    const result = node.raft.readIndex();
    if (result.kind === "waiting") node.reads.set(result.id, this.acknowledged);
  }

  private transfer(node: Node): void {
    node.raft.transferLeadership(this.pick([...this.nodes.keys()]));
  }

  private snapshot(node: Node): void {
    const { applied, conf, firstIndex } = node.raft.status();
    if (applied <= node.disk.snapshot.index) return;
    const term = node.raft.termAt(applied);
    // A snapshot is being installed, so its index is not applied yet.
    if (term === undefined || applied < firstIndex || node.state.length + 1 !== applied) return;
    // Do not take a local snapshot while one from the leader is still waiting to be written.
    if (node.writes.some((write) => write.snapshot !== undefined)) return;
    const meta: SnapshotMeta = { index: applied, term, conf };
    this.snapshots.set(applied, [...node.state]);
    const entries = node.disk.entries.filter((entry) => entry.index > applied - 3);
    node.disk = { ...node.disk, snapshot: meta, snapshotState: [...node.state], entries };
    node.raft.snapshotCreated(meta);
    if (this.chance(0.7)) node.raft.compact(Math.max(applied - 2, firstIndex - 1));
  }

  private reconfigure(node: Node): void {
    const conf: ConfState = node.raft.confState();
    const ids = [...this.nodes.keys()];
    const count = this.prng.int(1, 2);
    const operations = Array.from({ length: count }, () => {
      const id = this.pick(ids);
      const op = this.pick(["addVoter", "addVoter", "addLearner", "remove"] as const);
      return { op, id };
    });
    // Keep at least two voters.
    const losing = operations.filter(({ op, id }) => op !== "addVoter" && conf.voters.includes(id)).length;
    if (losing > 0 && conf.voters.length - losing < 2) return;
    const transition = this.pick(["auto", "jointImplicit"] as const);
    const result = node.raft.proposeConfChange({ transition, operations, context: new Uint8Array(0) });
    if (result.kind === "proposed") this.coverage.changes += 1;
  }

  /** Prefers to pause leaders: one that resumes after another was elected could serve stale reads. */
  private pauseOrResume(all: readonly Node[]): void {
    const pausedNode = this.nodes.get(this.paused);
    this.paused = 0n;
    if (pausedNode === undefined) {
      const leader = all.find((node) => node.raft.status().role === "leader");
      this.paused = (leader ?? this.pick(all)).id;
      return;
    }
    this.read(pausedNode);
    this.drain(pausedNode);
  }

  private repartition(): void {
    this.cut.clear();
    if (this.chance(0.5)) return;
    const ids = [...this.nodes.keys()];
    for (const a of ids) for (const b of ids) if (a !== b && this.chance(0.35)) this.cut.add(`${a}>${b}`);
  }

  /**
   * S1: at most one leader per term. A restarted leader counts as another one, since it could replace entries it had
   * sent.
   */
  private checkLeader(node: Node): void {
    const { role, term } = node.raft.status();
    if (role !== "leader") return;
    const known = this.leaders.get(term);
    assert(
      known === undefined || known === node.raft,
      `S1: ${node.id} leads term ${term}, which ${known?.status().id} led before (or itself, before a crash)`,
    );
    if (known === undefined) {
      this.leaders.set(term, node.raft);
      this.coverage.elections += 1;
    }
  }

  /** S3: logs that share an entry share all entries before it. */
  private checkLogs(): void {
    const all = [...this.nodes.values()];
    for (const a of all) {
      for (const b of all) {
        if (a.id >= b.id) continue;
        const sa = a.raft.status();
        const sb = b.raft.status();
        const low = Math.max(sa.firstIndex, sb.firstIndex);
        let agreed = false;
        for (let index = Math.min(sa.lastIndex, sb.lastIndex); index >= low; index--) {
          const same = a.raft.termAt(index) === b.raft.termAt(index);
          assert(same || !agreed, `S3: logs of ${a.id} and ${b.id} differ at ${index}, below a shared entry`);
          agreed ||= same;
        }
      }
    }
  }
}
