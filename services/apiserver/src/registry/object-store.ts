import { TriremeError, assert } from "@trireme/base";
import {
  CUSTOMRESOURCEDEFINITIONS,
  HEALTHREPORTS,
  type KubeObject,
  type Resource,
  SECRETS,
  alreadyExists,
  conflict,
  resourceForKind,
} from "@trireme/api";
import type { Compare, KeyValue, StoreClient, TxnOp, TxnResult } from "@trireme/store-client";
import { forbidden } from "./errors.ts";
import { fenceCompare, fencedError, keyOfFence } from "./fence.ts";
import { StoreBudget, type WriteKind, quotaPercentOf } from "./store-budget.ts";
import type { Fence } from "../request/request.ts";
import type { Author, AuthoredTxn } from "../storage/authors.ts";
import { FORMAT_BYTES, FORMAT_GZIP, decodeObject, encodeObject, sizeOf } from "../storage/codec.ts";
import { keyOfObject, pathOf } from "../storage/keys.ts";
import { StoredObject } from "../request/stored-object.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

/** Attempts per write. A race for a shared key, such as a pod CIDR or a quota, uses none until the write is overdue. */
const MAX_ATTEMPTS = 32;

const SMALLER_FORMATS = new Map<unknown, number>([
  [CUSTOMRESOURCEDEFINITIONS, FORMAT_GZIP],
  [SECRETS, FORMAT_BYTES],
]);

/** Identifies an object by resource, namespace and name. */
export interface Location {
  readonly resource: Resource;
  readonly namespace: string | undefined;
  readonly name: string;
}

/** Keys whose revisions differed from the preconditions of the previous attempt, with their current values. */
export type Observed = ReadonlyMap<string, KeyValue | undefined>;

/** An object to write, plus the additional preconditions and operations for its transaction. */
export interface Effects<T = KubeObject | undefined> {
  readonly next: T;
  readonly preconditions: readonly Compare[];
  readonly also: readonly TxnOp[];
}

/** The write that a {@link Decide} function computes. */
export type Change =
  | {
      /** The new state; undefined deletes the object. */
      readonly next: KubeObject | undefined;
      /** Additional preconditions. If one fails, the write is recomputed with the observed values. */
      readonly preconditions?: readonly Compare[];
      /** Additional operations to commit in the same transaction. */
      readonly also?: readonly TxnOp[];
    }
  | "unchanged";

/**
 * Computes a write from the current state, or throws to reject it. It may be retried, so its only side effects are
 * webhook calls, whose results are cached. Waiting is safe: no transaction is open, and the commit checks revisions.
 */
export type Decide = (current: StoredObject | undefined, observed: Observed) => Change | Promise<Change>;

export interface WriteGuard {
  readonly fence?: Fence | undefined;
  readonly dryRun?: boolean | undefined;
  readonly author?: Author | undefined;
  /** For the store budget. Defaults to `create` or `update`. */
  readonly kind?: WriteKind | undefined;
  /** Whether a component writes, which has reserved room in the store. */
  readonly bySystem?: boolean;
  /** Objects prefetched from the store for the first attempt. */
  readonly observed?: Observed;
  /** Whether the request's deadline has passed. Without it, every conflict uses an attempt. */
  readonly isOverdue?: () => boolean;
}

/** The object before and after a write. `after` is undefined if it was deleted. */
export interface Outcome {
  readonly before: StoredObject | undefined;
  readonly after: StoredObject | undefined;
  readonly changed: boolean;
}

/**
 * Reads and writes single objects. A write is computed from cached state, and its transaction verifies that this state
 * is current, which usually takes one round trip. After a conflict, and before a rejection is final, the write is
 * computed again from the state in the store.
 */
export class ObjectStore {
  private readonly store: Pick<StoreClient, "range" | "txn">;
  private readonly cache: WatchCache;
  private readonly budget: StoreBudget;

  constructor(store: Pick<StoreClient, "range" | "txn">, cache: WatchCache) {
    this.store = store;
    this.cache = cache;
    this.budget = new StoreBudget(cache);
  }

  /** The revision of the cache. */
  get revision(): number {
    return this.cache.revision;
  }

  cached(at: Location): StoredObject | undefined {
    return this.cache.of(at.resource).get(pathOf(at.namespace, at.name));
  }

  /** Iterates over the cached objects of a namespace, or of all namespaces. */
  *cachedIn(resource: Resource, namespace?: string): Generator<KubeObject> {
    const prefix = namespace === undefined ? "" : `${namespace}/`;
    for (const { object } of this.cache.of(resource).range(prefix)) yield object;
  }

  /** Reads uncached objects from the store, since another server may have just created them. */
  async observeMissing(locations: readonly Location[]): Promise<Observed> {
    const observed = new Map<string, KeyValue | undefined>();
    for (const at of locations) {
      if (this.cached(at) !== undefined) continue;
      const key = keyOfObject(at.resource, at.namespace, at.name);
      observed.set(key, (await this.store.range({ key })).kvs[0]);
    }
    return observed;
  }

  /** Reads the object from the store. */
  async fresh(at: Location): Promise<StoredObject | undefined> {
    const { kvs } = await this.store.range({ key: keyOfObject(at.resource, at.namespace, at.name) });
    return toStored(at, kvs[0]);
  }

  /** Returns the cached object, or reads it from the store if the cache lacks it. */
  async cachedOrFresh(at: Location): Promise<StoredObject | undefined> {
    return this.cached(at) ?? (await this.fresh(at));
  }

  /** Passes an object that a transaction of this server has written to the cache, and returns its state. */
  wrote(key: string, value: Uint8Array, revision: number, object: KubeObject): StoredObject {
    return this.cache.written(key, value, revision, object);
  }

  /** Creates, updates or deletes an object. `decide` receives undefined if the object does not exist. */
  async write(at: Location, guard: WriteGuard, decide: Decide): Promise<Outcome> {
    let current = this.cached(at);
    let isFresh = false;
    let observed = guard.observed ?? new Map<string, KeyValue | undefined>();
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      let change: Change | undefined;
      try {
        change = await decide(current, observed);
      } catch (thrown) {
        // A rejection may be due to a stale cache, so retry it on fresh state. Any other error is a bug.
        if (isFresh || !(thrown instanceof Error) || thrown.name !== "TriremeError") throw thrown;
      }
      const writes = change !== undefined && change !== "unchanged" && guard.dryRun !== true;
      if (!writes && !isFresh) {
        // Rejections, no-ops and dry runs have no transaction to detect a stale cache, so re-read from the store.
        const newest = await this.fresh(at);
        isFresh = true;
        const wasPresent = newest?.revision === current?.revision;
        current = newest;
        if (!wasPresent || change === undefined) continue;
      }
      assert(change !== undefined, "decide must return a change or throw after a fresh read");
      if (change === "unchanged") return { before: current, after: current, changed: false };
      if (!writes) return { before: current, after: toDryRunResult(at, change.next, current), changed: true };
      const result = await this.commit(at, current, guard, change);
      if ("after" in result) return { before: current, after: result.after, changed: true };
      if (isLostRace(result, current, observed) && guard.isOverdue?.() === false) attempt--;
      current = toStored(at, result.object);
      observed = new Map([...observed, ...result.others]);
      isFresh = true;
    }
    throw conflict(
      at.resource,
      at.name,
      `${MAX_ATTEMPTS} attempts conflicted with concurrent writes; please try again`,
    );
  }

  /** Returns the written state, or the observed values if a precondition failed. Throws Fenced or Forbidden. */
  private async commit(
    at: Location,
    current: StoredObject | undefined,
    { fence, author, bySystem = false, kind = current ? "update" : "create" }: WriteGuard,
    change: Exclude<Change, "unchanged">,
  ): Promise<Pick<Outcome, "after"> | Found> {
    const key = keyOfObject(at.resource, at.namespace, at.name);
    const preconditions = change.preconditions ?? [];
    const value = change.next && encodeObject(change.next, formatOf(change.next));
    const own: TxnOp = value === undefined ? { deleteRange: { key } } : { put: { key, value } };
    const observedKeys = [
      key,
      ...(fence === undefined ? [] : [keyOfFence(fence)]),
      ...preconditions.map((one) => one.key),
    ];
    const request: AuthoredTxn = {
      author,
      compare: [
        { key, target: "mod", result: "=", value: current?.revision ?? 0 },
        ...(fence === undefined ? [] : [fenceCompare(fence)]),
        ...preconditions,
      ],
      success: [own, ...(change.also ?? [])],
      failure: observedKeys.map((one) => ({ range: { key: one } })),
    };
    const { namespace = "" } = at;
    // A namespace that has used up its budget still needs its alerts.
    const isFree =
      value === undefined || (at.resource.kind === HEALTHREPORTS.kind && at.resource.group === HEALTHREPORTS.group);
    const added = isFree ? 0 : Math.max(0, sizeOf(value) - (current?.size ?? 0));
    const problem = this.budget.problemOf(namespace, kind, added);
    if (problem !== undefined) throw forbidden(at.resource, at.name, problem.message, { fix: problem.fix });
    this.budget.reserve(namespace, added);
    const quotaPercent = quotaPercentOf(at.resource, kind, added, bySystem);
    const result = await this.store
      .txn({ ...request, quotaPercent })
      .finally(() => this.budget.reserve(namespace, -added));
    if (!result.succeeded) return readFailure(result, key, preconditions, fence);
    return { after: value && this.wrote(key, value, result.revision, change.next!) };
  }
}

function formatOf({ apiVersion = "", kind = "" }: KubeObject): number | undefined {
  return SMALLER_FORMATS.get(resourceForKind(apiVersion, kind));
}

export function mustNotExist(at: Location, current: StoredObject | undefined): void {
  if (current !== undefined) throw alreadyExists(at.resource, at.name);
}

function toStored(at: Location, kv: KeyValue | undefined): StoredObject | undefined {
  if (kv === undefined) return undefined;
  const object = decodeObject(kv.value, kv.modRevision);
  return new StoredObject(pathOf(at.namespace, at.name), object, kv.modRevision, undefined, sizeOf(kv.value));
}

/** Returns the response of a dry run: the new state with the current resourceVersion. */
function toDryRunResult(
  at: Location,
  object: KubeObject | undefined,
  current: StoredObject | undefined,
): StoredObject | undefined {
  if (object === undefined) return undefined;
  const { resourceVersion: _, ...metadata } = object.metadata;
  const stamped = current === undefined ? metadata : { ...metadata, resourceVersion: String(current.revision) };
  return new StoredObject(pathOf(at.namespace, at.name), { ...object, metadata: stamped }, current?.revision ?? 0);
}

interface Found {
  readonly object: KeyValue | undefined;
  readonly others: ReadonlyMap<string, KeyValue | undefined>;
}

/**
 * Whether a transaction has failed only because another write has changed a shared key. A failure on values that the
 * decision had already observed is no race: it would repeat forever.
 */
function isLostRace({ object, others }: Found, current: StoredObject | undefined, observed: Observed): boolean {
  if (object?.modRevision !== current?.revision) return false;
  return [...others].some(([key, kv]) => !observed.has(key) || observed.get(key)?.modRevision !== kv?.modRevision);
}

/** Parses the results from the failure branch of a write transaction. Throws Fenced. */
function readFailure(
  result: TxnResult,
  key: string,
  preconditions: readonly Compare[],
  fence: Fence | undefined,
): Found {
  const kvs = result.responses.map((response) => {
    assert("range" in response, `the failure branch of a write to ${key} must be read-only`);
    return response.range.kvs[0];
  });
  let at = 1;
  if (fence !== undefined) {
    const present = kvs[at]?.modRevision ?? 0;
    if (present !== fence.revision) throw fencedError(fence, present);
    at += 1;
  }
  return { object: kvs[0], others: new Map(preconditions.map((one, i) => [one.key, kvs[at + i]])) };
}

export function parseRevision(text: string, field = "resourceVersion"): number {
  if (!/^[0-9]{1,16}$/.test(text)) {
    throw new TriremeError(
      "BadRequest",
      `${field}: Invalid value: "${text}": must be a resource version returned by this API`,
    );
  }
  return Number(text);
}
