import { type Backoff, backoffDelay } from "@trireme/base";
import { FairSet } from "@trireme/overload";

/** Starts at 10 ms so that conflicts are retried quickly, and is capped at 30 s. */
export const DEFAULT_BACKOFF: Backoff = { baseMs: 10, maxMs: 30_000 };

/**
 * Shortened backoff for a failed key that is re-added. Nonzero to avoid a hot loop when the failed attempt itself
 * caused the key to be re-added.
 */
const CHANGED_DELAY_MS = 100;

/**
 * Maximum number of queued keys, ten times the object count of a large cluster. The namespace with the most loses the
 * excess until the next resync.
 */
const MAX_KEYS = 200_000;

/** Matches the namespace in a key that ends with `NAMESPACE/NAME`. */
const NAMESPACE = /[\w-]*\//;

interface Delayed {
  readonly at: number;
  readonly order: number;
}

/**
 * Queue of keys with the semantics of client-go's workqueue: a key is queued at most once, never processed
 * concurrently, and requeued if it was added while being processed. Namespaces are served round-robin. Callers pass in
 * the current time.
 */
export class WorkQueue {
  private readonly backoff: Backoff;
  /** Keys to process, with the time at which they were added. */
  private readonly ready = new Map<string, number>();
  private readonly turns = new FairSet<string>({ members: MAX_KEYS });
  private readonly delayed = new Map<string, Delayed>();
  private readonly processing = new Set<string>();
  /** Keys added while they were being processed. */
  private readonly dirty = new Map<string, number>();
  private readonly failures = new Map<string, number>();
  private order = 0;
  /** No delayed key is due before this time. */
  private dueAt = Infinity;

  constructor(backoff: Backoff = DEFAULT_BACKOFF) {
    this.backoff = backoff;
  }

  /** Number of keys ready to be processed. */
  get depth(): number {
    return this.ready.size;
  }

  /** Number of keys being processed. */
  get processingCount(): number {
    return this.processing.size;
  }

  /** Adds a key. Returns false if it is already queued. */
  add(key: string, now: number): boolean {
    if (this.processing.has(key)) {
      if (this.dirty.has(key)) return false;
      this.dirty.set(key, now);
      return true;
    }
    if (this.ready.has(key)) return false;
    if (this.failures.has(key)) {
      this.delay(key, now + CHANGED_DELAY_MS);
      return true;
    }
    this.delayed.delete(key);
    this.enqueue(key, now);
    return true;
  }

  /** Adds a key after a delay. If the key is already delayed, the earlier deadline wins. */
  addAfter(key: string, delayMs: number, now: number): void {
    if (delayMs <= 0) {
      this.add(key, now);
      return;
    }
    if (this.ready.has(key) || this.dirty.has(key)) return;
    this.delay(key, now + delayMs);
  }

  /** Removes and returns the next key and the time it waited. */
  take(now: number): { key: string; waitedMs: number } | undefined {
    this.promote(now);
    const key = this.turns.shift();
    if (key === undefined) return undefined;
    const waitedMs = now - this.ready.get(key)!;
    this.ready.delete(key);
    this.processing.add(key);
    return { key, waitedMs };
  }

  /** Marks a key as processed, and resets its backoff. If `requeueAfterMs` is set, requeues it after that delay. */
  succeeded(key: string, now: number, requeueAfterMs?: number): void {
    this.failures.delete(key);
    this.finish(key, now);
    if (requeueAfterMs !== undefined) this.addAfter(key, requeueAfterMs, now);
  }

  /** Marks a key as failed and requeues it with backoff. Returns the delay. */
  failed(key: string, now: number): number {
    const count = this.failures.get(key) ?? 0;
    this.failures.set(key, count + 1);
    const delay = backoffDelay(this.backoff, count);
    const changed = this.dirty.delete(key);
    this.finish(key, now);
    this.delay(key, now + (changed ? Math.min(delay, CHANGED_DELAY_MS) : delay));
    return delay;
  }

  /** Returns the earliest time at which a delayed key may be due, or undefined if there are no delayed keys. */
  nextDueAt(): number | undefined {
    return this.delayed.size === 0 ? undefined : this.dueAt;
  }

  private enqueue(key: string, addedAt: number): void {
    this.ready.set(key, addedAt);
    const dropped = this.turns.add(key, NAMESPACE.exec(key)?.[0] ?? "");
    if (dropped !== undefined) this.ready.delete(dropped);
  }

  private delay(key: string, at: number): void {
    const known = this.delayed.get(key);
    if (known !== undefined && known.at <= at) return;
    this.delayed.set(key, { at, order: this.order++ });
    this.dueAt = Math.min(this.dueAt, at);
  }

  private finish(key: string, now: number): void {
    this.processing.delete(key);
    const addedAt = this.dirty.get(key);
    if (addedAt === undefined) return;
    this.dirty.delete(key);
    this.delayed.delete(key);
    this.enqueue(key, Math.min(addedAt, now));
  }

  private promote(now: number): void {
    if (now < this.dueAt) return;
    this.dueAt = Infinity;
    const due: [string, Delayed][] = [];
    for (const entry of this.delayed) {
      if (entry[1].at <= now) due.push(entry);
      else this.dueAt = Math.min(this.dueAt, entry[1].at);
    }
    due.sort(([, a], [, b]) => a.at - b.at || a.order - b.order);
    for (const [key, { at }] of due) {
      this.delayed.delete(key);
      if (this.processing.has(key)) this.dirty.set(key, at);
      else this.enqueue(key, at);
    }
  }
}
