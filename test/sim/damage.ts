import type { Message, Raft } from "@trireme/raft";
import { must } from "../guarantees/violation.ts";
import type { Coverage } from "./coverage.ts";
import type { Machine } from "./machine.ts";
import type { Oracle } from "./oracle.ts";
import type { Inode } from "./world/disk.ts";
import type { World } from "./world/world.ts";

type Files = Map<string, Inode>;

/** The state that a member has lost with its disk. */
interface Lost {
  readonly machine: Machine;
  /** The highest term of its votes and acknowledgements. */
  readonly term: number;
  /** The end of its durable log. */
  readonly last: LogEnd;
  /** Whether the files show the damage. An old image does not, and a flipped bit can look like a torn write. */
  readonly isEvident: boolean;
}

interface LogEnd {
  readonly term: number;
  readonly index: number;
}

/** An acknowledgement that a process has received. */
interface Receipt extends LogEnd {
  readonly raft: Raft;
}

const KEPT_IMAGES = 4;

/** The messages through which a member votes or is elected. */
const ELECTS: ReadonlySet<Message["type"]> = new Set(["vote", "preVoteResp", "voteResp", "timeoutNow"]);

/** Damages the disk of one member at a time. The same member may be damaged again while it is being replaced. */
export class Damage {
  private readonly world: World;
  private readonly oracle: Oracle;
  private readonly coverage: Coverage;
  private readonly images = new Map<Machine, Files[]>();
  /** The last acknowledgement that each member has received from each other one, by `TO FROM`. */
  private readonly receipts = new Map<string, Receipt>();
  /** The IDs under which each machine has run. */
  private readonly ids = new Map<Machine, Set<bigint>>();
  private lost: Lost | undefined;

  constructor(options: { world: World; oracle: Oracle; coverage: Coverage; machines: () => readonly Machine[] }) {
    this.world = options.world;
    this.oracle = options.oracle;
    this.coverage = options.coverage;
    for (const machine of options.machines()) machine.onStarted = (raft) => this.watch(machine, raft);
  }

  /** Takes a disk image of `candidate`, or cuts the power of a machine and damages its files. Returns that machine. */
  inject(candidate: Machine): Machine | undefined {
    const prng = this.world.random.faults;
    this.checkRepaired();
    const images = this.images.get(candidate) ?? [];
    if (candidate.isVoter && (images.length === 0 || prng.next() < 0.3)) {
      this.images.set(candidate, [...images, candidate.host.disk.image()].slice(-KEPT_IMAGES));
      return undefined;
    }
    if (this.lost === undefined && !candidate.isVoter) return undefined;
    if (this.lost !== undefined && prng.next() < 0.8) return undefined;
    const { machine } = this.lost ?? { machine: candidate };
    const term = Math.max(this.lost?.term ?? 0, this.oracle.sentTerm(machine.id));
    // Since it was first damaged, the member may have acknowledged further entries.
    const ends = [this.lost?.last, machine.raft && endOf(machine.raft)].filter((end) => end !== undefined);
    const last = ends.reduce((a, b) => (isBefore(a, b) ? b : a));
    if (this.lost !== undefined && machine.raft === undefined && !this.lost.isEvident) return undefined;
    machine.crash(true);
    machine.isDamaged = true;
    machine.enableReplacement();
    const isEvident = this.damageFiles(machine);
    if (!isEvident) for (const id of this.idsOf(machine)) this.oracle.rolledBack(id);
    this.lost = { machine, term, last, isEvident };
    return machine;
  }

  /** Returns whether the damage is evident. */
  private damageFiles(machine: Machine): boolean {
    const prng = this.world.random.faults;
    const draw = <T>(from: readonly T[]): T | undefined => from[prng.int(0, Math.max(0, from.length - 1))];
    const { disk } = machine.host;
    // Without the record of replacements, whose limit a minute of faults would reach.
    const inStore = (files: Files): Files => new Map([...files].filter(([path]) => path.startsWith("/data/")));
    const files = inStore(disk.image());
    const kind = draw(["flip", "flip", "truncate", "empty", "rollBack", "rollBack", "rollBack"] as const);
    const suffix = kind === "flip" && prng.next() < 0.5 ? ".snap" : ".wal";
    const file = draw([...files].filter(([path]) => path.endsWith(suffix)))?.[1];
    const image = draw(this.images.get(machine) ?? []);
    if (kind === "rollBack" && image !== undefined) {
      this.coverage.add("disks rolled back");
      disk.restore(new Map([...inStore(image)].map(([path, inode]) => [path, inode.durableCopy()])));
      return false;
    }
    if (file === undefined || (kind !== "flip" && kind !== "truncate")) {
      this.coverage.add("stores emptied");
      disk.restore(new Map());
      return true;
    }
    const at = prng.int(
      0,
      Math.max(
        0,
        file.data.findLastIndex((byte) => byte !== 0),
      ),
    );
    this.coverage.add(kind === "flip" ? "files corrupted" : "WALs truncated");
    if (kind === "flip") file.write(Buffer.of(file.data[at]! ^ (1 << prng.int(0, 7))), at);
    else file.truncate(at);
    file.sync();
    disk.restore(files);
    // A segment grows beyond its preallocated size with its last batch, which then looks like a torn write.
    return kind === "truncate" && at < machine.segmentBytes;
  }

  private idsOf(machine: Machine): Set<bigint> {
    if (!this.ids.has(machine)) this.ids.set(machine, new Set());
    return this.ids.get(machine)!;
  }

  /** Ends the damage once the member votes, with a log that is as recent as the lost one. */
  private checkRepaired(): void {
    const { lost } = this;
    if (lost === undefined || !lost.machine.isVoter || !hasRegained(lost.machine.raft!, lost)) return;
    this.lost = undefined;
  }

  /**
   * Excludes what cannot be detected. Until a member with undetected damage has caught up, the network loses the
   * messages that would make it vote or follow a deposed leader, if they come from a peer without evidence of the loss.
   * A peer with evidence must not reach its Raft core at all.
   */
  private watch(machine: Machine, raft: Raft): void {
    const { id, term, lastIndex } = raft.status();
    const isOldId = this.idsOf(machine).has(id);
    this.idsOf(machine).add(id);
    const evidence = new Map(this.receipts);
    const step = raft.step.bind(raft);
    raft.step = (message) => {
      const { type, from } = message;
      const key = `${id} ${from}`;
      if (type === "appResp" && !message.reject) {
        const known = this.receipts.get(key);
        if (known?.raft !== raft || isBefore(known, message)) {
          this.receipts.set(key, { raft, term: message.term, index: message.index });
        }
      }
      const { lost } = this;
      if (lost?.machine !== machine || lost.isEvident || !isOldId || hasRegained(raft, lost)) return step(message);
      const receipt = evidence.get(`${from} ${id}`);
      const hasEvidence = receipt !== undefined && isBefore({ term, index: lastIndex }, receipt) && this.isUp(receipt);
      must(!hasEvidence, `S7: ${machine.host.name} has lost entry ${receipt?.index}, but follows a peer that knows`);
      const isOfDeposedLeader = message.term > 0 && message.term < lost.term;
      if (!ELECTS.has(type) && !isOfDeposedLeader) step(message);
    };
  }

  private isUp({ raft }: Receipt): boolean {
    return [...this.ids.keys()].some((machine) => machine.raft === raft);
  }
}

function endOf(raft: Raft): LogEnd {
  const { stableIndex: index } = raft.status();
  return { term: raft.termAt(index) ?? 0, index };
}

function isBefore(a: LogEnd, b: LogEnd): boolean {
  return a.term < b.term || (a.term === b.term && a.index < b.index);
}

function hasRegained(raft: Raft, { term, last }: Lost): boolean {
  const end = endOf(raft);
  return end.term >= term && !isBefore(end, last);
}
