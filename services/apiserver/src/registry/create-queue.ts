import { EVENTS, NAMESPACES, NODES, RESOURCEQUOTAS, type Resource } from "@trireme/api";
import { projectOfNamespace } from "@trireme/contracts";
import type { Location, ObjectStore } from "./object-store.ts";
import type { WriteContext } from "./write-context.ts";

/**
 * Serializes the creates that compete for one key: those in a project with a ResourceQuota, and those of Nodes, which
 * all pick the first free pod CIDR. Otherwise n concurrent creates would need n²/2 transactions. Does not serialize
 * across servers. A create leaves the queue while it waits for a webhook.
 */
export class CreateQueue {
  private readonly objects: ObjectStore;
  /** The last queued create of each queue. Bounded by the in-flight request limit. */
  private readonly last = new Map<string, Promise<void>>();

  constructor(objects: ObjectStore) {
    this.objects = objects;
  }

  async run<T>({ at, calls }: WriteContext, create: () => Promise<T>): Promise<T> {
    const queue = this.queueOf(at);
    if (queue === undefined) return create();
    let release = await this.acquire(queue);
    calls.withoutSlot = async (responses) => {
      release();
      await responses;
      release = await this.acquire(queue);
    };
    try {
      return await create();
    } finally {
      calls.withoutSlot = undefined;
      release();
    }
  }

  /** Waits for the earlier creates of a queue. Returns the function that releases the slot. */
  private async acquire(queue: string): Promise<() => void> {
    const previous = this.last.get(queue);
    const { promise, resolve } = Promise.withResolvers<void>();
    this.last.set(queue, promise);
    await previous;
    return () => {
      if (this.last.get(queue) === promise) this.last.delete(queue);
      resolve();
    };
  }

  private queueOf({ resource, namespace }: Location): string | undefined {
    if (resource === NODES) return "nodes";
    // Quotas do not count Events, as in Kubernetes.
    if (namespace === undefined || resource === EVENTS) return undefined;
    const cached = this.objects.cached({ resource: NAMESPACES as Resource, namespace: undefined, name: namespace });
    const project = projectOfNamespace(namespace, cached?.object);
    for (const _ of this.objects.cachedIn(RESOURCEQUOTAS as Resource, project)) return `quota/${project}`;
    return undefined;
  }
}
