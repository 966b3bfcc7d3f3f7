import { BUILT_IN, type KubeObject, type Resource, apiVersionOf, groupResource } from "@trireme/api";
import { type Clock, within } from "@trireme/base";
import { type ApiClient, type DiscoveredResource, discoverEmptyResources, discoverResources } from "@trireme/client";
import { type Informer, createInformer, listWatchOf } from "@trireme/controller";
import type { Logger } from "@trireme/telemetry";
import { essentialMetadata } from "./transforms.ts";

/** The resource identifiers needed for requests and owner references. */
export type ServedResource = Pick<Resource, "group" | "version" | "resource" | "kind" | "namespaced">;

/** A resource whose objects may be owners or dependents. */
export interface Collected {
  readonly resource: ServedResource;
  readonly informer: Informer<KubeObject>;
}

/** Debounces discovery after a CRD change, so that installing a chart with many CRDs causes few requests. */
const DISCOVER_AFTER_MS = 100;
const RETRY_MS = 1000;

/**
 * Each watch uses its own connection. Beyond this limit, a custom resource is watched only once it has objects or is
 * referenced as an owner. The rest are polled every CHECK_EMPTY_MS.
 */
const MAX_EMPTY_WATCHED = 50;
const CHECK_EMPTY_MS = 30_000;
const CHECKS_AT_ONCE = 4;

/** A resource that cannot be listed must not block garbage collection. */
const SYNC_TIMEOUT_MS = 10_000;

/** Returns all served versions of all custom resources. Each group's preferred version comes first. */
export async function discoverCustomResources(client: Pick<ApiClient, "raw">): Promise<DiscoveredResource[]> {
  return (await discoverResources(client)).filter(({ group }) => !BUILT_IN.groups.has(group));
}

export interface CustomResourcesOptions {
  /** Client with permission to list and watch all resources. */
  readonly client: ApiClient;
  /** Metadata-only informer for CustomResourceDefinitions. */
  readonly definitions: Informer<KubeObject>;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Metadata-only informers for custom resources. They run only while there are listeners. */
export class CustomResources {
  private readonly options: CustomResourcesOptions;
  private readonly byName = new Map<string, Collected>();
  /** Resources without an informer. */
  private readonly unwatched = new Map<string, DiscoveredResource>();
  private cancelCheck: (() => void) | undefined;
  /** Keyed by apiVersion and kind. Entries outlive their version and their CRD, as owner references do. */
  private readonly byKind = new Map<string, DiscoveredResource>();
  /** The names of deleted CRDs. A resource that is merely not served may still have objects. */
  private readonly deleted = new Set<string>();
  /** Maps each `onAdded` of {@link follow} to its `onDiscovered`. */
  private readonly listeners = new Map<(added: Collected) => void, (() => void) | undefined>();
  private unsubscribe: () => void = () => {};
  private cancel: (() => void) | undefined;
  private discovered: Promise<void> = Promise.resolve();

  constructor(options: CustomResourcesOptions) {
    this.options = options;
  }

  get collected(): Iterable<Collected> {
    return this.byName.values();
  }

  find(name: string): Collected | undefined {
    return this.byName.get(name);
  }

  /** Returns a resource whose NotFound proves that an object does not exist, or undefined. */
  resourceForKind(apiVersion: string, kind: string): DiscoveredResource | undefined {
    const resource = this.byKind.get(`${apiVersion}/${kind}`);
    const isKnown = [this.byName, this.unwatched, this.deleted].some(
      (all) => resource && all.has(groupResource(resource)),
    );
    return isKnown ? resource : undefined;
  }

  /** Resolves once the objects of all watched resources are cached. */
  async synced(): Promise<void> {
    await this.discovered;
    await this.untilSynced([...this.byName.values()]);
  }

  private async untilSynced(watched: readonly Collected[]): Promise<void> {
    const missing = watched.filter(({ informer }) => !informer.hasSynced);
    if (missing.length === 0) return;
    await within(this.options.clock, SYNC_TIMEOUT_MS, Promise.all(missing.map(({ informer }) => informer.synced)));
  }

  /** Starts watching a resource if necessary, and waits for its informer to sync. */
  async watch(name: string): Promise<void> {
    const resource = this.unwatched.get(name);
    if (resource !== undefined) this.add(name, resource);
    const watched = this.byName.get(name);
    if (watched !== undefined) await this.untilSynced([watched]);
  }

  /**
   * Calls `onAdded` for each watched custom resource. For a new resource, the call precedes the initial list. Calls
   * `onDiscovered` whenever resources may have come or gone. Returns an unsubscribe function.
   */
  follow(onAdded: (added: Collected) => void, onDiscovered?: () => void): () => void {
    const isFirst = this.listeners.size === 0;
    this.listeners.set(onAdded, onDiscovered);
    if (isFirst) this.start();
    else for (const known of this.byName.values()) onAdded(known);
    return () => {
      this.listeners.delete(onAdded);
      if (this.listeners.size === 0) this.stop();
    };
  }

  private start(): void {
    this.discovered = this.discover();
    this.unsubscribe = this.options.definitions.onChange(({ type, object: { metadata } }) => {
      if (type === "deleted") this.deleted.add(metadata.name);
      else this.deleted.delete(metadata.name);
      this.schedule(DISCOVER_AFTER_MS);
    });
    this.scheduleCheck();
  }

  private scheduleCheck(): void {
    this.cancelCheck = this.options.clock.after(CHECK_EMPTY_MS, () => {
      this.checkUnwatched()
        .catch((thrown: unknown) => this.options.log.warn("failed to list custom resources", { err: thrown }))
        .finally(() => this.listeners.size > 0 && this.scheduleCheck());
    });
  }

  /** Starts watching resources that now have objects. */
  private async checkUnwatched(): Promise<void> {
    if (this.unwatched.size === 0) return;
    const empty = await discoverEmptyResources(this.options.client);
    const client = this.options.client.metadataOnly();
    const queue = [...this.unwatched].filter(([name]) => !empty.has(name));
    const work = async (): Promise<void> => {
      for (let next = queue.pop(); next !== undefined && this.listeners.size > 0; next = queue.pop()) {
        const [name, resource] = next;
        const { items } = await client.resource<KubeObject>(resource).list({ limit: 1 });
        if (items.length > 0) await this.watch(name);
      }
    };
    await Promise.all(Array.from({ length: CHECKS_AT_ONCE }, work));
  }

  private stop(): void {
    this.unsubscribe();
    this.cancel?.();
    this.cancel = undefined;
    this.cancelCheck?.();
    this.unwatched.clear();
    for (const { informer } of this.byName.values()) informer.stop();
    this.byName.clear();
  }

  private schedule(delayMs: number): void {
    this.cancel ??= this.options.clock.after(delayMs, () => {
      this.cancel = undefined;
      // One at a time, so that an older response cannot replace a newer one.
      this.discovered = this.discovered.then(() => this.discover());
    });
  }

  private async discover(): Promise<void> {
    try {
      this.update(await discoverCustomResources(this.options.client));
    } catch (thrown) {
      this.options.log.warn("failed to discover custom resources, retrying", { err: thrown });
      if (this.listeners.size > 0) this.schedule(RETRY_MS);
    }
  }

  private update(resources: readonly DiscoveredResource[]): void {
    if (this.listeners.size === 0) return;
    // The discovery of another server may lag behind the definitions.
    const served = resources.filter((one) => !this.deleted.has(groupResource(one)));
    const versions = Map.groupBy(served, groupResource);
    for (const [key, old] of this.byKind) this.byKind.set(key, versions.get(groupResource(old))?.[0] ?? old);
    for (const resource of served) this.byKind.set(`${apiVersionOf(resource)}/${resource.kind}`, resource);
    for (const [name, { informer, resource }] of this.byName) {
      if (versions.get(name)?.some(({ version }) => version === resource.version)) continue;
      informer.stop();
      this.byName.delete(name);
    }
    this.unwatched.clear();
    for (const [name, [preferred]] of versions) {
      if (this.byName.has(name)) continue;
      if (this.byName.size < MAX_EMPTY_WATCHED) this.add(name, preferred!);
      else this.unwatched.set(name, preferred!);
    }
    for (const onDiscovered of this.listeners.values()) onDiscovered?.();
  }

  private add(name: string, resource: DiscoveredResource): void {
    const { client, clock, log } = this.options;
    const listWatch = listWatchOf<KubeObject>(client.metadataOnly(), resource, undefined, essentialMetadata);
    const added = { resource, informer: createInformer<KubeObject>({ name, listWatch, clock, log }) };
    this.unwatched.delete(name);
    this.byName.set(name, added);
    for (const listener of this.listeners.keys()) listener(added);
    added.informer.start();
  }
}
