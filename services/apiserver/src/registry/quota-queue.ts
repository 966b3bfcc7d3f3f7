import { EVENTS, RESOURCEQUOTAS, type Resource } from "@trireme/api";
import type { Location, ObjectStore } from "./object-store.ts";

/**
 * Serializes creates in each namespace that has a ResourceQuota. They all update the same quota, so concurrent creates
 * would conflict and exhaust their retries. Does not serialize across servers.
 */
export class QuotaQueue {
  private readonly objects: ObjectStore;
  /** The last queued create per namespace. Bounded by the in-flight request limit. */
  private readonly last = new Map<string, Promise<unknown>>();

  constructor(objects: ObjectStore) {
    this.objects = objects;
  }

  async run<T>({ resource, namespace }: Location, create: () => Promise<T>): Promise<T> {
    // Quotas do not count Events, as in Kubernetes.
    if (namespace === undefined || resource === EVENTS || !this.hasQuota(namespace)) return create();
    const previous = this.last.get(namespace);
    const result = (async () => {
      await previous?.catch(() => {});
      return create();
    })();
    this.last.set(namespace, result);
    try {
      return await result;
    } finally {
      if (this.last.get(namespace) === result) this.last.delete(namespace);
    }
  }

  private hasQuota(namespace: string): boolean {
    for (const _ of this.objects.cachedIn(RESOURCEQUOTAS as Resource, namespace)) return true;
    return false;
  }
}
