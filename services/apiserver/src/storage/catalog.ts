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

/** The resources that this server serves. Follows the CustomResourceDefinitions in the watch cache. */
export class LiveCatalog {
  private readonly cache: WatchCache;
  private readonly reads: ConsistentReads;
  private readonly clock: Clock;
  /** Cache of conversion webhook results. */
  readonly conversions: Conversions;
  private readonly entries = new Map<string, Entry>();
  private built: ResourceCatalog | undefined;
  private onChange: OnChange = () => {};

  constructor(cache: WatchCache, reads: ConsistentReads, clock: Clock, conversions: Conversions) {
    this.conversions = conversions;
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

  /** The catalog, including the resources of all established CRDs in the cache. */
  get current(): ResourceCatalog {
    this.built ??= new ResourceCatalog([...this.entries.values()].flatMap(({ resources }) => resources));
    return this.built;
  }

  /** Yields all CRDs, without their schemas. */
  *definitions(): Generator<CustomResourceDefinition> {
    for (const { definition } of this.entries.values()) yield definition;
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
    this.built = undefined;
    if (state === undefined) this.entries.delete(name);
    else this.entries.set(name, entryOf(state, this.conversions));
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
