import { BTree, BoundedMap } from "@trireme/base";
import { StoredEvent, type StoredObject } from "../request/stored-object.ts";
import { LabelIndex, type LabelOf } from "./label-index.ts";

/**
 * Events kept per resource for resuming watches: 8 s of history at 500 changes per second, minutes at usual rates.
 * Clients that missed more must list again.
 */
const HISTORY_EVENTS = 4096;

/**
 * Size limit on each resource's event history, since objects can exceed 1 MB. Fits {@link HISTORY_EVENTS} pod events.
 */
const HISTORY_BYTES = 16 * 1024 * 1024;

/** Objects that a range reads ahead. Its caller may stop after the first. */
const RANGE_CHUNK = 128;

/** Indexes of each resource. A list that finds none reads all objects of its namespace to build one. */
const MAX_INDEXES = 32;

/** Label values in all indexes of a resource, per object. They take about the 1 KiB that the store budget adds. */
const MAX_VALUES_PER_OBJECT = 5;

/** The objects of one resource in key order, and their recent events. */
export class ResourceCache {
  private readonly byPath = new BTree<StoredObject>();
  /** By prefix and label. Lists update them from the history, so that writes pay nothing. */
  private readonly indexes = new BoundedMap<string, LabelIndex>(MAX_INDEXES);
  private history: StoredEvent[] = [];
  private historyBytes = 0;
  private historyFloor: number;

  constructor(floor: number) {
    this.historyFloor = floor;
  }

  get size(): number {
    return this.byPath.size;
  }

  /** The history is complete for revisions after this one. */
  get floor(): number {
    return this.historyFloor;
  }

  /** Revision of the newest event, or of the snapshot if there is none. The resource has not changed since. */
  get lastChange(): number {
    return this.history.at(-1)?.revision ?? this.historyFloor;
  }

  get(path: string): StoredObject | undefined {
    return this.byPath.get(path);
  }

  /** Iterates over objects in path order, starting after the path `after`. */
  *range(prefix: string, after?: string): Generator<StoredObject> {
    for (let from = after === undefined ? prefix : `${after}\0`; ;) {
      const chunk: StoredObject[] = [];
      this.byPath.scan(from, undefined, (path, state) => path.startsWith(prefix) && chunk.push(state) < RANGE_CHUNK);
      yield* chunk;
      if (chunk.length < RANGE_CHUNK) return;
      from = `${chunk.at(-1)!.path}\0`;
    }
  }

  /**
   * Returns the objects with a path in `[from, to)` in order, as they were at `revision`. Requires
   * `revision >= floor`.
   */
  snapshot(from: string, to: string | undefined, revision: number): StoredObject[] {
    const earlier = new Map<string, StoredObject | undefined>();
    for (const { path, previous } of this.eventsAfter(revision, Infinity)) {
      if (path >= from && (to === undefined || path < to) && !earlier.has(path)) earlier.set(path, previous);
    }
    const states: StoredObject[] = [];
    this.byPath.scan(from, to, (_, state) => states.push(state) > 0);
    if (earlier.size === 0) return states;
    const replaced = [...earlier.values()].filter((state) => state !== undefined);
    const all = states.filter((state) => state.revision <= revision).concat(replaced);
    return all.sort((a, b) => (a.path < b.path ? -1 : 1));
  }

  /** Returns the objects below `prefix` whose label `key` has one of the values, in path order. */
  withLabel(prefix: string, key: string, values: readonly string[], labelOf: LabelOf): StoredObject[] {
    const id = `${key} ${prefix}`;
    let index = this.indexes.get(id);
    if (index === undefined || index.revision < this.floor) {
      const states = [...this.range(prefix)];
      // The client chooses the prefix, also one that no namespace has.
      if (states.length === 0) return [];
      index = new LabelIndex(prefix, labelOf, states, this.lastChange);
    }
    for (const event of this.eventsAfter(index.revision, Infinity)) index.apply(event, labelOf);
    this.indexes.set(id, index);
    let excess = [...this.indexes.values()].reduce((sum, { size }) => sum + size, -MAX_VALUES_PER_OBJECT * this.size);
    for (const [oldest, { size }] of this.indexes) {
      if (excess <= 0) break;
      this.indexes.delete(oldest);
      excess -= size;
    }
    return index.find(values).map((path) => this.byPath.get(path)!);
  }

  /** Adds an object from the initial snapshot without recording an event. */
  addSnapshot(state: StoredObject): void {
    this.byPath.set(state.path, state);
  }

  /**
   * Applies a change and returns its event. Returns undefined for the deletion of a missing object. `bytes` is the
   * uncompressed size of the stored value.
   */
  apply(path: string, revision: number, next: StoredObject | undefined, bytes: number): StoredEvent | undefined {
    const previous = this.byPath.get(path);
    if (next !== undefined) this.byPath.set(path, next);
    else if (!this.byPath.delete(path)) return undefined;
    const event = new StoredEvent(revision, path, next, previous, bytes);
    this.history.push(event);
    this.historyBytes += bytes;
    // Trimming a quarter at a time costs amortized O(1).
    if (this.history.length > HISTORY_EVENTS * 1.25 || this.historyBytes > HISTORY_BYTES * 1.25) this.trim();
    return event;
  }

  /**
   * Returns the events after `revision` in order, up to about `maxBytes`. Never splits a revision, and returns at least
   * one revision if there is any. Requires `revision >= floor`.
   */
  eventsAfter(revision: number, maxBytes: number): readonly StoredEvent[] {
    let low = 0;
    let high = this.history.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.history[middle]!.revision > revision) high = middle;
      else low = middle + 1;
    }
    let end = low;
    for (let bytes = 0; end < this.history.length; end++) {
      const event = this.history[end]!;
      if (bytes > maxBytes && event.revision !== this.history[end - 1]!.revision) break;
      // Add 1 so that deletions, which have no value, still count toward the limit.
      bytes += event.bytes + 1;
    }
    return this.history.slice(low, end);
  }

  /**
   * Removes events up to revision `expired`, and frees the JSON of objects replaced up to revision `sent`. Keeps the
   * newest event, since open watches may not have consumed it yet. Also drops the indexes.
   */
  expire(expired: number, sent: number): void {
    this.indexes.clear();
    if (this.history.length > 1 && this.history[0]!.revision <= expired) this.trim(expired);
    for (const event of this.history) {
      if (event.revision > sent) break;
      event.releaseJson();
    }
  }

  /** Drops the oldest events that exceed the limits or are at or before `expired`. Never splits a revision. */
  private trim(expired = 0): void {
    const { history } = this;
    let cut = 0;
    for (; cut < history.length - 1; cut++) {
      const { revision } = history[cut]!;
      const isWithin = history.length - cut <= HISTORY_EVENTS && this.historyBytes <= HISTORY_BYTES;
      if (isWithin && revision > expired && revision !== this.historyFloor) break;
      this.historyBytes -= history[cut]!.bytes;
      this.historyFloor = revision;
    }
    this.history = history.slice(cut);
  }
}
