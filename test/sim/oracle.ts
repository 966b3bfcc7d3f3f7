import type { Command, MvccStore, Outcome } from "@trireme/mvcc";
import { rangeOp } from "@trireme/mvcc";
import { type ConfState, type Raft, isVoter } from "@trireme/raft";
import type { ConnectRequest } from "@trireme/proto/trireme/raft/v1/raft";
import type { Coverage } from "./coverage.ts";
import { Model, eventText, stateText } from "./model.ts";
import { Stability } from "./stability.ts";
import { must } from "../guarantees/violation.ts";

/** The index of the snapshot with which a new cluster starts. */
const FIRST_INDEX = 1;

/** A log entry and its result, from the first member that applied it. */
interface AppliedEntry {
  readonly term: number;
  /** The term in which the entry was first applied: an upper bound for the term in which it was committed. */
  readonly appliedIn: number;
  readonly result: string;
  readonly revision: number;
}

/** State that a member must have after a restart, because it has sent messages that depend on it. */
interface SentState {
  term: number;
  readonly votes: Map<number, bigint>;
  /** The last index that the member acknowledged, and the term in which it did so. */
  ack: { readonly term: number; readonly index: number };
  /** The highest index acknowledged in each term. */
  readonly acks: Map<number, number>;
}

/** The Raft core internals that the oracle reads. */
interface CoreView {
  readonly role: string;
  readonly term: number;
  readonly log: {
    readonly committed: number;
    readonly last: number;
    readonly offset: number;
    term(index: number): number | undefined;
  };
}

/** The whole key space. */
const ALL = { key: "\0", end: "\0" };

/**
 * Checks all members against a single history (S1, S3 to S7, S9). Each entry is recorded from the first member to apply
 * it, and an independent model computes the expected result.
 */
export class Oracle {
  readonly model = new Model();
  readonly stability = new Stability();
  readonly events: (readonly string[])[] = [];
  private readonly history: AppliedEntry[] = [];
  /** The leader of each term. The Raft instance is tracked too, since a restarted leader could replace lost entries. */
  private readonly leaders = new Map<number, { readonly id: bigint; readonly raft: Raft }>();
  /** The leader's commit index, by term. */
  private readonly committed = new Map<number, number>();
  private readonly sentStates = new Map<bigint, SentState>();
  private readonly coverage: Coverage;
  /** Called for each command when its entry is first applied on any member. */
  onFirstApplied: (command: Command, outcome: Outcome) => void = () => undefined;

  constructor(coverage: Coverage) {
    this.coverage = coverage;
  }

  /** The last index that any member has applied. */
  get lastIndex(): number {
    return this.history.length + FIRST_INDEX;
  }

  /** Checks the result of an entry that a member applied. */
  applied(raft: Raft, store: MvccStore, index: number, command: Command | undefined, outcome: Outcome): void {
    const term = raft.termAt(index);
    must(term !== undefined, `S3: entry ${index} was applied, but is not in the log`);
    const { revision } = outcome;
    const events = outcome.error === undefined ? eventsAt(store, revision) : "";
    const result = `${command?.type ?? "nothing"} ${revision} ${outcome.error?.message ?? ""} ${store.leases.size}`;
    const known = this.history[index - FIRST_INDEX - 1];
    if (known === undefined) {
      must(index === this.lastIndex + 1, `S5: entry ${index} was applied before entry ${this.lastIndex + 1}`);
      const appliedIn = (Reflect.get(raft, "core") as CoreView).term;
      this.firstApplied(index, { term, appliedIn, result, revision }, command, outcome, events);
      return;
    }
    must(known.term === term, `S3: entry ${index} has terms ${known.term} and ${term}`);
    must(known.result === result, `S5: entry ${index} has results "${known.result}" and "${result}"`);
    const expected = (this.events[revision] ?? []).join(" ");
    // A failed entry changed nothing.
    if (outcome.error !== undefined) return;
    must(
      store.compactRevision > revision || events === expected,
      `S5: revision ${revision} has events "${expected}" and "${events}"`,
    );
  }

  private firstApplied(
    index: number,
    entry: AppliedEntry,
    command: Command | undefined,
    outcome: Outcome,
    events: string,
  ): void {
    const before = this.model.revision;
    const expected = this.model.apply(command);
    const what = `entry ${index}, ${command?.type ?? "nothing"}`;
    // The model does not track membership. Membership commands are covered by the store's own assertions.
    const aboutKeys = command !== undefined && !command.type.startsWith("member");
    must(
      !aboutKeys || (outcome.error !== undefined) === expected.failed,
      `S8: ${what}: ${outcome.error?.message ?? "succeeded"}, expected to ${expected.failed ? "fail" : "succeed"}`,
    );
    must(
      outcome.revision === expected.revision,
      `S9: ${what}: revision ${outcome.revision}, expected ${expected.revision}`,
    );
    if (expected.revision > before) {
      const text = expected.events.join(" ");
      must(events === text, `S8: ${what}: events "${events}", expected "${text}"`);
      this.events[expected.revision] = expected.events;
    }
    this.history.push(entry);
    if (command !== undefined) this.onFirstApplied(command, outcome);
  }

  /** Checks a member's state after recovery from disk, after installing a snapshot, or at the end of the run. */
  checkState(store: MvccStore, how: string): void {
    const index = store.appliedIndex;
    if (index === 0) return;
    must(index <= this.lastIndex, `S7: state ${how} at entry ${index}, which no member has applied`);
    const revision = index <= FIRST_INDEX ? 1 : this.history[index - FIRST_INDEX - 1]!.revision;
    must(
      store.revision === revision,
      `S9: state ${how} at entry ${index} has revision ${store.revision}, expected ${revision}`,
    );
    const { kvs } = store.range(rangeOp(ALL.key, ALL.end));
    const found = kvs.map((kv) => `${kv.key}=${textOf(kv)}`).join(" ");
    const state = [...this.model.states[revision]!].sort(([a], [b]) => (a < b ? -1 : 1));
    const expected = state.map(([key, kv]) => `${key}=${stateText(kv.value, kv.mod, kv.version)}`).join(" ");
    must(found === expected, `S5: state ${how} at revision ${revision} is "${found}", expected "${expected}"`);
  }

  /** Checks a leader after each of its steps. */
  checkLeader(id: bigint, raft: Raft): void {
    const core = Reflect.get(raft, "core") as CoreView;
    if (core.role !== "leader") return;
    must(isVoter(raft.confState(), id), `S1: ${id.toString(16)} leads term ${core.term}, but is not a voter`);
    const known = this.leaders.get(core.term);
    if (known?.raft === raft) {
      this.checkCommitTerm(core);
      return;
    }
    const again = known?.id === id ? "again after a restart" : `after ${known?.id.toString(16)}`;
    must(known === undefined, `S1: ${id.toString(16)} leads term ${core.term} ${again}`);
    this.leaders.set(core.term, { id, raft });
    this.committed.set(core.term, core.log.committed);
    this.coverage.add("elections");
    // S4: a leader must have every entry committed in earlier terms. Later terms are exempt, since delayed votes can
    // elect a leader whose term is already stale.
    const { log } = core;
    for (let index = Math.max(log.offset + 1, FIRST_INDEX + 1); index <= this.lastIndex; index++) {
      const { term, appliedIn } = this.history[index - FIRST_INDEX - 1]!;
      if (appliedIn >= core.term) continue;
      must(log.term(index) === term, `S4: the leader of term ${core.term} lacks entry ${index} of term ${term}`);
    }
  }

  /** S4: a leader advances the commit index only to entries of its own term, which commits older ones as well. */
  private checkCommitTerm({ term, log }: CoreView): void {
    const { committed } = log;
    if (committed === this.committed.get(term)) return;
    this.committed.set(term, committed);
    const found = log.term(committed);
    must(found === term, `S4: the leader of term ${term} commits entry ${committed} of term ${found}`);
  }

  readonly leaderOf = (term: number): bigint | undefined => this.leaders.get(term)?.id;

  /**
   * S4: a leader only commits entries that a majority of the voters has acknowledged, in both halves of a joint
   * configuration.
   */
  checkCommit(id: bigint, term: number, conf: ConfState, index: number, ownStable: number): void {
    for (const voters of [conf.voters, conf.votersOutgoing]) {
      const count = voters.filter((voter) =>
        voter === id ? ownStable >= index : (this.sentStates.get(voter)?.acks.get(term) ?? 0) >= index,
      ).length;
      must(
        voters.length === 0 || count > voters.length / 2,
        `S4: the leader of term ${term} commits entry ${index} with acknowledgements of ${count} of ${voters.length} voters`,
      );
    }
  }

  /** Records the votes and acknowledgements in a member's outgoing messages. */
  sent(request: ConnectRequest): void {
    for (const { from: id, term: wireTerm, to, body } of request.messages) {
      const term = Number(wireTerm);
      if (body?.$case === "voteResponse" && !body.value.pre && !body.value.reject) this.voted(id, term, to);
      // A candidate votes for itself.
      if (body?.$case === "vote" && !body.value.pre) this.voted(id, term, id);
      if (body?.$case === "appendResponse" && !body.value.reject) this.acknowledged(id, term, Number(body.value.index));
    }
  }

  private sentState(id: bigint): SentState {
    let found = this.sentStates.get(id);
    if (found === undefined) {
      found = { term: 0, votes: new Map(), ack: { term: 0, index: 0 }, acks: new Map() };
      this.sentStates.set(id, found);
    }
    return found;
  }

  private voted(id: bigint, term: number, candidate: bigint): void {
    const state = this.sentState(id);
    const before = state.votes.get(term);
    must(before === undefined || before === candidate, `S6: ${id.toString(16)} votes twice in term ${term}`);
    state.votes.set(term, candidate);
    state.term = Math.max(state.term, term);
  }

  private acknowledged(id: bigint, term: number, index: number): void {
    const state = this.sentState(id);
    state.term = Math.max(state.term, term);
    const { ack, acks } = state;
    acks.set(term, Math.max(acks.get(term) ?? 0, index));
    if (term > ack.term || (term === ack.term && index > ack.index)) state.ack = { term, index };
  }

  /** The highest term in which the member has voted or acknowledged. */
  sentTerm(id: bigint): number {
    return this.sentState(id).term;
  }

  /** Drops the requirements on the disk of a member that a fault has rolled back. Its acknowledgements still count. */
  rolledBack(id: bigint): void {
    this.sentStates.set(id, { ...this.sentState(id), term: 0, votes: new Map(), ack: { term: 0, index: 0 } });
  }

  /** S6, S7: checks that a restarted member still has the state that its earlier messages depend on. */
  recovered(id: bigint, raft: Raft, store: MvccStore): void {
    this.checkState(store, "recovered");
    const { term, vote, lastIndex } = raft.status();
    const state = this.sentStates.get(id);
    if (state === undefined) return;
    const name = id.toString(16);
    must(term >= state.term, `S6: ${name} restarted in term ${term} after sending messages of term ${state.term}`);
    const voted = state.votes.get(term);
    must(voted === undefined || voted === vote, `S6: ${name} lost its vote of term ${term}`);
    const { ack } = state;
    // Only a leader of a later term may overwrite acknowledged entries.
    must(
      ack.term < term || lastIndex >= ack.index,
      `S7: ${name} acknowledged entry ${ack.index}, but has only ${lastIndex}`,
    );
  }
}

function textOf(kv: { value: Uint8Array; modRevision: number; version: number }): string {
  return stateText(Buffer.from(kv.value).toString("latin1"), kv.modRevision, kv.version);
}

function eventsAt(store: MvccStore, revision: number): string {
  const events: string[] = [];
  for (let at = store.log.find(revision); at < store.log.length; at++) {
    const event = store.log.at(at)!;
    if (event.modRevision === revision) events.push(eventText(event));
  }
  return events.join(" ");
}
