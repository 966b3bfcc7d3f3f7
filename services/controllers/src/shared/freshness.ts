import type { KubeObject, Resource } from "@trireme/api";
import type { CachedResource, Informer } from "@trireme/controller";
import type { ControllerContext } from "./context.ts";

/** How long a destructive action waits for the caches. This bounds the age of the state that it is based on. */
export const MAX_CACHE_LAG_MS = 2000;

/**
 * Prevents destructive actions that are based on a stale cache. A precondition protects only the object that is
 * written, but the reason for a deletion is usually another object: an owner, a node or a sibling.
 *
 * A reconciliation first runs on the caches as they are, and skips its destructive actions. If there are any, the
 * caches catch up with the API and it runs again. Other reconciliations need no additional request.
 */
export class Freshness {
  private readonly catchUp: ControllerContext["catchUp"];
  /** The keys that are being reconciled for the second time. */
  private readonly fresh = new Set<string>();
  /** The caches that must catch up before the next reconciliation of a key. */
  private readonly required = new Map<string, readonly CachedResource[]>();
  /** The keys that must not be reconciled at all until their caches have caught up. */
  private readonly blocked = new Set<string>();

  constructor({ catchUp }: Pick<ControllerContext, "catchUp">) {
    this.catchUp = catchUp;
  }

  /** Runs a reconciliation, at most twice. Throws Timeout if the caches do not catch up. */
  async run<T>(key: string, reconcile: () => Promise<T>): Promise<T> {
    if (!this.required.has(key)) {
      const outcome = await reconcile();
      if (!this.required.has(key)) return outcome;
    }
    await this.catchUp(this.required.get(key)!).catch((thrown: unknown) => {
      // The next attempt starts over, so that a cache that cannot be listed holds up only the destructive actions.
      if (!this.blocked.has(key)) this.required.delete(key);
      throw thrown;
    });
    this.required.delete(key);
    this.blocked.delete(key);
    this.fresh.add(key);
    return reconcile().finally(() => this.fresh.delete(key));
  }

  /** Whether a destructive action that was derived from `sources` may be executed. If not, the caller must skip it. */
  allows(key: string, sources: readonly CachedResource[]): boolean {
    if (!this.fresh.has(key) && !this.blocked.has(key)) this.required.set(key, sources);
    return this.fresh.has(key);
  }

  /** Makes the next reconciliation wait for the caches, for example after a write with an unknown outcome. */
  require(key: string, sources: readonly CachedResource[]): void {
    this.required.set(key, sources);
    this.blocked.add(key);
  }

  /** Whether the running reconciliation will be repeated at once. */
  willRepeat(key: string): boolean {
    return this.required.has(key) && !this.fresh.has(key);
  }
}

/** Returns the part of a cache that holds one object. */
export function cacheOf<T extends KubeObject>(
  resource: Resource<T>,
  informer: Informer<T>,
  { metadata }: T,
): CachedResource {
  return { resource, informer, namespace: metadata.namespace, name: metadata.name };
}
