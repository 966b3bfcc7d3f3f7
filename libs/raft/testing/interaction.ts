import { TriremeError, assert, createPrng } from "@trireme/base";
import { bootstrapState, joiningState } from "../src/config.ts";
import type { InitialState } from "../src/config.ts";
import { describeConf, describeEntry, describeMessage, describeReady, describeWrite } from "./describe.ts";
import { Raft } from "../src/raft.ts";
import type { ConfOperation, Entry, Message, NodeId, SnapshotMeta, StorageAppend } from "../src/types.ts";

/** The command type of {@link Interaction}, compatible with ScriptCommand of libs/fixtures. */
export interface Command {
  readonly name: string;
  readonly positional: readonly string[];
  readonly options: ReadonlyMap<string, readonly string[]>;
}

interface Member {
  readonly id: NodeId;
  raft: Raft;
  disk: InitialState;
  writes: StorageAppend[];
  /** If set, writes become durable only when the script runs `ack`. */
  asyncStorage: boolean;
  /** If set, committed entries are applied only when the script runs `apply`. */
  holdApply: boolean;
  toApply: Entry[];
  bounds: Record<string, number>;
}

/** More rounds than any script needs; exceeding it means that members send messages forever. */
const MAX_STABILIZE_ROUNDS = 1000;
const ELECTION_TICKS = 3;

/**
 * Golden script runner. Holds the members and their in-flight messages, and advances them one command at a time.
 * Election timeouts are fixed: a member ignores vote requests for ELECTION_TICKS after the last message from its
 * leader, and campaigns after 2 * ELECTION_TICKS - 1.
 */
export class Interaction {
  readonly members = new Map<NodeId, Member>();
  network: Message[] = [];
  lines: string[] = [];

  /** Runs one command and returns the events, one per line. */
  execute({ name, positional, options }: Command): string {
    this.lines = [];
    const ids = positional.filter((word) => /^\d+$/.test(word)).map(BigInt);
    const run = COMMANDS[name];
    if (run === undefined) throw new TriremeError("BadRequest", `unknown command ${name}`);
    const member = (): Member => this.member(ids[0] ?? 0n);
    run(this, { ids, positional, options, member });
    // `quiet` suppresses the output.
    return positional.includes("quiet") ? "" : this.lines.join("\n");
  }

  member(id: NodeId): Member {
    const member = this.members.get(id);
    assert(member !== undefined, `unknown member ${id}`);
    return member;
  }

  addNodes(count: number, options: Command["options"]): void {
    const ids = Array.from({ length: count }, (_, i) => BigInt(i + 1));
    const voters = options.get("voters")?.map(BigInt) ?? ids;
    const learners = options.get("learners")?.map(BigInt) ?? [];
    const base = bootstrapState(voters);
    const initial = { ...base, snapshot: { ...base.snapshot, conf: { ...base.snapshot.conf, learners } } };
    for (const id of ids) this.add(id, initial, options);
  }

  add(id: NodeId, initial: InitialState, options: Command["options"]): void {
    const bounds: Record<string, number> = {};
    for (const [key, [value]] of options) if (key !== "voters" && key !== "learners") bounds[key] = Number(value);
    const disk = initial;
    const raft = this.start(id, initial, bounds);
    this.members.set(id, {
      id,
      raft,
      disk,
      writes: [],
      asyncStorage: false,
      holdApply: false,
      toApply: [],
      bounds,
    });
  }

  private start(id: NodeId, initial: InitialState, bounds: Record<string, number>): Raft {
    const prng = { ...createPrng(1), int: (_: number, max: number) => max };
    return new Raft({ id, initial, prng, electionTicks: ELECTION_TICKS, ...bounds });
  }

  report(result: ReturnType<Raft["propose"]>): void {
    if (result.kind === "proposed") this.lines.push(`proposed at ${result.term}/${result.index}`);
    else if (result.kind === "forwarded") this.lines.push(`forwarded to ${result.leader}`);
    else this.lines.push(`refused: ${result.reason}`);
  }

  confChange(member: Member, words: readonly string[], options: Command["options"]): void {
    const ops = { v: "addVoter", l: "addLearner", r: "remove" } as const;
    const operations = words.map((word): ConfOperation => {
      const op = ops[word[0] as keyof typeof ops];
      assert(op !== undefined, `invalid operation ${word}, expected v<id>, l<id> or r<id>`);
      return { op, id: BigInt(word.slice(1)) };
    });
    const [transition = "auto"] = options.get("transition") ?? [];
    assert(
      transition === "auto" || transition === "jointImplicit" || transition === "jointExplicit",
      `unknown transition ${transition}`,
    );
    this.report(member.raft.proposeConfChange({ transition, operations, context: new Uint8Array(0) }));
  }

  read(member: Member): void {
    const result = member.raft.readIndex();
    if (result.kind === "waiting") this.lines.push(`read ${result.id & 0xffffffffn} waits`);
    else this.lines.push(`refused: ${result.reason}`);
  }

  ready(member: Member): boolean {
    const ready = member.raft.ready();
    if (ready === undefined) return false;
    this.lines.push(...describeReady(ready).map((line) => `${member.id}: ${line}`));
    this.network.push(...ready.messages);
    member.toApply.push(...ready.committedEntries);
    if (ready.append !== undefined) {
      member.writes.push(ready.append);
      if (!member.asyncStorage) this.write(member);
    }
    if (!member.holdApply) this.apply(member, false);
    return true;
  }

  private write(member: Member): void {
    const write = member.writes.shift();
    assert(write !== undefined, `member ${member.id} has no write in flight`);
    let { entries, snapshot, hardState } = member.disk;
    if (write.snapshot !== undefined) {
      snapshot = write.snapshot;
      entries = [];
    }
    const first = write.entries[0];
    if (first !== undefined) entries = [...entries.filter((entry) => entry.index < first.index), ...write.entries];
    hardState = write.hardState ?? hardState;
    member.disk = { entries, snapshot, hardState };
    member.raft.storageAppended(write);
  }

  acknowledge(member: Member, count: number): void {
    for (let i = 0; i < count; i++) {
      const write = member.writes[0];
      if (write === undefined) {
        this.lines.push(`${member.id}: nothing in flight`);
        return;
      }
      this.lines.push(`${member.id}: durable ${describeWrite(write)}`);
      this.write(member);
    }
  }

  apply(member: Member, verbose = true): void {
    const last = member.toApply.at(-1);
    if (last === undefined) return;
    const before = describeConf(member.raft.confState());
    if (verbose) this.lines.push(`${member.id}: applied up to ${last.index}`);
    member.toApply = [];
    member.raft.applied(last.index);
    const after = describeConf(member.raft.confState());
    if (after !== before) this.lines.push(`${member.id}: members ${after}`);
  }

  private matching(ids: readonly NodeId[], options: Command["options"]): (message: Message) => boolean {
    const from = options.get("from")?.map(BigInt);
    const types = options.get("type");
    return (message) =>
      (ids.length === 0 || ids.includes(message.to)) &&
      (from === undefined || from.includes(message.from)) &&
      (types === undefined || types.includes(message.type));
  }

  private take(matches: (message: Message) => boolean, limit = Number.MAX_SAFE_INTEGER): Message[] {
    const taken: Message[] = [];
    this.network = this.network.filter((message) => {
      if (taken.length >= limit || !matches(message)) return true;
      taken.push(message);
      return false;
    });
    return taken;
  }

  deliver(ids: readonly NodeId[], options: Command["options"]): void {
    const [limit] = options.get("count") ?? [];
    const taken = this.take(this.matching(ids, options), limit === undefined ? undefined : Number(limit));
    const twice = options.get("times")?.[0] === "2";
    for (const message of taken) {
      this.lines.push(`recv ${describeMessage(message)}`);
      this.member(message.to).raft.step(message);
      if (twice) this.member(message.to).raft.step(message);
    }
  }

  drop(ids: readonly NodeId[], options: Command["options"]): void {
    for (const message of this.take(this.matching(ids, options))) this.lines.push(`lost ${describeMessage(message)}`);
  }

  /** Delivers messages between the given members, and handles their Readys and writes, until nothing changes. */
  stabilize(ids: readonly NodeId[]): void {
    for (let round = 0; round < MAX_STABILIZE_ROUNDS; round++) {
      let moved = false;
      for (const id of ids) while (this.ready(this.member(id))) moved = true;
      for (const id of ids) {
        for (const message of this.take((m) => m.to === id && ids.includes(m.from))) {
          this.member(id).raft.step(message);
          moved = true;
          if (message.type === "snap") this.members.get(message.from)?.raft.reportSnapshot(id, true);
        }
      }
      if (!moved) return;
    }
    assert(false, `no quiescence after ${MAX_STABILIZE_ROUNDS} rounds`);
  }

  /** Makes the first of `ids` leader with the votes of the others. Messages it sends as leader stay in flight. */
  elect(ids: readonly NodeId[]): void {
    const candidate = this.member(firstId(ids));
    candidate.raft.campaign();
    const isVote = (message: Message): boolean => message.type.toLowerCase().includes("vote");
    for (let round = 0; round < MAX_STABILIZE_ROUNDS && candidate.raft.status().role !== "leader"; round++) {
      for (const id of ids) while (candidate.raft.status().role !== "leader" && this.ready(this.member(id)));
      for (const message of this.take((m) => isVote(m) && ids.includes(m.to) && ids.includes(m.from))) {
        this.member(message.to).raft.step(message);
      }
    }
    // Drop vote requests to other members, which would interfere with the script's next election.
    this.take(isVote);
    this.lines = [];
    this.state(candidate);
  }

  snapshot(member: Member): void {
    const { applied, conf } = member.raft.status();
    const term = member.raft.termAt(applied);
    assert(term !== undefined, "the applied entry must be in the log");
    const snapshot: SnapshotMeta = { index: applied, term, conf };
    const entries = member.disk.entries.filter((entry) => entry.index >= applied);
    member.disk = { ...member.disk, snapshot, entries };
    member.raft.snapshotCreated(snapshot);
    this.lines.push(`${member.id}: snapshot ${term}/${applied} conf=${describeConf(conf)}`);
  }

  /** Delivers a snapshot message for `index`, as a delayed or duplicated stream would. */
  injectSnapshot(from: Member, to: NodeId, index: number): void {
    const { term, conf } = from.raft.status();
    const snapshot: SnapshotMeta = { index, term: from.raft.termAt(index) ?? 0, conf };
    this.member(to).raft.step({ type: "snap", from: from.id, to, term, snapshot });
  }

  compact(member: Member, index: number): void {
    member.raft.compact(index);
    this.lines.push(`${member.id}: log begins at ${member.raft.status().firstIndex}`);
  }

  /** Simulates a power failure: writes in flight are lost, and the member restarts from its disk. */
  crash(member: Member): void {
    member.writes = [];
    member.toApply = [];
    member.raft = this.start(member.id, member.disk, member.bounds);
    this.state(member);
  }

  /** Restarts a member with a log of the given terms, starting at entry 2. */
  restart(member: Member, options: Command["options"]): void {
    const terms = options.get("terms")?.map(Number) ?? [];
    const entries = terms.map((term, i): Entry => ({ term, index: i + 2, type: "empty", data: new Uint8Array(0) }));
    const hardState = { term: terms.at(-1) ?? 1, vote: 0n, commit: 1 };
    member.disk = { ...member.disk, hardState, entries };
    this.crash(member);
  }

  log(member: Member): void {
    const { raft } = member;
    const { firstIndex, lastIndex, stableIndex } = raft.status();
    this.lines.push(`log ${firstIndex}..${lastIndex} stable=${stableIndex}`);
    const kept = member.disk.entries.filter((entry) => entry.index >= firstIndex);
    this.lines.push(...kept.map((entry) => `  disk ${describeEntry(entry)}`));
  }

  state(member: Member): void {
    const { role, term, vote, leader, commit, applied, lastIndex, conf } = member.raft.status();
    const summary = `${member.id}: ${role} term=${term} vote=${vote} leader=${leader}`;
    this.lines.push(`${summary} commit=${commit} applied=${applied} last=${lastIndex} members=${describeConf(conf)}`);
  }

  progress(member: Member): void {
    for (const [id, progress] of member.raft.status().progress) {
      const { match, next, state, learner, paused, inflight, pendingSnapshot } = progress;
      const flags = [learner ? "learner" : "", paused ? "paused" : "", inflight > 0 ? `inflight=${inflight}` : ""];
      if (pendingSnapshot > 0) flags.push(`pendingSnapshot=${pendingSnapshot}`);
      const tail = flags.filter((flag) => flag !== "").join(" ");
      this.lines.push(`${id}: ${state} match=${match} next=${next}${tail === "" ? "" : ` ${tail}`}`);
    }
  }
}

function firstId(ids: readonly NodeId[]): NodeId {
  const [id] = ids;
  assert(id !== undefined, "the command needs a member ID");
  return id;
}

interface Arguments {
  readonly ids: readonly NodeId[];
  readonly positional: readonly string[];
  readonly options: Command["options"];
  /** The first member named by the command. */
  readonly member: () => Member;
}

const COMMANDS: Readonly<Record<string, (script: Interaction, args: Arguments) => void>> = {
  nodes: (script, args) => script.addNodes(Number(args.positional[0]), args.options),
  join: (script, args) => script.add(firstId(args.ids), joiningState(), args.options),
  campaign: (script, args) => args.member().raft.campaign(),
  tick: (script, args) => {
    for (let i = 0; i < Number(args.positional[1] ?? 1); i++) args.member().raft.tick();
  },
  propose: (script, args) =>
    script.report(args.member().raft.propose(new TextEncoder().encode(args.positional.slice(1).join(" ")))),
  "conf-change": (script, args) => script.confChange(args.member(), args.positional.slice(1), args.options),
  read: (script, args) => script.read(args.member()),
  transfer: (script, args) => {
    if (!args.member().raft.transferLeadership(args.ids[1] ?? 0n)) script.lines.push("no leader known");
  },
  ready: (script, args) => {
    for (const id of args.ids) while (script.ready(script.member(id)));
  },
  elect: (script, args) => script.elect(args.ids),
  ack: (script, args) => script.acknowledge(args.member(), Number(args.positional[1] ?? 1)),
  apply: (script, args) => script.apply(args.member()),
  storage: (script, args) => {
    args.member().asyncStorage = args.positional[1] === "async";
    if (!args.member().asyncStorage) script.acknowledge(args.member(), args.member().writes.length);
  },
  applying: (script, args) => {
    args.member().holdApply = args.positional[1] === "hold";
  },
  deliver: (script, args) => script.deliver(args.ids, args.options),
  drop: (script, args) => script.drop(args.ids, args.options),
  network: (script) => script.lines.push(...script.network.map(describeMessage)),
  stabilize: (script, args) => script.stabilize(args.ids.length === 0 ? [...script.members.keys()] : args.ids),
  snapshot: (script, args) => script.snapshot(args.member()),
  "inject-snapshot": (script, args) =>
    script.injectSnapshot(args.member(), args.ids[1] ?? 0n, Number(args.positional[2])),
  compact: (script, args) => script.compact(args.member(), Number(args.positional[1])),
  "report-snapshot": (script, args) =>
    args.member().raft.reportSnapshot(args.ids[1] ?? 0n, args.positional[2] === "ok"),
  "report-unreachable": (script, args) => args.member().raft.reportUnreachable(args.ids[1] ?? 0n),
  "report-down": (script, args) => args.member().raft.reportDown(args.ids[1] ?? 0n),
  "broadcast-commit": (script, args) => args.member().raft.broadcastCommit(),
  restart: (script, args) => script.restart(args.member(), args.options),
  crash: (script, args) => script.crash(args.member()),
  log: (script, args) => script.log(args.member()),
  state: (script, args) => {
    for (const id of args.ids.length === 0 ? [...script.members.keys()] : args.ids) script.state(script.member(id));
  },
  progress: (script, args) => script.progress(args.member()),
};
