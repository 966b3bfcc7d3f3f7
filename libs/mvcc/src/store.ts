import { TriremeError, assert, assertSafeInteger } from "@trireme/base";
import { Alarms } from "./alarms.ts";
import { inRange, scanEnd } from "./bytes.ts";
import { storeError } from "./errors.ts";
import type { EventLog } from "./event-log.ts";
import { KeyIndex } from "./key-index.ts";
import { type Lease, Leases, MAX_LEASE_TTL_SECONDS } from "./leases.ts";
import { type MemberInfo, Members } from "./members.ts";
import { type ReadableRevisions, checkReadable } from "./range.ts";
import { TxnWriter } from "./txn-writer.ts";
import { addsData, checkOp, holds } from "./txn.ts";
import type {
  Command,
  Compare,
  DoneResult,
  LeaseGrantOp,
  LeaseRevokeOp,
  Op,
  OpResult,
  RangeOp,
  RangeResult,
  TxnOp,
  WriteOp,
} from "./types.ts";
import { type Version, isTombstone } from "./version.ts";

/** The result of an applied command. Errors are deterministic too: every replica returns the same error. */
export type Outcome =
  | { readonly revision: number; readonly result: OpResult | DoneResult; readonly error?: undefined }
  | { readonly revision: number; readonly error: TriremeError; readonly result?: undefined };

/** Estimated memory per lease, so that the quota also limits leases. */
const LEASE_BYTES = 200;

const DONE: DoneResult = { type: "done" };

/** Revision of the empty store, as in etcd. */
const FIRST_REVISION = 1;

/** A snapshot's non-key state. */
export interface SystemState {
  readonly leases: readonly Lease[];
  readonly alarms: Alarms;
  readonly members: Members;
}

/**
 * The replicated state machine: keys with their history since the last compaction, leases, alarms, members, and the
 * index of the last applied entry.
 *
 * Invariants: the state depends only on the applied commands; every command that changes keys advances the revision by
 * exactly one.
 */
export class MvccStore {
  private currentRevision = FIRST_REVISION;
  private compactedRevision = 0;
  private applied = 0;
  private pins = 0;
  private restoreCount = 0;
  private leaseState = new Leases();
  private alarmState = new Alarms();
  private memberState = new Members();
  private index = new KeyIndex(this.leaseState);
  /** Running total of {@link writtenBytes} carried over from before the last snapshot restore. */
  private replacedWrittenBytes = 0;

  get leases(): Leases {
    return this.leaseState;
  }

  get alarms(): Alarms {
    return this.alarmState;
  }

  get members(): Members {
    return this.memberState;
  }

  /** The newest revision. */
  get revision(): number {
    return this.currentRevision;
  }

  /** The oldest readable revision; 0 before the first compaction. */
  get compactRevision(): number {
    return this.compactedRevision;
  }

  /** Index of the last applied log entry. */
  get appliedIndex(): number {
    return this.applied;
  }

  /** Estimated memory used by keys, values, history and leases, in bytes. */
  get sizeBytes(): number {
    return this.index.bytes + this.leaseState.size * LEASE_BYTES;
  }

  /** The part of {@link sizeBytes} used by the current values of keys. */
  get liveBytes(): number {
    return this.index.liveBytes;
  }

  /** Estimated bytes written since this process started. Never decreases. */
  get writtenBytes(): number {
    return this.replacedWrittenBytes + this.index.writtenBytes;
  }

  /** Number of keys, including deleted keys that are still in the history. */
  get keyCount(): number {
    return this.index.size;
  }

  /** All writes since the last compaction. */
  get log(): EventLog {
    return this.index.events;
  }

  /** Number of {@link replaceWith} calls. Chunked reads use it to detect that a snapshot replaced the state. */
  get restores(): number {
    return this.restoreCount;
  }

  /** Reads a range at one revision. Throws when it is compacted or in the future, or when the key is empty. */
  range(op: RangeOp): RangeResult {
    checkOp(op);
    checkReadable(op, this.readable());
    return this.index.range(op);
  }

  /** Applies the log entry at `index`. `command` is undefined for entries without one. */
  apply(index: number, command: Command | undefined): Outcome {
    assert(index === this.applied + 1, `entry ${index} applied after ${this.applied}`);
    assertSafeInteger(index, "applied index");
    this.applied = index;
    if (command === undefined) return { revision: this.currentRevision, result: DONE };
    try {
      const result = this.run(command);
      return { revision: this.currentRevision, result };
    } catch (error) {
      // Only validation throws a TriremeError, and it runs before any write, so there is nothing to roll back.
      if (!(error instanceof TriremeError)) throw error;
      return { revision: this.currentRevision, error };
    }
  }

  private run(command: Command): OpResult | DoneResult {
    this.checkAlarms(command);
    switch (command.type) {
      case "compact":
        return this.compact(command.revision);
      case "leaseGrant":
        return this.grant(command);
      case "leaseRevoke":
        return this.revoke(command);
      case "leaseCheckpoint":
        for (const { id, remaining } of command.leases) this.leaseState.checkpoint(id, remaining);
        return DONE;
      case "alarm":
        this.alarmState.set(command.alarm, command.on);
        return DONE;
      case "memberAdd":
        if (!this.memberState.add(command.member)) throw storeError("memberExists");
        return DONE;
      case "memberRemove":
        if (!this.memberState.remove(command.id)) throw storeError("memberNotFound");
        // Clear the member's alarms, since it can no longer do so itself.
        for (const type of ["noSpace", "corrupt"] as const) this.alarmState.set({ member: command.id, type }, false);
        return DONE;
      case "memberUpdate":
        if (!this.memberState.update(command.id, command.change)) throw storeError("memberNotFound");
        return DONE;
      default:
        return this.execute(command);
    }
  }

  /** Throws when an alarm forbids the command. Checked at apply time, so all replicas reject the same commands. */
  private checkAlarms(command: Command): void {
    switch (command.type) {
      case "alarm":
      case "memberAdd":
      case "memberRemove":
      case "memberUpdate":
        return;
      default:
        if (this.alarmState.isOn("corrupt")) throw storeError("corrupt");
        if (addsData(command) && this.alarmState.isOn("noSpace")) throw storeError("noSpace");
    }
  }

  private grant({ id, ttl }: LeaseGrantOp): DoneResult {
    if (id === 0n) throw storeError("leaseNotFound");
    if (ttl > MAX_LEASE_TTL_SECONDS) throw storeError("leaseTtlTooLarge");
    if (this.leaseState.has(id)) throw storeError("leaseExists");
    this.leaseState.grant({ id, ttl });
    return DONE;
  }

  private revoke({ id, except }: LeaseRevokeOp): DoneResult {
    if (!this.leaseState.has(id)) throw storeError("leaseNotFound");
    const keys = this.leaseState.keysOf(id);
    if (except !== undefined && keys.some((key) => inRange(key, except.key, except.rangeEnd))) {
      throw storeError("permissionDenied");
    }
    const writer = new TxnWriter(this.index, this.currentRevision + 1);
    for (const key of keys) writer.run({ type: "deleteRange", key, rangeEnd: "", prevKv: false });
    if (writer.hasWritten) this.currentRevision += 1;
    this.leaseState.remove(id);
    return DONE;
  }

  /**
   * Frees up to `maxEvents` compacted events and returns whether more remain. Separate from `apply`, because freeing
   * minutes of history at once would block everything else. Does nothing while the history is pinned.
   */
  trim(maxEvents: number): boolean {
    if (this.pins > 0) return false;
    for (let i = 0; i < maxEvents; i++) if (!this.index.trimOldest(this.compactedRevision)) return false;
    return true;
  }

  /** Whether {@link trim} has work left, even if a pin prevents it. */
  get needsTrim(): boolean {
    return (this.log.at(0)?.modRevision ?? Infinity) < this.compactedRevision;
  }

  /** Prevents {@link trim} until the returned function is called. Used by chunked reads, such as snapshots. */
  pin(): () => void {
    let pinned = true;
    this.pins += 1;
    return () => {
      if (pinned) this.pins -= 1;
      pinned = false;
    };
  }

  /** Visits the latest version of each key in `[from, to)`, including tombstones. See {@link KeyIndex.scan}. */
  scanHeads(from: string, visit: (key: string, head: Version) => boolean, to?: string): boolean {
    return this.index.scan(from, to, visit);
  }

  /** Replaces the state with that of another store, which came from a snapshot. `other` must not be used afterwards. */
  replaceWith(other: MvccStore): void {
    assert(other.applied >= this.applied, "the snapshot is older than the applied state");
    this.replacedWrittenBytes = this.writtenBytes - other.index.writtenBytes;
    this.index = other.index;
    this.currentRevision = other.currentRevision;
    this.compactedRevision = other.compactedRevision;
    this.applied = other.applied;
    this.leaseState = other.leaseState;
    this.alarmState = other.alarmState;
    this.memberState = other.memberState;
    this.restoreCount += 1;
  }

  /** Creates the initial state of a new cluster with `members`, as of the log entry at `appliedIndex`. */
  static empty(appliedIndex: number, members: readonly MemberInfo[] = []): MvccStore {
    const store = new MvccStore();
    store.applied = appliedIndex;
    store.memberState = new Members(members);
    return store;
  }

  /** Creates a store from a snapshot. `heads` are the newest versions in key order, linked to the older ones. */
  static fromChains(
    state: { readonly revision: number; readonly compactRevision: number; readonly appliedIndex: number },
    heads: Iterable<Version>,
    system: SystemState,
  ): MvccStore {
    const store = new MvccStore();
    store.alarmState = system.alarms;
    store.memberState = system.members;
    for (const lease of system.leases) store.leaseState.grant(lease);
    store.index.load(heads, state.compactRevision);
    store.currentRevision = state.revision;
    store.compactedRevision = state.compactRevision;
    store.applied = state.appliedIndex;
    return store;
  }

  private readable(): ReadableRevisions {
    return { compacted: this.compactedRevision, current: this.currentRevision };
  }

  private execute(op: WriteOp): OpResult {
    checkOp(op);
    const branches = new Map<TxnOp, boolean>();
    this.checkAgainstState(op, branches);
    const writer = new TxnWriter(this.index, this.currentRevision + 1, branches);
    const result = writer.run(op);
    if (writer.hasWritten) this.currentRevision += 1;
    return result;
  }

  /** Evaluates all comparisons and rejects operations that would fail, before the first write. */
  private checkAgainstState(op: Op, branches: Map<TxnOp, boolean>): void {
    switch (op.type) {
      case "range":
        checkReadable(op, this.readable());
        return;
      case "put":
        if (op.lease !== 0n && !this.leaseState.has(op.lease)) throw storeError("leaseNotFound");
        if ((op.ignoreValue || op.ignoreLease) && this.index.live(op.key) === undefined)
          throw storeError("keyNotFound");
        return;
      case "deleteRange":
        return;
      case "txn": {
        const succeeded = op.compare.every((compare) => this.satisfies(compare));
        branches.set(op, succeeded);
        for (const child of succeeded ? op.success : op.failure) this.checkAgainstState(child, branches);
      }
    }
  }

  private satisfies(compare: Compare): boolean {
    if (compare.rangeEnd === "") return holds(compare, this.index.live(compare.key));
    let found = false;
    const all = this.index.scan(compare.key, scanEnd(compare.key, compare.rangeEnd), (_key, head) => {
      if (isTombstone(head)) return true;
      found = true;
      return holds(compare, head);
    });
    return found ? all : holds(compare, undefined);
  }

  private compact(revision: number): DoneResult {
    if (revision > this.currentRevision) throw storeError("futureRevision");
    if (revision <= this.compactedRevision) throw storeError("compacted");
    this.compactedRevision = revision;
    return DONE;
  }
}
