import type { KubeObject, Resource } from "@trireme/api";
import type { Compare, KeyValue, TxnOp } from "@trireme/store-client";
import type { User } from "../request/user.ts";
import { decodeObject, encodeObject } from "../storage/codec.ts";
import { keyOfObject } from "../storage/keys.ts";
import type { ExternalCalls } from "./external-calls.ts";
import type { Location, ObjectStore, Observed } from "./object-store.ts";

interface Attributes {
  readonly resource: Resource;
  readonly user: User;
  readonly dryRun: boolean;
  readonly cluster: ClusterReads;
  readonly calls: ExternalCalls;
}

/** An admission request for a create or update. */
export interface AdmissionRequest extends Attributes {
  readonly subresource: string | undefined;
  readonly object: KubeObject;
  /** The stored object; undefined for a create. */
  readonly old: KubeObject | undefined;
  /** The plugins' previous result, if they run again after a webhook or policy has changed it. */
  readonly previous?: KubeObject;
  /** The uid for a new object. Admission derives generated names from it, so that retries are deterministic. */
  readonly newUid: string;
  /** Any user of the namespace may have written the object of an undo, so it gets none of the caller's exemptions. */
  readonly isUndo?: boolean;
}

export interface DeletionRequest extends Attributes {
  readonly object: KubeObject;
  /** Whether the deletion comes from an eviction, which has already passed admission as a CREATE of an Eviction. */
  readonly isEviction: boolean;
}

/**
 * A request to a subresource that stores no object of its own: a stream into a pod, a request to a proxy, a binding or
 * an eviction. `object` is the request body or the connect options.
 */
export interface SubresourceRequest extends Attributes {
  readonly operation: "CONNECT" | "CREATE";
  readonly subresource: string;
  readonly object: KubeObject;
}

export type Warnings = readonly string[];

/**
 * Admits or rejects writes. It runs again when a write is retried, so its only side effects are the request's `calls`.
 */
export interface Admission {
  /** Returns the objects that admission depends on. Any that are not cached are read from the store first. */
  reads(request: AdmissionRequest): readonly Location[];
  /** Throws if the user may not change the stored object. Runs before any step whose error could quote the object. */
  checkAccess(user: User, resource: Resource, stored: KubeObject): void;
  /** Mutates the object before validation. Throws to reject the request. */
  mutate(request: AdmissionRequest): KubeObject | Promise<KubeObject>;
  /** Checks the final object after schema validation. Returns warnings for the client. Throws to reject the request. */
  validate(request: AdmissionRequest): Warnings | Promise<Warnings>;
  /** Returns warnings for the client. Throws to reject a deletion. */
  validateDeletion(request: DeletionRequest): Warnings | Promise<Warnings>;
  /** Returns warnings for the client. Throws to reject the request. */
  validateSubresource(request: SubresourceRequest): Warnings | Promise<Warnings>;
}

/**
 * Tracks the objects that admission reads or updates. Their revisions become preconditions of the write's transaction,
 * so a policy is enforced on every server as soon as one server has acknowledged it.
 */
export class ClusterReads {
  private readonly objects: ObjectStore;
  private readonly observed: Observed;
  private readonly revisions = new Map<string, number>();
  private readonly updates = new Map<string, KubeObject>();

  /** `observed` holds values read from the store, which override missing or stale cache entries. */
  constructor(objects: ObjectStore, observed: Observed) {
    this.objects = objects;
    this.observed = observed;
  }

  /** The revision of the cache. */
  get revision(): number {
    return this.objects.revision;
  }

  get(resource: Resource, namespace: string | undefined, name: string): KubeObject | undefined {
    const key = keyOfObject(resource, namespace, name);
    const { object, revision } = this.observed.has(key)
      ? decode(this.observed.get(key))
      : (this.objects.cached({ resource, namespace, name }) ?? { object: undefined, revision: 0 });
    // The object may change during a webhook call. The write then depends on the older revision too, and must fail.
    if (!this.revisions.has(key)) this.revisions.set(key, revision);
    return object;
  }

  /** Returns a cached object without adding a precondition on its revision. */
  peek(resource: Resource, namespace: string | undefined, name: string): KubeObject | undefined {
    return this.objects.cached({ resource, namespace, name })?.object;
  }

  /** Lists cached objects without adding preconditions. Omit `namespace` to list all namespaces. */
  list(resource: Resource, namespace?: string): Iterable<KubeObject> {
    return this.objects.cachedIn(resource, namespace);
  }

  /** Stages an update to an object returned by {@link get}. It commits in the same transaction as the write. */
  update(resource: Resource, object: KubeObject): void {
    this.updates.set(keyOfObject(resource, object.metadata.namespace, object.metadata.name), object);
  }

  /** Returns the transaction operations for the staged updates. */
  operations(): TxnOp[] {
    return [...this.updates].map(([key, object]) => ({ put: { key, value: encodeObject(object) } }));
  }

  /** Returns preconditions for the objects that were read, except for keys in `others`. */
  compares(others: readonly Compare[]): Compare[] {
    const known = new Set(others.map(({ key }) => key));
    return [...this.revisions]
      .filter(([key]) => !known.has(key))
      .map(([key, value]) => ({ key, target: "mod", result: "=", value }));
  }
}

function decode(kv: KeyValue | undefined): { object: KubeObject | undefined; revision: number } {
  if (kv === undefined) return { object: undefined, revision: 0 };
  return { object: decodeObject(kv.value, kv.modRevision), revision: kv.modRevision };
}
