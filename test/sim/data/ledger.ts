import { FENCING } from "@trireme/contracts";
import type { Context } from "./machine/context.ts";
import { type Inode, rowsIn } from "./machine/disk.ts";
import type { Container, Machine } from "./machine/machine.ts";
import { type Row, type Rows, describeRows, includes } from "./machine/rows.ts";

type Rule =
  | "no row is lost unannounced"
  | "one writer"
  | "one instant"
  | "all that fits runs"
  | "a refusal stops nothing"
  | "planned is lossless"
  | "reports are true";

export const violation = (rule: Rule, details: string): Error => new Error(`violated "${rule}": ${details}`);

/** A user's request to give volumes other content. */
export interface Consent {
  /** The contents that each claim may get. A claim leaves the map once it serves one of them. */
  readonly pending: Map<string, readonly Rows[]>;
  /** The contents that the claims had before. */
  readonly replaced: Map<string, Rows>;
  /** Whether the request is known to have taken effect, so that no claim may continue with its earlier content. */
  isCommitted: boolean;
}

/** The rows that a failover has left behind in a folder. */
export interface Remainder {
  readonly claim: string;
  readonly machine: Machine;
  readonly folder: Inode;
  readonly rows: Row[];
  /** Whether a restore of the cluster has followed their alert. Then only their machine can report them again. */
  isBeforeRestore?: boolean;
}

interface Write {
  readonly claim: string;
  readonly row: Row;
  readonly container: Container;
  readonly machine: Machine;
  readonly folder: Inode;
  /** When its container last wrote or read the claim, in virtual time. */
  servedAt: number;
}

/** Judges each write by the rows that were acknowledged before. It reads no object of the API, and no path. */
export class Ledger {
  /** The `max_loss` of claims, in milliseconds. Claims are named `NAMESPACE/CLAIM`. */
  readonly maxLossMs = new Map<string, number>();
  readonly remainders: Remainder[] = [];
  /** The last writes to the folders that a user's restore has left behind on a machine that was down. */
  readonly stranded: Write[] = [];
  /** The only machine whose rows count, by claim. */
  readonly sole = new Map<string, Machine>();
  /** The last write that counts, by claim. */
  readonly last = new Map<string, Write>();
  private readonly context: Context;
  private readonly writes: Write[] = [];
  /** The uids of the pods that a user has left behind on a machine that was down. Their rows no longer count. */
  private readonly abandoned = new Map<Inode, string | undefined>();
  private consents: Consent[] = [];
  private rows = 0;

  constructor(context: Context) {
    this.context = context;
  }

  /** Returns the next row of a folder. Throws if the container must not serve that folder. */
  acknowledge(claim: string, container: Container, folder: Inode): Row {
    const row = { number: ++this.rows, at: this.context.time.monotonic(), previous: rowsIn(folder) };
    const write = { claim, row, container, machine: container.process.machine, folder, servedAt: row.at };
    const last = this.last.get(claim);
    const remainder = this.remainders.find((one) => one.folder === folder);
    this.context.count("rows");
    if ((this.sole.get(claim) ?? write.machine) !== write.machine) this.abandon(write);
    if (this.abandoned.get(folder) === container.pod.metadata.uid) return row;
    if (remainder !== undefined) {
      if (container.pod.metadata.annotations?.[FENCING] === "true")
        throw violation("one writer", `${describe(write)}, although it requests fencing and has been replaced`);
      this.context.count("rows of replaced writers");
      remainder.rows.push(row);
      this.checkLoss(remainder);
      return row;
    }
    if (last?.container !== container) this.context.note(describe(write));
    if (last?.folder === folder && last.container !== container && last.container.process.isAlive)
      throw violation("one writer", `${describe(write)}, beside ${last.container.process.name}`);
    // The copy of an idle volume lacks no row, but the writer on the lost machine may add some.
    const hasRival = this.maxLossMs.has(claim) && last?.machine !== write.machine && last?.container.process.isAlive;
    if (!this.usesConsent(write, last) && (row.previous !== last?.row || hasRival)) this.failOver(write, last);
    this.last.set(claim, write);
    this.writes.push(write);
    return row;
  }

  /** Records that a container still serves a claim that it has written. */
  read(claim: string, container: Container): void {
    const last = this.last.get(claim);
    this.context.count("reads of idle volumes");
    if (last?.container === container) last.servedAt = this.context.time.monotonic();
  }

  /** Records that the user gives up the rows of all other machines, until the claim leaves {@link sole}. */
  returnTo(claim: string, machine: Machine): void {
    const last = this.last.get(claim)!;
    if (last.machine !== machine) this.abandon(last);
    this.sole.set(claim, machine);
    this.last.set(
      claim,
      this.writes.findLast((one) => one.claim === claim && one.machine === machine)!,
    );
  }

  allow(contents: Iterable<readonly [string, readonly Rows[]]>): Consent {
    const consent = { pending: new Map(contents), replaced: new Map<string, Rows>(), isCommitted: false };
    this.consents.push(consent);
    return consent;
  }

  /** Records that the user was told that a request has changed no data. */
  withdraw(consent: Consent): void {
    const [changed] = consent.replaced.keys();
    if (changed !== undefined) throw violation("reports are true", `a request has failed, but has replaced ${changed}`);
    this.consents = this.consents.filter((one) => one !== consent);
  }

  /** Throws unless all claims had these contents at one instant, at or after the virtual time `since`. */
  checkInstant(name: string, contents: ReadonlyMap<string, Rows>, since: number): void {
    const spans = [...contents].map(([claim, rows]) => {
      const next = this.writes.findLast((one) => one.claim === claim && one.row.previous === rows);
      return { claim, rows, from: rows?.at ?? 0, until: next?.row.at ?? Infinity };
    });
    const earliest = Math.max(since, ...spans.map(({ from }) => from));
    const stale = spans.find(({ until }) => until < earliest);
    if (stale === undefined) return;
    throw violation("one instant", `${name} has ${stale.claim} with ${describeRows(stale.rows)}, which is too early`);
  }

  private abandon({ container, folder }: Write): void {
    this.abandoned.set(folder, container.pod.metadata.uid);
  }

  /** Returns whether the write is the first on content that a user has requested. */
  private usesConsent(write: Write, last: Write | undefined): boolean {
    const { claim, container, folder, row } = write;
    const open = this.consents.filter(({ pending }) => pending.has(claim));
    const used = open.findLast(
      ({ isCommitted, pending }) =>
        (isCommitted ? container !== last?.container : folder !== last?.folder) &&
        pending.get(claim)!.includes(row.previous),
    );
    if (used === undefined) {
      // No restore can stop the pods of a machine that is cut off.
      if (!open.some(({ isCommitted }) => isCommitted) || !write.machine.isReachable) return false;
      throw violation("one instant", `${describe(write)}, although its project has been restored`);
    }
    for (const { pending } of open.slice(0, open.indexOf(used) + 1)) pending.delete(claim);
    used.replaced.set(claim, last?.row);
    used.isCommitted = true;
    if (last?.machine.isReachable === false && last.machine !== write.machine) this.abandon(last);
    this.context.count("volumes restored");
    return true;
  }

  /** Only a volume with `max_loss` may continue unasked from earlier content, and only on another machine. */
  private failOver(write: Write, last: Write | undefined): void {
    const { claim, machine, row } = write;
    const isCopy = last !== undefined && last.machine !== machine && includes(last.row, row.previous);
    if (!isCopy || !this.maxLossMs.has(claim))
      throw violation("no row is lost unannounced", `${describe(write)}, after ${describeRows(last?.row)}`);
    const remainder: Remainder = { claim, machine: last.machine, folder: last.folder, rows: [] };
    for (let lost: Rows = last.row; lost !== row.previous; lost = lost!.previous) remainder.rows.unshift(lost!);
    this.remainders.push(remainder);
    this.context.count("volumes continued from a copy");
    this.checkLoss(remainder);
  }

  private checkLoss({ claim, machine, rows }: Remainder): void {
    const lostMs = rows.length === 0 ? 0 : rows.at(-1)!.at - rows[0]!.at;
    if (lostMs <= this.maxLossMs.get(claim)!) return;
    throw violation("no row is lost unannounced", `${claim} lacks ${lostMs / 1000} s of the writes on ${machine.name}`);
  }
}

function describe({ claim, container: { process }, row }: Write): string {
  return `${process.machine.name}: ${process.name} serves ${claim} with ${describeRows(row.previous)}`;
}
