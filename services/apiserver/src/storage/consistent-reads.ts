import { TriremeError, errorFrom } from "@trireme/base";
import type { StoreClient } from "@trireme/store-client";
import type { WatchCache } from "./watch-cache.ts";

/** How long a read waits for the cache to catch up before it reads from the store. */
const CACHE_WAIT_MS = 1500;

/** How long a request waits for the cache to reach the requested resourceVersion, as in Kubernetes. */
const FUTURE_REVISION_WAIT_MS = 3000;

/**
 * Linearizable reads from the cache. Concurrent reads share one ReadIndex request; a read that arrives after the
 * request was sent waits for the next one.
 */
export class ConsistentReads {
  private readonly store: StoreClient;
  private readonly cache: WatchCache;
  private next: Promise<number> | undefined;
  private running: Promise<unknown> = Promise.resolve();

  constructor(store: StoreClient, cache: WatchCache) {
    this.store = store;
    this.cache = cache;
  }

  /** Returns a revision that includes every write acknowledged before the call. */
  revision(): Promise<number> {
    // Invariant: `next` has not sent its request yet, so its result will be recent enough for this caller.
    this.next ??= this.running.then(() => {
      this.next = undefined;
      const sent = this.store.readRevision();
      this.running = sent.catch((thrown: unknown) => errorFrom(thrown));
      return sent;
    });
    return this.next;
  }

  /** Resolves to true once the cache is up to date, or to false if it lags and the store must be read. */
  async fresh(): Promise<boolean> {
    // Do not wait for the initial sync; reading from the store is faster.
    if (!this.cache.synced) return false;
    return this.cache.waitFor(await this.revision(), CACHE_WAIT_MS);
  }

  /** Waits until the cache has reached a revision. Throws Timeout. */
  async notOlderThan(revision: number): Promise<void> {
    if (await this.cache.waitFor(revision, FUTURE_REVISION_WAIT_MS)) return;
    throw new TriremeError("Timeout", `Too large resource version: ${revision}, current: ${this.cache.revision}`, {
      details: {
        retryAfterSeconds: 1,
        causes: [{ reason: "ResourceVersionTooLarge", message: "Too large resource version" }],
      },
    });
  }
}
