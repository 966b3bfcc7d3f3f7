import { type Clock, STANDALONE_PERIOD_MS, TriremeError } from "@trireme/base";
import type { Resource } from "@trireme/api";
import type { WatchOptions } from "../request/request.ts";
import { parseRevision } from "./object-store.ts";
import { type Selection, isSelected } from "./selection.ts";
import { type View, isUnchangedIn } from "./views.ts";
import type { ConsistentReads } from "../storage/consistent-reads.ts";
import { type EventType, StoredEvent, type StoredObject } from "../request/stored-object.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

/** Approximate size of a batch of events. Bounds the memory held for a slow client. */
const BATCH_BYTES = 64 * 1024;

/** Number of objects per batch when sending the initial state. */
const INITIAL_BATCH = 100;

/** Bookmark interval: the longest gap that a resuming client has to replay. */
const BOOKMARK_EVERY_MS = 5000;

export type WatchItem =
  | { readonly type: EventType; readonly state: StoredObject }
  | { readonly type: "BOOKMARK"; readonly revision: number; readonly endsInitial: boolean }
  | { readonly type: "ERROR"; readonly error: TriremeError };

export interface WatchScope {
  readonly resource: Resource;
  readonly namespace: string | undefined;
  readonly selection: Selection;
  /** Transforms each object before it is sent, and omits changes of other fields. Selectors apply to the original. */
  readonly view?: View;
  /** Awaited before each batch of objects is returned, e.g. to run conversion webhooks. */
  readonly prepare?: (states: readonly StoredObject[]) => Promise<void>;
}

/**
 * A client's watch, implemented as a cursor into the watch cache's shared history. There is no per-client queue to
 * grow. If the cursor falls out of the history, the watch ends and the client must relist.
 */
export class WatchSession {
  private readonly cache: WatchCache;
  private readonly clock: Clock;
  private readonly scope: WatchScope;
  private readonly prefix: string;
  /** Initial-state objects that have not been sent yet, in reverse order. */
  private initial: StoredObject[] = [];
  /** Consumed events that need a conversion before the selector can be applied to them. */
  private unselected: readonly StoredEvent[] = [];
  private marksInitialEnd = false;
  /** The cursor: all matching events up to this revision have been consumed. */
  private after = 0;
  /** The revision that the client resumed from, or 0. */
  private resumedAt = 0;
  /** Whether the history may have matching events after {@link after}. */
  private hasEvents = false;
  private isTruncated = false;
  private isBookmarkDue = false;
  private failure: TriremeError | undefined;
  private wake: (() => void) | undefined;
  private ended = false;
  /** Last revision to send after the watch was closed. */
  private until = Number.POSITIVE_INFINITY;
  private unsubscribe: (() => void) | undefined;
  private cancelBookmark: (() => void) | undefined;
  private onEnd: (() => void) | undefined;

  private constructor(cache: WatchCache, clock: Clock, scope: WatchScope) {
    this.cache = cache;
    this.clock = clock;
    this.scope = scope;
    this.prefix = scope.namespace === undefined || scope.namespace === "" ? "" : `${scope.namespace}/`;
  }

  /** Opens a watch. Throws Expired if the history no longer has the requested resourceVersion. */
  static async open(
    cache: WatchCache,
    reads: ConsistentReads,
    clock: Clock,
    scope: WatchScope,
    options: WatchOptions,
  ): Promise<WatchSession> {
    const requested = options.resourceVersion ?? "";
    const revision = requested === "" ? 0 : parseRevision(requested);
    const resumes = revision > 0 && options.sendInitialEvents !== true;
    if (!resumes) {
      if (revision > 0) await reads.notOlderThan(revision);
      else if (requested === "" && !(await reads.fresh())) throw cacheLagging();
    } else if (revision > cache.revision && revision > (await reads.revision())) {
      throw expired(`resource version ${revision} is from a history that the store has lost`);
    }
    if (!cache.synced) throw cacheLagging();
    const session = new WatchSession(cache, clock, scope);
    if (resumes) session.resume(revision);
    else session.startFromCurrentState(options.sendInitialEvents);
    session.unsubscribe = cache.subscribe(scope.resource, {
      onEvent: (event) => session.onEvent(event),
      onReset: () => session.fail(expired("the server's event history was reset")),
    });
    if (options.allowBookmarks === true) session.scheduleBookmark();
    return session;
  }

  /** Whether {@link next} left items behind because of the size of a batch. */
  get isBehind(): boolean {
    return this.initial.length > 0 || this.marksInitialEnd || this.isTruncated;
  }

  /** The revision of the latest change of any object of the resource. */
  get lastChange(): number {
    return this.cache.of(this.scope.resource).lastChange;
  }

  /** Waits for the next items. Returns undefined at the end of the watch. */
  async next(): Promise<readonly WatchItem[] | undefined> {
    for (;;) {
      // Created before the state is read, so that every later change resolves it, whatever is awaited in between.
      const changed = new Promise<void>((resolve) => (this.wake = resolve));
      let items = this.take();
      if (this.unselected.length > 0) {
        items = await this.selectConverted();
        if (items.length === 0) continue;
      }
      if (items.length > 0) {
        await this.scope.prepare?.(items.filter((item) => "state" in item).map(({ state }) => state));
        return items;
      }
      if (this.ended) return undefined;
      await changed;
    }
  }

  private async selectConverted(): Promise<WatchItem[]> {
    const events = this.unselected;
    this.unselected = [];
    const states = events.flatMap(({ current, previous }) => [current ?? [], previous ?? []].flat());
    await this.scope.selection.prepare?.(states);
    return events.flatMap((event) => this.itemOf(event) ?? []);
  }

  /** Registers a callback to run when the watch ends. */
  whenEnded(listener: () => void): void {
    this.onEnd = listener;
  }

  /** Ends the watch. Events that have already occurred can still be read. */
  close(): void {
    if (this.ended) return;
    this.ended = true;
    this.until = this.cache.revision;
    this.onEnd?.();
    this.unsubscribe?.();
    this.cancelBookmark?.();
    this.wake?.();
  }

  /** Ends the watch with an ERROR item. */
  fail(error: TriremeError): void {
    this.failure = error;
    this.close();
  }

  /** Makes {@link next} return a bookmark after the events that have occurred. */
  requestBookmark(): void {
    this.isBookmarkDue = true;
    this.wake?.();
  }

  private resume(revision: number): void {
    const history = this.cache.of(this.scope.resource);
    if (revision < history.floor) throw expired(`too old resource version: ${revision} (${history.floor})`);
    // Start before the revision, which the cache may not have reached yet; see `unsent`.
    this.after = Math.max(revision - 1, history.floor);
    this.resumedAt = revision;
    this.hasEvents = true;
  }

  private startFromCurrentState(sendInitialEvents: boolean | undefined): void {
    this.after = this.cache.revision;
    if (sendInitialEvents === false) return;
    for (const state of this.cache.of(this.scope.resource).range(this.prefix)) {
      const { selection } = this.scope;
      if (selection.prepare !== undefined || isSelected(selection, state)) this.initial.push(state);
    }
    this.initial.reverse();
    this.marksInitialEnd = sendInitialEvents === true;
  }

  /** Returns the next items in order. Ends the watch if the history no longer has them. */
  private take(): WatchItem[] {
    if (this.initial.length > 0) {
      const states = this.initial.splice(-INITIAL_BATCH).toReversed();
      if (this.scope.selection.prepare === undefined)
        return states.map((state) => ({ type: "ADDED", state: this.shown(state) }));
      this.unselected = states.map((state) => new StoredEvent(this.after, state.path, state, undefined, 0));
      return [];
    }
    if (this.marksInitialEnd) {
      this.marksInitialEnd = false;
      return [{ type: "BOOKMARK", revision: this.after, endsInitial: true }];
    }
    if (this.failure !== undefined) {
      const { failure: error } = this;
      this.failure = undefined;
      this.hasEvents = false;
      return [{ type: "ERROR", error }];
    }
    while (this.hasEvents && this.after < this.until) {
      const history = this.cache.of(this.scope.resource);
      if (this.after < history.floor) {
        this.close();
        return [];
      }
      const events = history.eventsAfter(this.after, BATCH_BYTES);
      this.after = events.at(-1)?.revision ?? this.after;
      this.hasEvents = events.length > 0;
      this.isTruncated = this.after < history.lastChange;
      if (this.scope.selection.prepare !== undefined) {
        this.unselected = this.unsent(events).filter(({ path }) => path.startsWith(this.prefix));
        if (this.unselected.length > 0) return [];
        continue;
      }
      const items = this.unsent(events)
        .map((event) => this.itemOf(event))
        .filter((item) => item !== undefined);
      if (items.length > 0) return items;
    }
    if (!this.isBookmarkDue || this.ended || !this.cache.synced) return [];
    this.isBookmarkDue = false;
    // Invariant: all events up to the cache's revision were consumed, so a bookmark skips none.
    this.after = Math.max(this.after, this.cache.revision);
    return [{ type: "BOOKMARK", revision: Math.max(this.after, this.resumedAt), endsInitial: false }];
  }

  /**
   * Drops the event that the client resumed from. If its revision has several events, the client may have missed some,
   * so all are kept.
   */
  private unsent(events: readonly StoredEvent[]): readonly StoredEvent[] {
    const [first, second] = events;
    return first?.revision === this.resumedAt && second?.revision !== this.resumedAt ? events.slice(1) : events;
  }

  /**
   * Returns the event type as seen through the selector: an object that stops matching is reported as DELETED, and one
   * that starts matching as ADDED.
   */
  private typeOf(event: StoredEvent): EventType | undefined {
    if (!event.path.startsWith(this.prefix)) return undefined;
    const { selection, view } = this.scope;
    const had = event.previous !== undefined && isSelected(selection, event.previous);
    const has = event.current !== undefined && isSelected(selection, event.current);
    if (had && has && view !== undefined && isUnchangedIn(view, event)) return undefined;
    return has ? (had ? "MODIFIED" : "ADDED") : had ? "DELETED" : undefined;
  }

  private itemOf(event: StoredEvent): WatchItem | undefined {
    const type = this.typeOf(event);
    return type === undefined ? undefined : { type, state: this.shown(event.stateFor(type)) };
  }

  private shown(state: StoredObject): StoredObject {
    return this.scope.view?.(state) ?? state;
  }

  private onEvent(event: StoredEvent): void {
    if (this.hasEvents) return;
    if (!this.mayMatch(event)) {
      // Advance only to the previous revision, since other events in this one may still match.
      this.after = Math.max(this.after, event.revision - 1);
      return;
    }
    this.hasEvents = true;
    this.wake?.();
  }

  /** Never throws, since an error would affect other listeners. A selector that fails here fails again in `next`. */
  private mayMatch(event: StoredEvent): boolean {
    try {
      return this.typeOf(event) !== undefined;
    } catch {
      return true;
    }
  }

  /** Repeats a revision only to show that the watch is alive. */
  private scheduleBookmark(last?: { readonly revision: number; readonly at: number }): void {
    this.cancelBookmark = this.clock.after(BOOKMARK_EVERY_MS, () => {
      const next = { revision: this.cache.revision, at: this.clock.monotonic() };
      const isDue = next.revision !== last?.revision || next.at - last.at >= STANDALONE_PERIOD_MS;
      if (isDue) this.requestBookmark();
      if (!this.ended) this.scheduleBookmark(isDue ? next : last);
    });
  }
}

function expired(message: string): TriremeError {
  return new TriremeError("Expired", message);
}

function cacheLagging(): TriremeError {
  return new TriremeError("ServiceUnavailable", "this server's cache has not caught up with the store yet", {
    fix: "try again or use another server",
    details: { retryAfterSeconds: 1 },
  });
}
