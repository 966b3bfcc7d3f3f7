import type { KubeObject } from "@trireme/api";
import type { ResourceRef } from "@trireme/client";
import type { Informers } from "../../shared/informers.ts";

interface Entry {
  /** The resource versions that the informer had before the request. */
  readonly versions: string;
  readonly items: readonly KubeObject[];
}

/**
 * The members of a project, for a step that waits for them. A kind is listed once, and again after its informer has
 * changed. So the result is never older than the start of the step, and never older than the informer.
 */
export class MemberCache {
  private readonly caches: Informers;
  private readonly namespace: string;
  private readonly request: (kind: ResourceRef) => Promise<readonly KubeObject[]>;
  private readonly entries = new Map<ResourceRef, Entry>();

  constructor(caches: Informers, namespace: string, request: MemberCache["request"]) {
    this.caches = caches;
    this.namespace = namespace;
    this.request = request;
  }

  /** Must be called at the start of each step. */
  clear(): void {
    this.entries.clear();
  }

  async list(kinds: readonly ResourceRef[]): Promise<KubeObject[]> {
    const entries = await Promise.all(kinds.map((kind) => this.entryOf(kind)));
    // Stored only now, since the other requests of a failed call may end in a later step.
    kinds.forEach((kind, index) => this.entries.set(kind, entries[index]!));
    return entries.flatMap(({ items }) => items);
  }

  private async entryOf(kind: ResourceRef): Promise<Entry> {
    const { informer } = this.caches.collected.find(({ resource }) => resource === kind)!;
    const versions = versionsOf(informer.list(this.namespace));
    const known = this.entries.get(kind);
    // An object that the informer lacks may come and go without changing it.
    const isCached = ({ metadata }: KubeObject): boolean => informer.get(this.namespace, metadata.name) !== undefined;
    if (known?.versions === versions && known.items.every(isCached)) return known;
    return { versions, items: await this.request(kind) };
  }
}

const versionsOf = (objects: readonly KubeObject[]): string =>
  objects.map(({ metadata }) => metadata.resourceVersion).join();
