import { BoundedMap, type Clock, assert, backoffDelay, collectAfter, errorFrom, sleep, unshared } from "@trireme/base";
import {
  CONFIGMAPS,
  CONTROLLERREVISIONS,
  CUSTOMRESOURCEDEFINITIONS,
  EVENTS,
  JOBS,
  type KubeObject,
  PODS,
  REPLICASETS,
  type Resource,
  SECRETS,
} from "@trireme/api";
import { type KeyValue, type StoreClient, type Watch, type WatchEvent, prefixEnd } from "@trireme/store-client";
import type { Logger } from "@trireme/telemetry";
import { type Author, authorsOf } from "./authors.ts";
import { decodeObject, sizeOf, uncompressedBytes } from "./codec.ts";
import {
  type GroupResource,
  type ParsedKey,
  REGISTRY_PREFIX,
  type RangeKind,
  isCustomId,
  parseKey,
  resourceId,
} from "./keys.ts";
import { ResourceCache } from "./resource-cache.ts";
import { StoreUsage } from "./store-usage.ts";
import { type StoredEvent, StoredObject } from "../request/stored-object.ts";

/** Page size, in keys, for the initial snapshot. About 1 MB of pods, well below the message size limit. */
const SNAPSHOT_PAGE = 500;

/**
 * The cache starts from a snapshot this many revisions in the past and replays them, so that watches can resume after a
 * restart.
 */
const START_BEHIND_REVISIONS = 1000;

/** Maximum revisions that are replayed for a {@link CacheObserver}. They delay the start by about a second. */
const MAX_REPLAYED_REVISIONS = 10_000;

/** Interval at which old events are removed. */
const EXPIRY_MS = 30_000;

/** Number of expiry intervals for which events are kept: four minutes, ample time to resume a watch. */
const EXPIRY_INTERVALS = 8;

const RETRY_BACKOFF = { baseMs: 100, maxMs: 2000 };

/** Delay before a waiter requests a watch progress notification. The awaited event usually arrives first. */
const PROGRESS_DELAY_MS = 20;

/** Limits on the writes that are kept until their watch events arrive. A large one is kept only as one of a few. */
const MAX_EXPECTED = 256;
const FEW_EXPECTED = 8;
const LARGE_BYTES = 64 * 1024;

/** Receives the events of one resource in order. `onReset` reports that events may have been lost. */
export interface CacheListener {
  onEvent(event: StoredEvent): void;
  onReset(): void;
}

/** Receives the events of all resources in order. */
export interface CacheObserver {
  /** Returns the revision after which the observer needs events. The cache replays them if the store has them. */
  position(): number;
  onEvent(resourceId: string, event: StoredEvent, author: Author | undefined): void;
  /** Events continue after `revision`. The store is at `newest`. */
  onReset(revision: number, newest: number): void;
}

interface Snapshot {
  readonly revision: number;
  readonly items: readonly KeyValue[];
}

interface Waiter {
  readonly revision: number;
  readonly resolve: (reached: boolean) => void;
}

export interface WatchCacheOptions {
  readonly store: StoreClient;
  readonly resources: readonly GroupResource[];
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Caches all objects under `/registry/` from a single store watch.
 *
 * Invariant: outside of `apply` the caches match the state at `revision`, and listeners have received all events up to
 * it.
 */
export class WatchCache {
  readonly usage = new StoreUsage();
  private readonly store: StoreClient;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly resources: readonly GroupResource[];
  private caches = new Map<string, ResourceCache>();
  private claimed = new Map<string, Set<string>>();
  private readonly listeners = new Map<string, Set<CacheListener>>();
  private observer: CacheObserver | undefined;
  /** This server's writes whose watch events have not arrived, by key. */
  private readonly expected = new BoundedMap<string, StoredObject>(MAX_EXPECTED);
  private waiters: Waiter[] = [];
  /** The history floor that newly created custom resource caches start with. */
  private customFloor = 0;
  private applied = 0;
  private isSynced = false;
  private watch: Watch | undefined;
  private readonly stopped = new AbortController();
  private cancelProgress: (() => void) | undefined;
  private cancelExpiry: (() => void) | undefined;
  /** The cache revision at each of the last {@link EXPIRY_INTERVALS} expiry runs, newest first. */
  private pastRevisions: number[] = [];

  constructor(options: WatchCacheOptions) {
    this.store = options.store;
    this.clock = options.clock;
    this.log = options.log;
    this.resources = options.resources;
    this.reset(0);
  }

  get revision(): number {
    return this.applied;
  }

  /** Whether the cache has caught up with the store since its last reset. */
  get synced(): boolean {
    return this.isSynced;
  }

  of(resource: Pick<Resource, "group" | "resource">): ResourceCache {
    const cache = this.cacheOf(resourceId(resource));
    assert(cache !== undefined, "every built-in resource must have a cache");
    return cache;
  }

  /** Releases the history of a custom resource that no longer exists. */
  forget(resource: Pick<Resource, "group" | "resource">): void {
    this.caches.delete(resourceId(resource));
    this.customFloor = this.applied;
  }

  /** Returns a resource's cache. Caches for custom resources are created on first use. */
  private cacheOf(id: string): ResourceCache | undefined {
    const known = this.caches.get(id);
    if (known !== undefined || !isCustomId(id)) return known;
    const cache = new ResourceCache(this.customFloor);
    this.caches.set(id, cache);
    return cache;
  }

  /** Returns the allocated values of one kind, each as the last segment of its store key. */
  claims(kind: RangeKind): ReadonlySet<string> {
    return this.claimed.get(kind) ?? new Set();
  }

  /** Fills the cache and follows the store until `stop`. Resolves when the cache has caught up. */
  async start(): Promise<void> {
    this.cancelExpiry ??= this.clock.after(EXPIRY_MS, () => this.expire());
    let retries = 0;
    while (!this.stopped.signal.aborted) {
      try {
        await this.fill();
        return;
      } catch (thrown) {
        if (this.stopped.signal.aborted) return;
        const delay = backoffDelay(RETRY_BACKOFF, retries++);
        this.log.warn("failed to fill watch cache, retrying", { err: thrown, delayMs: delay });
        await sleep(delay, this.stopped.signal).catch((reason: unknown) => errorFrom(reason));
      }
    }
  }

  stop(): void {
    this.stopped.abort(new Error("the watch cache was stopped"));
    this.watch?.close();
    this.cancelProgress?.();
    this.cancelExpiry?.();
    for (const waiter of this.waiters.splice(0)) waiter.resolve(false);
  }

  /** Resolves to whether the cache reached `revision` within `timeoutMs`. */
  waitFor(revision: number, timeoutMs: number): Promise<boolean> {
    if (this.applied >= revision && this.isSynced) return Promise.resolve(true);
    return new Promise((resolve) => {
      const cancel = this.clock.after(timeoutMs, () => {
        this.waiters = this.waiters.filter((one) => one !== waiter);
        resolve(false);
      });
      const waiter: Waiter = {
        revision,
        resolve: (reached) => {
          cancel();
          resolve(reached);
        },
      };
      this.waiters.push(waiter);
      this.cancelProgress ??= this.clock.after(PROGRESS_DELAY_MS, () => {
        this.cancelProgress = undefined;
        if (this.waiters.length > 0) this.watch?.requestProgress();
      });
    });
  }

  /** Subscribes to events after the current revision. Returns a function that unsubscribes. */
  subscribe(resource: Pick<Resource, "group" | "resource">, listener: CacheListener): () => void {
    const set = this.listeners.get(resourceId(resource)) ?? new Set();
    this.listeners.set(resourceId(resource), set);
    set.add(listener);
    return () => set.delete(listener);
  }

  /**
   * Returns the state of an object that this server has written as `value`. The cache shares it, so that the object is
   * not decoded, and the response, lists and watches use the same JSON.
   */
  written(key: string, value: Uint8Array, revision: number, object: KubeObject): StoredObject {
    const parsed = parseKey(key)!;
    const cached = this.caches.get(parsed.resourceId)?.get(parsed.path);
    if (cached?.revision === revision) return cached;
    const state = stored(parsed, value, revision, object);
    const hasRoom = value.length <= LARGE_BYTES || this.expected.size < FEW_EXPECTED;
    if (revision > this.applied && hasRoom) this.expected.set(key, state);
    return state;
  }

  /** Sets the only observer. Must be called before `start`. */
  observe(observer: CacheObserver): void {
    this.observer = observer;
  }

  private expire(): void {
    const [sent = 0] = this.pastRevisions;
    const expired = this.pastRevisions[EXPIRY_INTERVALS - 1] ?? 0;
    for (const cache of this.caches.values()) cache.expire(expired, sent);
    this.pastRevisions = [this.applied, ...this.pastRevisions.slice(0, EXPIRY_INTERVALS - 1)];
    this.cancelExpiry = this.clock.after(EXPIRY_MS, () => this.expire());
  }

  private reset(floor: number): void {
    this.caches = new Map(this.resources.map((resource) => [resourceId(resource), new ResourceCache(floor)]));
    this.claimed = new Map();
    this.usage.clear();
    this.expected.clear();
    this.customFloor = floor;
    this.applied = floor;
    this.isSynced = false;
  }

  private async fill(): Promise<void> {
    const newest = await this.store.readRevision();
    const kvs = await this.oldestSnapshot(newest);
    this.reset(kvs.revision);
    for (const { key, value, modRevision } of kvs.items) this.addSnapshot(key, value, modRevision);
    for (const set of this.listeners.values()) for (const listener of [...set]) listener.onReset();
    this.observer?.onReset(kvs.revision, newest);
    this.log.info("watch cache filled", { revision: kvs.revision, newest, keys: kvs.items.length });
    this.follow();
    if (this.applied >= newest) this.markSynced();
    else await this.catchUp(newest);
  }

  /** Returns the snapshot at the oldest useful revision that is not compacted. */
  private async oldestSnapshot(newest: number): Promise<Snapshot> {
    const wanted = [Math.max(1, newest - START_BEHIND_REVISIONS), this.observer?.position() ?? 0];
    const usable = wanted.filter((one) => one > 0 && one < newest && one >= newest - MAX_REPLAYED_REVISIONS);
    for (const revision of usable.toSorted((a, b) => a - b)) {
      try {
        return await this.snapshot(revision);
      } catch (thrown) {
        if (errorFrom(thrown).code !== "Expired") throw thrown;
      }
    }
    return this.snapshot(newest);
  }

  private async snapshot(revision: number): Promise<Snapshot> {
    const items: KeyValue[] = [];
    const rangeEnd = prefixEnd(REGISTRY_PREFIX);
    for (let key = REGISTRY_PREFIX; ;) {
      const page = await this.store.range({ key, rangeEnd, limit: SNAPSHOT_PAGE, revision });
      items.push(...page.kvs);
      const last = page.kvs.at(-1);
      if (!page.more || last === undefined) return { revision, items };
      key = `${last.key}\0`;
    }
  }

  private addSnapshot(key: string, value: Uint8Array, modRevision: number): void {
    const parsed = parseKey(key);
    if (parsed === undefined) return;
    const cache = this.cacheOf(parsed.resourceId);
    if (cache === undefined) return this.claim(parsed.resourceId, parsed.path, true);
    cache.addSnapshot(stored(parsed, value, modRevision));
    this.usage.add(parsed, sizeOf(value));
  }

  private claim(id: string, path: string, taken: boolean): void {
    if (!id.startsWith("ranges/")) return;
    const kind = id.slice("ranges/".length);
    const set = this.claimed.get(kind) ?? new Set<string>();
    this.claimed.set(kind, set);
    if (taken) set.add(path);
    else set.delete(path);
  }

  private follow(): void {
    this.watch?.close();
    this.watch = this.store.watch(
      {
        key: REGISTRY_PREFIX,
        rangeEnd: prefixEnd(REGISTRY_PREFIX),
        startRevision: this.applied + 1,
        progressNotify: true,
      },
      {
        onEvents: (events, revision) => this.apply(events, revision),
        onProgress: (revision) => this.advance(revision),
        onEnd: (end) => {
          this.log.warn("watch closed, refilling watch cache", { reason: end.message });
          this.isSynced = false;
          void this.start().catch((thrown: unknown) => this.log.error("watch cache failed", { err: thrown }));
        },
      },
    );
  }

  private apply(events: readonly WatchEvent[], revision: number): void {
    const authors = authorsOf(events);
    for (const { type, kv } of events) {
      collectAfter(kv.value.length);
      const parsed = parseKey(kv.key);
      if (parsed === undefined) continue;
      const cache = this.cacheOf(parsed.resourceId);
      if (cache === undefined) {
        this.claim(parsed.resourceId, parsed.path, type === "put");
        continue;
      }
      const own = this.expected.get(kv.key);
      const isOwn = own?.revision === kv.modRevision && this.expected.delete(kv.key);
      const next = type !== "put" ? undefined : isOwn ? own : stored(parsed, kv.value, kv.modRevision);
      const event = cache.apply(parsed.path, kv.modRevision, next, uncompressedBytes(kv.value));
      if (event === undefined) continue;
      this.usage.add(parsed, (next?.size ?? 0) - (event.previous?.size ?? 0));
      StoredObject.withoutRetaining(() => {
        for (const listener of this.listeners.get(parsed.resourceId) ?? []) listener.onEvent(event);
        this.observer?.onEvent(parsed.resourceId, event, authors.get(kv.modRevision));
      });
    }
    this.advance(revision);
  }

  private advance(revision: number): void {
    if (revision > this.applied) this.applied = revision;
    if (this.waiters.length === 0) return;
    const reached = this.waiters.filter((waiter) => waiter.revision <= this.applied && this.isSynced);
    if (reached.length === 0) return;
    this.waiters = this.waiters.filter((waiter) => !reached.includes(waiter));
    for (const waiter of reached) waiter.resolve(true);
  }

  /** Requests watch progress notifications until all revisions up to `newest` are applied. */
  private async catchUp(newest: number): Promise<void> {
    while (this.applied < newest) {
      this.watch?.requestProgress();
      await sleep(PROGRESS_DELAY_MS, this.stopped.signal);
    }
    this.markSynced();
  }

  private markSynced(): void {
    this.isSynced = true;
    this.advance(this.applied);
  }
}

const DEFINITIONS = resourceId(CUSTOMRESOURCEDEFINITIONS);

/**
 * Resources that are cached in encoded form, which takes a fraction of the memory: those with many objects, and CRDs,
 * which are large. Custom resources are not, since their conversions are cached by the identity of the decoded object.
 */
const ENCODED: ReadonlySet<string> = new Set([
  DEFINITIONS,
  ...[PODS, EVENTS, CONFIGMAPS, SECRETS, REPLICASETS, CONTROLLERREVISIONS, JOBS].map(resourceId),
]);

/** `written` is the object that `value` encodes, if this server has it. */
function stored(
  { resourceId: id, path }: ParsedKey,
  value: Uint8Array,
  revision: number,
  written?: KubeObject,
): StoredObject {
  const object = written && { ...written, metadata: { ...written.metadata, resourceVersion: String(revision) } };
  // The server reads its settings in kube-system for most requests, and caches their parsed form by identity.
  const isDecoded = !ENCODED.has(id) || path.startsWith("kube-system/");
  if (isDecoded)
    return new StoredObject(path, object ?? decodeObject(value, revision), revision, undefined, sizeOf(value));
  const own = unshared(value);
  const encoded = { decode: () => decodeObject(own, revision), yieldsToJson: id !== DEFINITIONS };
  return new StoredObject(path, object, revision, encoded, sizeOf(value));
}
