import type { ConfState, Entry, Message, Raft, StorageAppend } from "@trireme/raft";
import { decodeConfChange, isVoter } from "@trireme/raft";
import type { StoreApp } from "@trireme/state-store";
import type { Coverage } from "./coverage.ts";
import type { Oracle } from "./oracle.ts";
import { Violation, must } from "../guarantees/violation.ts";
import type { Host } from "./world/host.ts";
import type { World } from "./world/world.ts";

/** The Raft core internals that the checks read. */
interface CoreInside {
  readonly id: bigint;
  readonly role: string;
  readonly term: number;
  readonly conf: ConfState;
  readonly committedInTerm: boolean;
  becomeCandidate(): void;
  becomeFollower(term: number, leader: bigint): void;
  readonly log: {
    readonly last: number;
    readonly applied: number;
    readonly stable: number;
    readonly committed: number;
    readonly offset: number;
    term(index: number): number | undefined;
    some(after: number, to: number, predicate: (entry: Entry) => boolean): boolean;
    append(entries: readonly Entry[]): void;
    commitTo(index: number): void;
  };
}

/** A member that has just started. */
interface Inspected {
  readonly host: Host;
  readonly world: World;
  readonly oracle: Oracle;
  readonly coverage: Coverage;
  readonly app: StoreApp;
  readonly raft: Raft;
  /** Returns the incarnation of the member with this id, undefined while it is down. */
  readonly incarnationOf: (id: bigint) => number | undefined;
  /** Called when the member appends its own removal as a follower. */
  readonly onOwnRemoval: () => void;
}

const isConfChange = (entry: Entry): boolean => entry.type === "confChange";

/** Wraps internal methods of a member to check its log, membership and elections. */
export function inspect(inspected: Inspected): void {
  const core = Reflect.get(inspected.raft, "core") as CoreInside;
  watchLog(inspected, core);
  watchCommit(inspected, core);
  watchStable(inspected, core);
  watchElections(inspected, core);
}

function watchLog({ host, world, coverage, app, onOwnRemoval }: Inspected, core: CoreInside): void {
  const { log } = core;
  const isOwnRemoval = (entry: Entry): boolean =>
    isConfChange(entry) &&
    decodeConfChange(entry.data).operations.some(({ op, id }) => op === "remove" && id === core.id);
  const append = log.append.bind(log);
  log.append = (entries) => {
    if (entries[0] !== undefined && entries[0].index <= log.last) coverage.add("log truncations");
    if (core.role === "follower" && entries.some(isOwnRemoval)) onOwnRemoval();
    if (core.role === "leader" && entries.some(isConfChange)) {
      // Only one configuration change may be pending, and none is allowed before the term's first commit (B17, B18).
      // Report the violation instead of throwing it, since the caller would swallow the exception.
      if (log.some(log.applied, log.last, isConfChange)) {
        world.fail(new Violation(`S1: ${host.name} appends a second configuration change while one is pending`));
      }
      if (!core.committedInTerm) {
        world.fail(
          new Violation(`S1: ${host.name} appends a configuration change before the first commit of its term`),
        );
      }
    }
    append(entries);
  };
  const wal = Reflect.get(app.replica, "wal") as { startSegment(): Promise<void> };
  const startSegment = wal.startSegment.bind(wal);
  wal.startSegment = () => {
    coverage.add("segments created");
    return startSegment();
  };
}

/** S4, S1: checks that a leader commits only with a quorum, and steps down when it is no longer a voter. */
function watchCommit({ host, oracle, raft }: Inspected, core: CoreInside): void {
  const { log } = core;
  const { id } = raft.status();
  const commitTo = log.commitTo.bind(log);
  log.commitTo = (index) => {
    if (core.role === "leader" && index > log.committed)
      oracle.checkCommit(id, core.term, core.conf, index, log.stable);
    commitTo(index);
  };
  const applied = raft.applied.bind(raft);
  raft.applied = (index) => {
    const wasLeader = core.role === "leader";
    applied(index);
    // It cannot campaign, and with a longer log it denies its vote to the voters that have missed the commit (B24).
    if (wasLeader && !isVoter(core.conf, id)) {
      must(log.last === log.committed, `L1: ${host.name} is removed as leader with uncommitted entries`);
    }
    must(core.role !== "leader" || isVoter(core.conf, id), `S1: ${host.name} still leads although it is not a voter`);
  };
}

/** S7: an entry that the core considers stable is the entry that was written. */
function watchStable({ host, raft }: Inspected, core: CoreInside): void {
  const written = new Map<number, number>();
  const storageAppended = raft.storageAppended.bind(raft);
  raft.storageAppended = (append: StorageAppend) => {
    for (const { index, term } of append.entries) written.set(index, term);
    storageAppended(append);
    const { stable, offset } = core.log;
    // Entries replaced by a snapshot are not compared.
    const term = stable > offset ? written.get(stable) : undefined;
    must(
      term === undefined || term === core.log.term(stable),
      `S7: ${host.name} considers entry ${stable} stable, but wrote one of term ${term}`,
    );
  };
}

/** F7: records contact with leaders, and checks campaigns not triggered by a leadership transfer. */
function watchElections({ host, world, oracle, raft, incarnationOf }: Inspected, core: CoreInside): void {
  const { id } = raft.status();
  const { incarnation } = host;
  let isTransfer = false;
  const step = raft.step.bind(raft);
  raft.step = (message: Message) => {
    const { type, term, from } = message;
    const leader = { id: from, incarnation: incarnationOf(from) };
    const isLeaders = type === "heartbeat" || type === "app" || type === "snap";
    if (isLeaders && term >= core.term) oracle.stability.leaderContact(id, incarnation, term, leader, world.now);
    isTransfer = type === "timeoutNow";
    step(message);
    isTransfer = false;
  };
  const becomeFollower = core.becomeFollower.bind(core);
  core.becomeFollower = (term, leader) => {
    // Also for a higher term, as after a transfer: the campaign that started it has been checked.
    if (core.role === "leader") oracle.stability.steppedDown(core.term);
    becomeFollower(term, leader);
  };
  const becomeCandidate = core.becomeCandidate.bind(core);
  core.becomeCandidate = () => {
    if (!isTransfer) {
      oracle.stability.campaignStarted(
        { id, term: core.term, voters: core.conf.voters },
        oracle.leaderOf,
        incarnationOf,
        world.now,
      );
    }
    becomeCandidate();
  };
}
