import { CUSTOMRESOURCEDEFINITIONS, type KubeObject, type Resource } from "@trireme/api";
import { assert } from "@trireme/base";
import type { KeyValue, StoreClient, TxnRequest, TxnResult } from "@trireme/store-client";
import { StoredObject } from "../request/stored-object.ts";
import type { Catalog } from "../storage/catalog.ts";
import { decodeObject, sizeOf } from "../storage/codec.ts";
import { parseKey, pathOf, resourceId } from "../storage/keys.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { type Decide, type Location, ObjectStore, type Outcome, type WriteGuard } from "./object-store.ts";

/** Runs transactions against private changes over a store that it can only read. */
class StagedStore {
  /** By resource ID and path. A deleted key has the value undefined. */
  readonly objects = new Map<string, Map<string, StoredObject | undefined>>();
  private readonly values = new Map<string, KeyValue | undefined>();
  private readonly store: Pick<StoreClient, "range">;

  constructor(store: Pick<StoreClient, "range">) {
    this.store = store;
  }

  async range({ key }: { readonly key: string }) {
    if (!this.values.has(key)) return this.store.range({ key });
    const kvs = [this.values.get(key) ?? []].flat();
    return { revision: 0, kvs, more: false, count: kvs.length };
  }

  /** Checks only that allocated values are free. All other comparisons detect concurrent writes. */
  async txn({ compare, success, failure = [] }: TxnRequest): Promise<TxnResult> {
    const claims = compare.filter(({ target }) => target === "create");
    const holders = await Promise.all(claims.map((claim) => this.range(claim)));
    if (holders.some(({ kvs }) => kvs.length > 0)) {
      const reads = failure.flatMap((op) => ("range" in op ? this.range(op.range) : []));
      return { revision: 0, succeeded: false, responses: (await Promise.all(reads)).map((range) => ({ range })) };
    }
    for (const op of success) {
      assert(!("range" in op), "the success branch of a write must not read");
      const { key, value } = "put" in op ? op.put : { ...op.deleteRange, value: undefined };
      // As in any dry run, an object keeps its resourceVersion, and a new object has none.
      const revision = compare.find((one) => one.key === key && one.target === "mod")?.value ?? 0;
      this.stage(key, value, revision as number);
    }
    return { revision: 0, succeeded: true, responses: [] };
  }

  private stage(key: string, value: Uint8Array | undefined, modRevision: number): void {
    this.values.set(key, value && { key, value, modRevision, createRevision: 0, version: 1 });
    const { resourceId: id, path } = parseKey(key)!;
    const decode = (): KubeObject => {
      const object = decodeObject(value!, modRevision);
      if (modRevision === 0) delete object.metadata.resourceVersion;
      return object;
    };
    const state =
      value && new StoredObject(path, undefined, modRevision, { decode, yieldsToJson: false }, sizeOf(value));
    this.objects.set(id, (this.objects.get(id) ?? new Map<string, StoredObject | undefined>()).set(path, state));
  }
}

/**
 * The objects of a series of dry runs. Each write, with its side effects such as allocations and the usage of quotas, is
 * visible to the later ones. Neither the store nor the cache receives it.
 */
export class StagedObjects extends ObjectStore {
  private readonly staged: StagedStore["objects"];
  private readonly catalog: Catalog;

  /** `catalog` receives the staged definitions, so it must be a copy. */
  constructor(store: Pick<StoreClient, "range">, cache: WatchCache, catalog: Catalog) {
    const staged = new StagedStore(store);
    super(staged, cache);
    this.staged = staged.objects;
    this.catalog = catalog;
  }

  override cached(at: Location): StoredObject | undefined {
    const own = this.staged.get(resourceId(at.resource));
    const path = pathOf(at.namespace, at.name);
    return own?.has(path) ? own.get(path) : super.cached(at);
  }

  override *cachedIn(resource: Resource, namespace?: string): Generator<KubeObject> {
    const own = this.staged.get(resourceId(resource));
    for (const object of super.cachedIn(resource, namespace)) {
      if (!own?.has(pathOf(object.metadata.namespace, object.metadata.name))) yield object;
    }
    for (const [path, state] of own ?? []) {
      if (state !== undefined && (namespace === undefined || path.startsWith(`${namespace}/`))) yield state.object;
    }
  }

  override write(at: Location, guard: WriteGuard, decide: Decide): Promise<Outcome> {
    return super.write(at, { ...guard, dryRun: false }, decide);
  }

  override wrote(key: string): StoredObject {
    const { resourceId: id, path } = parseKey(key)!;
    const state = this.staged.get(id)!.get(path)!;
    if (id === resourceId(CUSTOMRESOURCEDEFINITIONS)) this.catalog.set(path, state);
    return state;
  }
}
