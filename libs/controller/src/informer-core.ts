import { backoffDelay } from "@trireme/base";
import { type StreamMessage, type StreamPosition, compareStreamMessage } from "@trireme/bus";
import type { ApiObject, WatchEvent } from "@trireme/client";
import type { Change } from "./informer-types.ts";
import { ObjectStore, keyOfObject, revisionOf } from "./object-store.ts";

/** A command for the runtime to execute. `session` identifies the list or watch, so stale results can be ignored. */
export type InformerCommand =
  | { readonly type: "list"; readonly session: number; readonly delayMs: number }
  | { readonly type: "watch"; readonly session: number; readonly delayMs: number; readonly from: number }
  /** Close the API watch: the stream replaces it. */
  | { readonly type: "closeWatch" }
  /** Fetch an object that was omitted from its stream event at this revision. */
  | { readonly type: "fetch"; readonly session: number; readonly key: string; readonly revision: number };

/** Cache changes and commands that result from one input to the state machine. */
export interface InformerOutput<T> {
  readonly changes: readonly Change<T>[];
  readonly commands: readonly InformerCommand[];
}

/** Reason why the informer stopped following the stream. Used as a metric label. */
export type LeaveReason = "gap" | "epoch" | "silence" | "disconnected" | "fetch" | "relist";

/** Interval at which the stream is checked for silence. */
export const TICK_MS = 1000;

/**
 * The relay sends a bookmark per tick, and is presumed dead at this many ticks without a message. Ticks are counted
 * instead of time, so that a stall of this process does not look like silence.
 */
export const MAX_SILENT_TICKS = 4;

/** Maximum number of stream messages by which a watch may lag and still switch to the stream. */
const MAX_BACKLOG = 256;

const RETRY_BACKOFF = { baseMs: 50, maxMs: 5000 };

/** Maximum number of concurrent GETs. Above this, falling back to a watch is cheaper. */
const MAX_FETCHES = 32;

type Bookmark = Extract<StreamMessage, { kind: "bookmark" }>;

const NO_OUTPUT = { changes: [], commands: [] } as const;

/**
 * Decides when an informer lists, watches or follows the relay's stream.
 *
 * Invariant: the store holds every change up to `complete`. A transaction may change several objects at one revision,
 * so an event at revision r proves completeness only up to r - 1. A list, a watch bookmark or the event count in a
 * stream bookmark proves that r itself is complete. If events may have been missed, the informer resumes from
 * `complete`; applying an event twice is harmless.
 */
export class InformerCore<T extends ApiObject> {
  readonly store = new ObjectStore<T>();
  mode: "idle" | "listing" | "watch" | "stream" = "idle";
  complete = 0;
  /** Reason for last leaving the stream. Cleared once the runtime has logged it. */
  lastLeave: LeaveReason | undefined;
  private readonly matches: (object: T) => boolean;
  private session = 0;
  private failures = 0;
  private listed = false;
  /** Highest revision seen on the current watch, and the number of events seen at that revision. */
  private seenRevision = 0;
  private seenCount = 0;
  private position: StreamPosition = { epoch: "", seq: 0 };
  /** Negative during a pause that the last message has announced. */
  private silentTicks = 0;
  /** The relay's last periodic bookmark since the last list. */
  private lastBookmark: Bookmark | undefined;
  /** The latest stream messages, without a gap, that the watch has not reached yet. */
  private backlog: StreamMessage[] = [];
  /**
   * In-flight GETs by key. `revision` is the revision of the event that triggered the GET; `since` is the revision of
   * the key's oldest unapplied event.
   */
  private readonly fetching = new Map<string, { readonly revision: number; readonly since: number }>();

  constructor(matches: (object: T) => boolean = () => true) {
    this.matches = matches;
  }

  get hasSynced(): boolean {
    return this.listed;
  }

  start(): InformerOutput<T> {
    return this.mode === "idle" ? this.relist() : NO_OUTPUT;
  }

  stop(): InformerOutput<T> {
    this.session += 1;
    this.mode = "idle";
    this.fetching.clear();
    this.backlog = [];
    return { changes: [], commands: [{ type: "closeWatch" }] };
  }

  /** Relists to correct any undetected cache drift. */
  relist(): InformerOutput<T> {
    if (this.mode === "stream") this.lastLeave = "relist";
    return this.toListing(0);
  }

  onListed(session: number, objects: readonly T[], revision: number): InformerOutput<T> {
    if (session !== this.session || this.mode !== "listing") return NO_OUTPUT;
    this.failures = 0;
    this.listed = true;
    this.complete = revision;
    this.lastBookmark = undefined;
    return { changes: this.store.replace(objects), commands: [this.toWatch(0)] };
  }

  onListFailed(session: number): InformerOutput<T> {
    if (session !== this.session || this.mode !== "listing") return NO_OUTPUT;
    return this.toListing(this.nextDelay());
  }

  onWatchEvent(session: number, event: WatchEvent<T>): InformerOutput<T> {
    if (session !== this.session || this.mode !== "watch") return NO_OUTPUT;
    this.failures = 0;
    const revision = revisionOf(event.object);
    if (event.type === "BOOKMARK") {
      this.complete = Math.max(this.complete, revision);
      return this.followBacklog();
    }
    if (revision > this.seenRevision) {
      this.seenRevision = revision;
      this.seenCount = 1;
    } else if (revision === this.seenRevision) {
      this.seenCount += 1;
    }
    this.complete = Math.max(this.complete, revision - 1);
    const change = this.apply(event.type, keyOfObject(event.object), event.object, revision);
    return concat([{ changes: change === undefined ? [] : [change], commands: [] }, this.followBacklog()]);
  }

  /** Handles the end of a watch. `expired` means that its revision has been compacted. */
  onWatchEnded(session: number, outcome: "ended" | "failed" | "expired"): InformerOutput<T> {
    if (session !== this.session || this.mode !== "watch") return NO_OUTPUT;
    if (outcome === "expired") return this.toListing(0);
    return { changes: [], commands: [this.toWatch(outcome === "ended" ? RETRY_BACKOFF.baseMs : this.nextDelay())] };
  }

  onStream(message: StreamMessage): InformerOutput<T> {
    if (this.mode === "watch") return this.canFollowStream(message) ? this.followStream(message) : this.defer(message);
    if (this.mode !== "stream") return NO_OUTPUT;
    const relation = compareStreamMessage(this.position, message);
    switch (relation) {
      case "old":
        return NO_OUTPUT;
      case "gap":
      case "epoch":
        // The cache misses nothing if the resource has not changed in the meantime.
        return this.complete >= message.revision ? this.followStream(message) : this.leaveStream(relation);
      case "current":
        this.silentTicks = -pauseTicksOf(message);
        return message.kind === "bookmark" ? this.applyBookmark(message) : NO_OUTPUT;
      case "next":
        this.silentTicks = 0;
        this.position = { epoch: message.epoch, seq: message.seq };
        return message.kind === "event" ? this.applyEvent(message) : NO_OUTPUT;
    }
  }

  /** Must be called once per second. */
  onTick(): InformerOutput<T> {
    this.silentTicks += 1;
    // A stream that may have ended must not replace the watch.
    if (this.silentTicks > 1) this.backlog = [];
    return this.mode === "stream" && this.silentTicks >= MAX_SILENT_TICKS ? this.leaveStream("silence") : NO_OUTPUT;
  }

  onBusDown(): InformerOutput<T> {
    this.backlog = [];
    return this.mode === "stream" ? this.leaveStream("disconnected") : NO_OUTPUT;
  }

  /** Handles the result of a GET. `object` is undefined if it was not found. */
  onFetched(session: number, key: string, revision: number, object: T | undefined): InformerOutput<T> {
    // A later event has superseded the GET, or the informer left the stream: the object may be older than the stored
    // one.
    if (session !== this.session || this.fetching.get(key)?.revision !== revision) return NO_OUTPUT;
    this.fetching.delete(key);
    const gone = object === undefined || !this.matches(object);
    const change = gone ? this.store.remove(key, Infinity) : this.store.put(key, object, revisionOf(object));
    return { changes: change === undefined ? [] : [change], commands: [] };
  }

  onFetchFailed(session: number, key: string, revision: number): InformerOutput<T> {
    if (session !== this.session || this.fetching.get(key)?.revision !== revision) return NO_OUTPUT;
    return this.leaveStream("fetch");
  }

  /** Whether the store already holds everything up to this message, so that the stream can replace the watch. */
  private canFollowStream(message: StreamMessage): boolean {
    if (!this.listed) return false;
    if (this.complete >= message.revision) return true;
    if (message.kind === "event" || message.atRevision === undefined) return false;
    return this.seenRevision === message.revision && this.seenCount >= message.atRevision;
  }

  /** Adds a message to the backlog. Without the backlog, a watch that lags behind the stream would never end. */
  private defer(message: StreamMessage): InformerOutput<T> {
    const last = this.backlog.at(-1);
    const relation = last === undefined ? "next" : compareStreamMessage(last, message);
    if (relation === "old") return NO_OUTPUT;
    this.silentTicks = 0;
    if (relation === "current") return NO_OUTPUT;
    if (relation !== "next") this.backlog = [];
    if (this.backlog.push(message) > MAX_BACKLOG) this.backlog.shift();
    return NO_OUTPUT;
  }

  /** Switches to the stream if the watch has reached the start of the backlog, and applies the remainder. */
  private followBacklog(): InformerOutput<T> {
    const { backlog } = this;
    if (backlog[0] === undefined || !this.canFollowStream(backlog[0])) return NO_OUTPUT;
    return concat([this.followStream(backlog[0]), ...backlog.slice(1).map((message) => this.onStream(message))]);
  }

  private followStream(message: StreamMessage): InformerOutput<T> {
    // GETs in flight stay valid if the informer already follows a stream.
    if (this.mode !== "stream") this.session += 1;
    this.mode = "stream";
    this.backlog = [];
    this.failures = 0;
    this.position = { epoch: message.epoch, seq: message.seq };
    this.silentTicks = -pauseTicksOf(message);
    if (message.kind === "bookmark") this.advance(Math.max(message.revision, message.through ?? 0));
    return { changes: [], commands: [{ type: "closeWatch" }] };
  }

  private applyBookmark(message: Bookmark): InformerOutput<T> {
    const { lastBookmark: last = message } = this;
    // The cache may hold changes that the store has lost. Within an epoch, a lower revision is only a late message.
    if (message.epoch !== last.epoch && (message.through ?? 0) < (last.through ?? 0)) return this.relist();
    this.lastBookmark = message;
    this.advance(Math.max(message.revision, message.through ?? 0));
    return NO_OUTPUT;
  }

  private applyEvent(message: Extract<StreamMessage, { kind: "event" }>): InformerOutput<T> {
    const { revision, key, type } = message;
    this.advance(revision - 1);
    if (revision <= this.complete) return NO_OUTPUT;
    // This event supersedes a GET in flight.
    const since = this.fetching.get(key)?.since ?? revision;
    this.fetching.delete(key);
    if (type !== "DELETED" && message.object === undefined) {
      if (this.fetching.size >= MAX_FETCHES) return this.leaveStream("fetch");
      this.fetching.set(key, { revision, since });
      return { changes: [], commands: [{ type: "fetch", session: this.session, key, revision }] };
    }
    // The codec has validated the object's shape, and the relay has signed it.
    const change = this.apply(type, key, message.object as unknown as T | undefined, revision);
    return { changes: change === undefined ? [] : [change], commands: [] };
  }

  private apply(type: string, key: string, object: T | undefined, revision: number): Change<T> | undefined {
    if (type === "DELETED" || object === undefined || !this.matches(object)) return this.store.remove(key, revision);
    return this.store.put(key, object, revision);
  }

  /** Raises `complete`, but not beyond an event whose object is still being fetched. */
  private advance(revision: number): void {
    let bound = revision;
    for (const { since } of this.fetching.values()) bound = Math.min(bound, since - 1);
    this.complete = Math.max(this.complete, bound);
  }

  private leaveStream(reason: LeaveReason): InformerOutput<T> {
    this.lastLeave = reason;
    this.fetching.clear();
    return { changes: [], commands: [this.toWatch(0)] };
  }

  private toWatch(delayMs: number): InformerCommand {
    this.mode = "watch";
    this.session += 1;
    this.seenRevision = 0;
    this.seenCount = 0;
    return { type: "watch", session: this.session, delayMs, from: this.complete };
  }

  private toListing(delayMs: number): InformerOutput<T> {
    const commands: InformerCommand[] = this.mode === "watch" ? [{ type: "closeWatch" }] : [];
    this.mode = "listing";
    this.session += 1;
    this.fetching.clear();
    this.backlog = [];
    commands.push({ type: "list", session: this.session, delayMs });
    return { changes: [], commands };
  }

  private nextDelay(): number {
    return backoffDelay(RETRY_BACKOFF, this.failures++);
  }
}

function pauseTicksOf(message: StreamMessage): number {
  return message.kind === "bookmark" ? (message.pauseMs ?? 0) / TICK_MS : 0;
}

function concat<T>(outputs: readonly InformerOutput<T>[]): InformerOutput<T> {
  return { changes: outputs.flatMap(({ changes }) => changes), commands: outputs.flatMap(({ commands }) => commands) };
}
