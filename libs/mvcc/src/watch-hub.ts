import { assert } from "@trireme/base";
import { inRange } from "./bytes.ts";
import type { MvccStore } from "./store.ts";
import type { KeyValue } from "./types.ts";
import { type Version, isTombstone } from "./version.ts";

/**
 * Maximum events in a watcher's queue. Beyond it the queue is dropped and the watcher reads the shared event log, so
 * that stalled watchers do not hold copies of the stream.
 */
const MAX_PENDING_EVENTS = 1024;

/**
 * Maximum log entries scanned per `take`, so that a watcher with few matches in a long history does not block the event
 * loop.
 */
const MAX_SCANNED_EVENTS = 10_000;

/** Parameters of a watch, as in etcd's WatchCreateRequest. */
export interface WatchSpec {
  readonly key: string;
  readonly rangeEnd: string;
  /** First revision to deliver, or 0 to start at the next revision. */
  readonly startRevision: number;
  readonly prevKv: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
}

export interface WatchEvent {
  readonly type: "put" | "delete";
  readonly kv: KeyValue;
  readonly prevKv: KeyValue | undefined;
}

/** Result of {@link Watcher.take}. */
export type WatchBatch =
  /**
   * Events in revision order, never splitting a revision. All matching events up to `revision` have now been delivered.
   * If `more` is set, call `take` again.
   */
  | {
      readonly type: "events";
      readonly events: readonly WatchEvent[];
      readonly revision: number;
      readonly more: boolean;
    }
  /** The watch is cancelled because the events it needs have been compacted. */
  | { readonly type: "compacted"; readonly compactRevision: number };

/** A registered watch. The transport pulls events when it is writable, so a slow client does not block others. */
export interface Watcher {
  readonly spec: WatchSpec;
  /** Takes about `maxEvents` pending events without splitting a revision; undefined when there are none. */
  take(maxEvents: number): WatchBatch | undefined;
  /** The revision up to which all events were taken; undefined while events are pending. */
  progress(): number | undefined;
  close(): void;
}

/**
 * Delivers applied events to watchers. Guarantees (etcd's names): ordered, unique, reliable (no gaps since the start
 * revision), atomic (a revision is never split over batches), resumable.
 */
export class WatchHub {
  private readonly store: MvccStore;
  private readonly byKey = new Map<string, Set<HubWatcher>>();
  private readonly ranges = new Set<HubWatcher>();
  private published: number;
  private restores: number;

  constructor(store: MvccStore) {
    this.store = store;
    this.published = store.revision;
    this.restores = store.restores;
  }

  get size(): number {
    let size = this.ranges.size;
    for (const watchers of this.byKey.values()) size += watchers.size;
    return size;
  }

  /** Registers a watch. `notify` is called when events may be pending, at most once until the next `take`. */
  watch(spec: WatchSpec, notify: () => void): Watcher {
    assert(this.published === this.store.revision, "watch created before publish() was called");
    const watcher = new HubWatcher(this.store, spec, notify, () => this.remove(watcher));
    if (spec.rangeEnd === "") {
      const watchers = this.byKey.get(spec.key);
      if (watchers === undefined) this.byKey.set(spec.key, new Set([watcher]));
      else watchers.add(watcher);
    } else {
      this.ranges.add(watcher);
    }
    return watcher;
  }

  /** Delivers all events since the last call. Call it after each batch of applied entries, before `trim`. */
  publish(): void {
    const { store } = this;
    if (store.restores !== this.restores) {
      // A snapshot replaced the state. The watchers continue from the new event log, unless it is compacted.
      this.restores = store.restores;
      for (const watcher of this.all()) watcher.markUnsynced(this.published);
    } else if (store.revision > this.published) {
      for (let i = store.log.find(this.published + 1); i < store.log.length; i++) this.distribute(store.log.at(i)!);
    }
    this.published = store.revision;
  }

  private distribute(event: Version): void {
    for (const watcher of this.ranges) {
      if (inRange(event.key, watcher.spec.key, watcher.spec.rangeEnd)) watcher.offer(event);
    }
    const watchers = this.byKey.get(event.key);
    if (watchers !== undefined) for (const watcher of watchers) watcher.offer(event);
  }

  private *all(): Generator<HubWatcher> {
    yield* this.ranges;
    for (const watchers of this.byKey.values()) yield* watchers;
  }

  private remove(watcher: HubWatcher): void {
    if (watcher.spec.rangeEnd !== "") {
      this.ranges.delete(watcher);
      return;
    }
    const watchers = this.byKey.get(watcher.spec.key);
    watchers?.delete(watcher);
    if (watchers?.size === 0) this.byKey.delete(watcher.spec.key);
  }
}

class HubWatcher implements Watcher {
  readonly spec: WatchSpec;
  private readonly store: MvccStore;
  private readonly notify: () => void;
  private readonly onClose: () => void;
  /** Events before this revision were taken or are in `pending`. */
  private next: number;
  private pending: Version[] = [];
  /** Whether the watcher is catching up from the event log instead of reading `pending`. */
  private unsynced: boolean;
  private notified = false;

  constructor(store: MvccStore, spec: WatchSpec, notify: () => void, onClose: () => void) {
    this.store = store;
    this.spec = spec;
    this.notify = notify;
    this.onClose = onClose;
    this.next = spec.startRevision === 0 ? store.revision + 1 : spec.startRevision;
    this.unsynced = this.next <= store.revision;
  }

  offer(event: Version): void {
    if (event.modRevision < this.next || this.unsynced || this.isFilteredOut(event)) return;
    if (this.pending.length >= MAX_PENDING_EVENTS) {
      this.markUnsynced(event.modRevision - 1);
      return;
    }
    this.pending.push(event);
    this.notifyOnce();
  }

  /** Drops the pending events and resumes from the event log. `offered` is the last revision passed to `offer`. */
  markUnsynced(offered: number): void {
    if (!this.unsynced) this.next = Math.max(this.next, this.pending[0]?.modRevision ?? offered + 1);
    this.pending = [];
    this.unsynced = this.next <= this.store.revision;
    this.notifyOnce();
  }

  take(maxEvents: number): WatchBatch | undefined {
    this.notified = false;
    return this.unsynced ? this.takeFromLog(maxEvents) : this.takePending(maxEvents);
  }

  progress(): number | undefined {
    // A watch with a future start revision reports no progress before its start.
    if (this.unsynced || this.pending.length > 0 || this.next > this.store.revision + 1) return undefined;
    return this.store.revision;
  }

  close(): void {
    this.onClose();
    this.pending = [];
  }

  private takePending(maxEvents: number): WatchBatch | undefined {
    if (this.pending.length === 0) {
      return undefined;
    }
    let end = Math.min(maxEvents, this.pending.length);
    while (end < this.pending.length && this.pending[end]!.modRevision === this.pending[end - 1]!.modRevision) end += 1;
    const taken = this.pending.slice(0, end);
    this.pending = this.pending.slice(end);
    const revision = taken.at(-1)!.modRevision;
    this.next = Math.max(this.next, revision + 1);
    const events = taken.map((event) => this.toEvent(event));
    return { type: "events", events, revision, more: this.pending.length > 0 };
  }

  private takeFromLog(maxEvents: number): WatchBatch | undefined {
    const { log, compactRevision } = this.store;
    if (this.next < compactRevision) return { type: "compacted", compactRevision };
    const events: WatchEvent[] = [];
    let revision = this.next - 1;
    let position = log.find(this.next);
    let scanned = 0;
    for (; position < log.length; position++, scanned++) {
      const event = log.at(position)!;
      if (event.modRevision !== revision && (events.length >= maxEvents || scanned >= MAX_SCANNED_EVENTS)) break;
      revision = event.modRevision;
      if (!inRange(event.key, this.spec.key, this.spec.rangeEnd) || this.isFilteredOut(event)) continue;
      events.push(this.toEvent(event));
    }
    if (position >= log.length) {
      this.unsynced = false;
      revision = this.store.revision;
    }
    this.next = revision + 1;
    if (events.length === 0) return this.unsynced ? { type: "events", events, revision, more: true } : undefined;
    // The batch has the revision of its last event, as if it had been delivered immediately.
    return { type: "events", events, revision: events.at(-1)!.kv.modRevision, more: this.unsynced };
  }

  private toEvent(event: Version): WatchEvent {
    const { prev } = event;
    // Omit the previous value once its revision is compacted, so that all replicas return the same event.
    const hasPrev = prev !== undefined && !isTombstone(prev) && event.modRevision - 1 >= this.store.compactRevision;
    return {
      type: isTombstone(event) ? "delete" : "put",
      kv: event,
      prevKv: this.spec.prevKv && hasPrev ? prev : undefined,
    };
  }

  private isFilteredOut(event: Version): boolean {
    return isTombstone(event) ? this.spec.noDelete : this.spec.noPut;
  }

  private notifyOnce(): void {
    if (this.notified) return;
    this.notified = true;
    this.notify();
  }
}
