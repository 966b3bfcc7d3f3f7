import { EVENTS, RESOURCEQUOTAS, type Resource } from "@trireme/api";
import type { ObjectStore } from "./object-store.ts";
import type { WriteContext } from "./write-context.ts";

/**
 * Serializes creates in each namespace that has a ResourceQuota. They all update the same quota, so concurrent creates
 * would conflict and exhaust their retries. Does not serialize across servers. A create leaves the queue while it
 * waits for a webhook.
 */
export class QuotaQueue {
  private readonly objects: ObjectStore;
  /** The last queued create per namespace. Bounded by the in-flight request limit. */
  private readonly last = new Map<string, Promise<void>>();

  constructor(objects: ObjectStore) {
    this.objects = objects;
  }

  async run<T>({ at: { resource, namespace }, calls }: WriteContext, create: () => Promise<T>): Promise<T> {
    // Quotas do not count Events, as in Kubernetes.
    if (namespace === undefined || resource === EVENTS || !this.hasQuota(namespace)) return create();
    let release = await this.acquire(namespace);
    calls.withoutSlot = async (responses) => {
      release();
      await responses;
      release = await this.acquire(namespace);
    };
    try {
      return await create();
    } finally {
      calls.withoutSlot = undefined;
      release();
    }
  }

  /** Waits for the earlier creates of a namespace. Returns the function that releases the slot. */
  private async acquire(namespace: string): Promise<() => void> {
    const previous = this.last.get(namespace);
    const { promise, resolve } = Promise.withResolvers<void>();
    this.last.set(namespace, promise);
    await previous;
    return () => {
      if (this.last.get(namespace) === promise) this.last.delete(namespace);
      resolve();
    };
  }

  private hasQuota(namespace: string): boolean {
    for (const _ of this.objects.cachedIn(RESOURCEQUOTAS as Resource, namespace)) return true;
    return false;
  }
}
