import { assert, assertSafeInteger } from "@trireme/base";
import type { InitialState } from "./config.ts";
import type { Entry, Message, SnapshotMeta } from "./types.ts";

/** Overhead per entry (object, framing, indexes), so that empty entries count towards the byte limits. */
const ENTRY_OVERHEAD_BYTES = 32;

/** Returns an entry's size as counted against the byte limits. */
export function entryBytes(entry: Pick<Entry, "data">): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}

export function entriesBytes(entries: readonly Pick<Entry, "data">[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entryBytes(entry);
  return bytes;
}

/** A write that storage has not acknowledged yet. */
export interface PendingWrite {
  readonly seq: number;
  /** The tick at which `ready()` returned it. */
  readonly tick: number;
  /** Highest index in this write that is still in the log. Lowered if a later append truncates the log. */
  last: number;
  readonly snapshot: SnapshotMeta | undefined;
  /** Messages to send once this write is durable. */
  readonly messages: Message[];
}

/**
 * The in-memory log, from the compaction point to the last entry, with these indexes:
 *
 *     offset <= applied <= applying <= committed <= last      stable <= handedOut <= last
 *
 * Invariant: an entry is `stable` only if storage holds exactly this entry at this index. An acknowledgement advances
 * `stable` at most to its write's `last`, which is lowered when a later append overwrites entries of the write. An old
 * acknowledgement therefore never covers a new entry at the same index, even in the same term.
 */
export class RaftLog {
  /** Index and term of the entry before the first one in `entries`. */
  offset: number;
  private offsetTerm: number;
  private entries: Entry[];
  /** The newest snapshot that can be sent to followers. */
  snapshot: SnapshotMeta;
  /** A snapshot received from the leader that is not installed yet. */
  incoming: SnapshotMeta | undefined;
  private incomingHandedOut = false;
  committed: number;
  applying: number;
  applied: number;
  stable: number;
  private handedOut: number;
  private applyingBytes = 0;
  readonly writes: PendingWrite[] = [];

  constructor(initial: InitialState) {
    const { snapshot, entries, hardState } = initial;
    const first = entries[0];
    this.snapshot = snapshot;
    if (first !== undefined && first.index <= snapshot.index) {
      // The log starts before the snapshot. The first entry becomes the offset.
      this.offset = first.index;
      this.offsetTerm = first.term;
      this.entries = entries.slice(1);
    } else {
      assert(first === undefined || first.index === snapshot.index + 1, "gap between the snapshot and the log");
      this.offset = snapshot.index;
      this.offsetTerm = snapshot.term;
      this.entries = [...entries];
    }
    this.checkConsecutive(this.entries, this.offset, this.offsetTerm);
    assert(this.last >= snapshot.index, "the log ends before its snapshot");
    assert(this.term(snapshot.index) === snapshot.term, "the log and its snapshot differ in term");
    this.committed = Math.max(hardState.commit, snapshot.index);
    assert(this.committed <= this.last, `commit ${this.committed} is beyond the last entry ${this.last}`);
    this.applied = snapshot.index;
    this.applying = snapshot.index;
    this.stable = this.last;
    this.handedOut = this.last;
  }

  get last(): number {
    return this.offset + this.entries.length;
  }

  get lastTerm(): number {
    return this.entries.at(-1)?.term ?? this.offsetTerm;
  }

  /** The term at `index`; undefined when the entry is compacted or does not exist. */
  term(index: number): number | undefined {
    if (index === this.offset) return this.offsetTerm;
    return this.entries[index - this.offset - 1]?.term;
  }

  matches(index: number, term: number): boolean {
    return this.term(index) === term;
  }

  /** Returns entries in `[from, to]`, limited to `maxBytes`. The first entry is included even if it is larger. */
  slice(from: number, to: number, maxBytes: number): readonly Entry[] {
    assert(from > this.offset, `entry ${from} is compacted`);
    const start = from - this.offset - 1;
    const end = Math.min(to, this.last) - this.offset;
    let bytes = 0;
    let stop = start;
    while (stop < end) {
      bytes += entryBytes(this.entries[stop]!);
      if (bytes > maxBytes && stop > start) break;
      stop += 1;
    }
    return this.entries.slice(start, stop);
  }

  /** Whether an entry in (`after`, `to`] satisfies `predicate`. */
  some(after: number, to: number, predicate: (entry: Entry) => boolean): boolean {
    for (let i = Math.max(after, this.offset) - this.offset; i < to - this.offset; i++) {
      if (predicate(this.entries[i]!)) return true;
    }
    return false;
  }

  /** Whether a log that ends with (index, term) is at least as up to date as this one (thesis 3.6.1). */
  isUpToDate(index: number, term: number): boolean {
    return term > this.lastTerm || (term === this.lastTerm && index >= this.last);
  }

  /**
   * The last index at or below `index` whose term is at most `term`, and its term (0 when compacted). Entries after it
   * cannot match a log that has `term` at `index`, so a probe skips them (etcd: findConflictByTerm).
   */
  conflictHint(index: number, term: number): { index: number; term: number } {
    let low = this.offset;
    let high = Math.min(index, this.last);
    if (high < low || this.offsetTerm > term) return { index: Math.min(high, Math.max(this.offset - 1, 0)), term: 0 };
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.term(middle)! <= term) low = middle;
      else high = middle - 1;
    }
    return { index: low, term: this.term(low)! };
  }

  /**
   * Appends the leader's entries from the first conflict on. Returns false when the log does not match at `prevIndex`.
   */
  tryAppend(prevIndex: number, prevTerm: number, entries: readonly Entry[]): boolean {
    if (!this.matches(prevIndex, prevTerm)) return false;
    this.checkConsecutive(entries, prevIndex, prevTerm);
    const fresh = entries.findIndex((entry) => !this.matches(entry.index, entry.term));
    if (fresh !== -1) this.append(entries.slice(fresh));
    return true;
  }

  /** Appends entries, first truncating any existing entries at or after `entries[0].index`. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    const keep = first.index - 1;
    assert(keep >= this.committed, `entry ${first.index} would overwrite committed entries up to ${this.committed}`);
    assert(keep <= this.last, "gap in appended entries");
    if (keep < this.last) {
      this.entries.length = keep - this.offset;
      this.handedOut = Math.min(this.handedOut, keep);
      this.stable = Math.min(this.stable, keep);
      for (const write of this.writes) write.last = Math.min(write.last, keep);
    }
    for (const entry of entries) this.entries.push(entry);
  }

  commitTo(index: number): void {
    if (index <= this.committed) return;
    assert(index <= this.last, `commit ${index} is beyond the last entry ${this.last}: was the log lost?`);
    this.committed = index;
  }

  /** Replaces the whole log with a snapshot from the leader. */
  restore(snapshot: SnapshotMeta): void {
    assert(snapshot.index > this.committed, "a snapshot must be newer than the commit index");
    this.entries = [];
    this.offset = snapshot.index;
    this.offsetTerm = snapshot.term;
    this.committed = snapshot.index;
    this.stable = snapshot.index;
    this.handedOut = snapshot.index;
    this.incoming = snapshot;
    this.incomingHandedOut = false;
    for (const write of this.writes) write.last = 0;
  }

  /** Returns entries and the snapshot that have not been passed to storage yet. */
  takeUnstable(): { entries: readonly Entry[]; snapshot: SnapshotMeta | undefined } {
    const entries = this.entries.slice(this.handedOut - this.offset);
    this.handedOut = this.last;
    const snapshot = this.incomingHandedOut ? undefined : this.incoming;
    this.incomingHandedOut = this.incoming !== undefined;
    return { entries, snapshot };
  }

  get hasUnstable(): boolean {
    return this.handedOut < this.last || (this.incoming !== undefined && !this.incomingHandedOut);
  }

  /** Marks the oldest in-flight write as durable, removes it and advances `stable`. */
  acknowledge(seq: number): PendingWrite {
    const write = this.writes.shift();
    assert(write !== undefined && write.seq === seq, `write ${seq} acknowledged out of order`);
    this.stable = Math.max(this.stable, write.last);
    if (write.snapshot !== undefined) this.snapshotLoaded(write.snapshot);
    return write;
  }

  private snapshotLoaded(snapshot: SnapshotMeta): void {
    this.applied = Math.max(this.applied, snapshot.index);
    this.applying = Math.max(this.applying, snapshot.index);
    this.applyingBytes = 0;
    if (snapshot.index > this.snapshot.index) this.snapshot = snapshot;
    // A newer snapshot may have arrived while this one was installed; that one is still pending.
    if (this.incoming === snapshot) this.incoming = undefined;
  }

  /** Returns the next committed and durable entries to apply; none while `maxApplyingBytes` are being applied. */
  takeCommitted(batchBytes: number, maxApplyingBytes: number): readonly Entry[] {
    const end = Math.min(this.committed, this.stable);
    if (this.incoming !== undefined || this.applying >= end || this.applyingBytes >= maxApplyingBytes) return [];
    const entries = this.slice(this.applying + 1, end, batchBytes);
    this.applying += entries.length;
    this.applyingBytes += entriesBytes(entries);
    return entries;
  }

  /** Advances `applied` and returns the newly applied entries, or none if a snapshot has superseded them. */
  appliedTo(index: number): readonly Entry[] {
    if (index <= this.applied || this.incoming !== undefined) return [];
    assert(index <= this.applying, `entry ${index} was applied before ready() returned it`);
    const entries = this.slice(this.applied + 1, index, Number.MAX_SAFE_INTEGER);
    this.applied = index;
    this.applyingBytes -= entriesBytes(entries);
    return entries;
  }

  compact(index: number): void {
    if (index <= this.offset) return;
    assert(index <= this.snapshot.index, `entry ${index} is not covered by a durable snapshot`);
    assert(index <= this.applied, `entry ${index} is not applied yet`);
    const term = this.term(index);
    assert(term !== undefined, "compaction index is beyond the log");
    this.entries = this.entries.slice(index - this.offset);
    this.offset = index;
    this.offsetTerm = term;
  }

  private checkConsecutive(entries: readonly Entry[], prevIndex: number, prevTerm: number): void {
    let index = prevIndex;
    let term = prevTerm;
    for (const entry of entries) {
      assertSafeInteger(entry.index, "entry index");
      assertSafeInteger(entry.term, "entry term");
      assert(entry.index === index + 1 && entry.term >= term, `entry ${entry.index} after ${index} is out of order`);
      index = entry.index;
      term = entry.term;
    }
  }
}
