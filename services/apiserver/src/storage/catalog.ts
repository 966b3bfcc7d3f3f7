import {
  CUSTOMRESOURCEDEFINITIONS,
  type CustomResourceDefinition,
  type KubeObject,
  type Resource,
  ResourceCatalog,
} from "@trireme/api";
import { customResourcesOf } from "@trireme/api-machinery";
import { type Clock, within } from "@trireme/base";
import type { StoredObject } from "../request/stored-object.ts";
import type { ConsistentReads } from "./consistent-reads.ts";
import type { Conversions } from "./conversions.ts";
import type { WatchCache } from "./watch-cache.ts";

/** A CRD stripped of its schemas, and the resources that it defines. */
interface Entry {
  readonly revision: number;
  readonly definition: CustomResourceDefinition;
  readonly resources: readonly Resource[];
}

/** How long to keep a deleted CRD's event history, so that open watches can send their final events. */
const FORGET_AFTER_MS = 60_000;

/** How long discovery waits for the store. */
const NEWEST_WAIT_MS = 500;

/** Called when a CRD's schema changes or the CRD is deleted. */
export type OnChange = (definition: string) => void;

/** The built-in resources, and those of a set of CustomResourceDefinitions. */
export class Catalog {
  /** Cache of conversion webhook results. */
  readonly conversions: Conversions;
  protected readonly entries: Map<string, Entry>;
  private built: ResourceCatalog | undefined;

  constructor(conversions: Conversions, entries = new Map<string, Entry>()) {
    this.conversions = conversions;
    this.entries = entries;
  }

  /** The catalog, including the resources of all established CRDs. */
  get current(): ResourceCatalog {
    this.built ??= new ResourceCatalog([...this.entries.values()].flatMap(({ resources }) => resources));
    return this.built;
  }

  /** Yields all CRDs, without their schemas. */
  *definitions(): Generator<CustomResourceDefinition> {
    for (const { definition } of this.entries.values()) yield definition;
  }

  /** Adds, replaces or removes a CRD. */
  set(name: string, state: StoredObject | undefined): void {
    this.built = undefined;
    if (state === undefined) this.entries.delete(name);
    else this.entries.set(name, entryOf(state, this.conversions));
  }

  copy(): Catalog {
    return new Catalog(this.conversions, new Map(this.entries));
  }
}

/** The resources that this server serves. Follows the CustomResourceDefinitions in the watch cache. */
export class LiveCatalog extends Catalog {
  private readonly cache: WatchCache;
  private readonly reads: ConsistentReads;
  private readonly clock: Clock;
  private onChange: OnChange = () => {};

  constructor(cache: WatchCache, reads: ConsistentReads, clock: Clock, conversions: Conversions) {
    super(conversions);
    this.cache = cache;
    this.reads = reads;
    this.clock = clock;
    cache.subscribe(CUSTOMRESOURCEDEFINITIONS, {
      onEvent: ({ path, current }) => this.apply(path, current),
      onReset: () => this.reload(),
    });
  }

  whenChanged(listener: OnChange): void {
    this.onChange = listener;
  }

  /**
   * Looks up a catalog entry. On a miss, retries once the cache has caught up, since the CRD may have just been created
   * through another server.
   */
  async find<T>(look: (catalog: ResourceCatalog) => T | undefined): Promise<T | undefined> {
    const found = look(this.current);
    if (found !== undefined) return found;
    const isFresh = await this.reads.fresh().catch(() => false);
    return isFresh ? look(this.current) : undefined;
  }

  /** Returns a catalog that reflects all acknowledged CRD writes, or the cached catalog if the store is slow. */
  async newest(): Promise<ResourceCatalog> {
    const fresh = this.reads.fresh().catch(() => false);
    await within(this.clock, NEWEST_WAIT_MS, fresh);
    return this.current;
  }

  private reload(): void {
    const states = [...this.cache.of(CUSTOMRESOURCEDEFINITIONS).range("")];
    const present = new Set(states.map(({ path }) => path));
    for (const name of this.entries.keys()) if (!present.has(name)) this.apply(name, undefined);
    for (const state of states) {
      if (this.entries.get(state.path)?.revision !== state.revision) this.apply(state.path, state);
    }
  }

  private apply(name: string, state: StoredObject | undefined): void {
    const before = this.entries.get(name);
    this.set(name, state);
    if (before === undefined) return;
    const now = this.entries.get(name);
    const isSame = now?.definition.metadata.generation === before.definition.metadata.generation;
    if (!isSame) this.onChange(name);
    if (now === undefined) this.forget(before.definition);
  }

  private forget({ metadata, spec }: CustomResourceDefinition): void {
    this.clock.after(FORGET_AFTER_MS, () => {
      if (!this.entries.has(metadata.name)) this.cache.forget({ group: spec.group, resource: spec.names.plural });
    });
  }
}

function entryOf(state: StoredObject, { lookup }: Conversions): Entry {
  const definition = withoutSchemas(state.readOnce() as CustomResourceDefinition & KubeObject);
  const schemaOf = (version: string): unknown => {
    const { versions } = (state.readOnce() as CustomResourceDefinition & KubeObject).spec;
    return versions.find(({ name }) => name === version)?.schema?.openAPIV3Schema;
  };
  return { revision: state.revision, definition, resources: customResourcesOf(definition, schemaOf, lookup) };
}

function withoutSchemas(definition: CustomResourceDefinition): CustomResourceDefinition {
  const { metadata, spec } = definition;
  const { managedFields: _, annotations: _a, ...kept } = metadata;
  const versions = spec.versions.map(({ schema: _s, ...version }) => version);
  return { ...definition, metadata: kept, spec: { ...spec, versions } };
}
