import { BTree } from "@trireme/base";
import { scanEnd } from "./bytes.ts";
import { EventLog } from "./event-log.ts";
import type { Leases } from "./leases.ts";
import { readRange } from "./range.ts";
import { RecentValues } from "./recent-values.ts";
import type { RangeOp, RangeResult } from "./types.ts";
import { type Version, isTombstone, keepLongTerm, versionAt } from "./version.ts";

/** Estimated per-version memory overhead (object, links, tree and log slots). Counts towards the quota. */
const VERSION_OVERHEAD_BYTES = 200;

/** Holds each key's versions and the event log, and tracks their memory usage. */
export class KeyIndex {
  readonly events = new EventLog();
  readonly recentValues = new RecentValues();
  /** Estimated bytes of all versions. */
  bytes = 0;
  /** The part of {@link bytes} used by the newest versions of live keys. */
  liveBytes = 0;
  /** Estimated bytes of all versions written through {@link put}. */
  writtenBytes = 0;
  private readonly tree = new BTree<Version>();
  private readonly leases: Leases;

  constructor(leases: Leases) {
    this.leases = leases;
  }

  /** Number of keys, including deleted ones that are not trimmed yet. */
  get size(): number {
    return this.tree.size;
  }

  /** The newest version of a key, which may be a deletion. */
  head(key: string): Version | undefined {
    return this.tree.get(key);
  }

  /** Returns the latest version of a key, or undefined if the key is missing or deleted. */
  live(key: string): Version | undefined {
    const head = this.tree.get(key);
    return head === undefined || isTombstone(head) ? undefined : head;
  }

  /** Returns the latest version of each non-deleted key in the range. */
  liveKeys(key: string, rangeEnd: string): Version[] {
    if (rangeEnd === "") {
      const single = this.live(key);
      return single === undefined ? [] : [single];
    }
    const found: Version[] = [];
    this.tree.scan(key, scanEnd(key, rangeEnd), (_key, head) => {
      if (!isTombstone(head)) found.push(head);
      return true;
    });
    return found;
  }

  range(op: RangeOp): RangeResult {
    return readRange(this.tree, op);
  }

  /** Visits the latest version of each key, in key order; see {@link BTree.scan}. */
  scan(from: string, to: string | undefined, visit: (key: string, head: Version) => boolean): boolean {
    return this.tree.scan(from, to, visit);
  }

  /** Adds the newest version of a key. */
  put(version: Version): void {
    this.tree.set(version.key, version);
    this.events.append(version);
    const bytes = sizeOf(version);
    this.bytes += bytes;
    this.writtenBytes += bytes;
    this.liveBytes += liveSizeOf(version) - liveSizeOf(version.prev);
    this.leases.reattach(version.key, version.prev?.lease ?? 0n, version.lease);
  }

  /** Loads the version chains of a snapshot into an empty index. */
  load(heads: Iterable<Version>, compactRevision: number): void {
    const events: Version[] = [];
    for (const head of heads) {
      this.tree.set(head.key, head);
      this.leases.reattach(head.key, 0n, head.lease);
      this.liveBytes += liveSizeOf(head);
      for (let version: Version | undefined = head; version !== undefined; version = version.prev) {
        this.bytes += sizeOf(version);
        if (version.modRevision >= compactRevision) events.push(version);
      }
    }
    this.events.fill(events);
  }

  /** Frees the oldest compacted event and the versions it superseded. Returns false if nothing is left to free. */
  trimOldest(compactRevision: number): boolean {
    const event = this.events.at(0);
    if (event === undefined || event.modRevision >= compactRevision) return false;
    this.events.shift();
    this.trimKey(event, compactRevision);
    return true;
  }

  private trimKey(event: Version, compactRevision: number): void {
    const { key } = event;
    const head = this.tree.get(key);
    if (head === undefined) return;
    const base = versionAt(head, compactRevision);
    if (base === undefined) return;
    for (let old = base.prev; old !== undefined; old = old.prev) this.bytes -= sizeOf(old);
    base.prev = undefined;
    // Keep a deletion at the compacted revision itself, because a watch can start there (B9).
    if (!isTombstone(base) || base.modRevision >= compactRevision) {
      if (base === event) keepLongTerm(base);
      return;
    }
    this.bytes -= sizeOf(base);
    if (base === head) {
      this.tree.delete(key);
      return;
    }
    let newer: Version = head;
    while (newer.prev !== base) newer = newer.prev!;
    newer.prev = undefined;
  }
}

/** The size of a version if it is live, otherwise 0. */
function liveSizeOf(version: Version | undefined): number {
  return version === undefined || isTombstone(version) ? 0 : sizeOf(version);
}

function sizeOf(version: Version): number {
  return version.key.length + version.value.length + VERSION_OVERHEAD_BYTES;
}
