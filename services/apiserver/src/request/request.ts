import { type FieldValidation, type KubeObject, type RepeatedKeys, type Resource, storedResource } from "@trireme/api";
import type { ClientCommand } from "@trireme/contracts";
import type { Requester, User } from "./user.ts";
import type { StoredObject } from "./stored-object.ts";

/** A leader's fencing token. Writes that carry it fail once a new leader is elected. */
export interface Fence {
  readonly election: string;
  readonly revision: number;
  /** Replaces the election's key, if this server holds a Lease for the caller. Clients cannot set it. */
  readonly key?: string;
}

export interface Caller {
  readonly user: User;
  /** The authenticated user, if `user` is impersonated. The fence is authorized against this identity. */
  readonly actor?: User | undefined;
  readonly fence?: Fence | undefined;
  /** Used to derive the field manager if the request does not specify one. */
  readonly userAgent?: string | undefined;
  readonly command?: ClientCommand | undefined;
  /** Collects the authorizations of the request, so that a long-running one can repeat them. */
  readonly permissions?: (() => Promise<{ readonly allowed: boolean }>)[];
  /** Returns the credentials whose revocation ends a token that this caller requests. */
  readonly requesters?: () => readonly Requester[];
  /** Begins the audit of one operation. Set for calls that may consist of several. */
  readonly audit?: (verb: string, target: Target, query?: URLSearchParams) => OperationAudit;
}

/** Records an operation in the audit log. */
export interface OperationAudit {
  requestBody(body: unknown): void;
  /** `previous` is the state that an update was applied to. */
  responseBody(body: unknown, previous?: StoredObject): void;
  completed(code: number): void;
  failed(thrown: unknown): void;
}

/** The collection or object that a request addresses. */
export interface Target {
  /** The resource in its storage version. */
  readonly resource: Resource;
  /** The API version of the request and response bodies, if it differs from the storage version. */
  readonly served?: Resource | undefined;
  readonly namespace?: string | undefined;
  readonly name?: string | undefined;
  readonly subresource?: string | undefined;
}

/** Returns a resource's storage and served versions. */
export function versionsOf(served: Resource): Pick<Target, "resource" | "served"> {
  return served.conversion === undefined ? { resource: served } : { resource: storedResource(served), served: served };
}

export interface NamedTarget extends Target {
  readonly name: string;
}

export interface WriteOptions {
  readonly dryRun?: boolean;
  readonly fieldManager?: string | undefined;
  readonly fieldValidation?: FieldValidation;
  /** Duplicate keys found in the request body. */
  readonly repeated?: RepeatedKeys | undefined;
  /** Set if the write comes from the `scale` subresource, which has its own entries in managedFields. */
  readonly scale?: { readonly operation: "Apply" | "Update"; readonly force: boolean };
}

export type PatchType = "json" | "merge" | "strategic" | "apply";

/** A patch and its options. `body` is the patch as parsed JSON. */
export interface PatchOptions extends WriteOptions {
  readonly type: PatchType;
  readonly body: unknown;
  /** For server-side apply: takes ownership of conflicting fields from other managers. */
  readonly force?: boolean;
}

/** Mirrors `DeleteOptions` in meta/v1. */
export interface DeletionOptions {
  readonly gracePeriodSeconds?: number | undefined;
  readonly propagationPolicy?: string | undefined;
  readonly uid?: string | undefined;
  readonly resourceVersion?: string | undefined;
  readonly dryRun?: boolean;
}

export interface ListOptions {
  readonly labelSelector?: string | undefined;
  readonly fieldSelector?: string | undefined;
  readonly resourceVersion?: string | undefined;
  readonly resourceVersionMatch?: string | undefined;
  readonly limit?: number | undefined;
  readonly continueToken?: string | undefined;
}

export interface WatchOptions {
  readonly labelSelector?: string | undefined;
  readonly fieldSelector?: string | undefined;
  readonly resourceVersion?: string | undefined;
  readonly resourceVersionMatch?: string | undefined;
  readonly allowBookmarks?: boolean;
  /** If undefined, a watch without a resourceVersion starts with ADDED events, as in Kubernetes. */
  readonly sendInitialEvents?: boolean | undefined;
}

/** A list at one revision. */
export interface ListResult {
  readonly revision: number;
  readonly items: readonly StoredObject[];
  readonly continueToken?: string;
  readonly remaining?: number;
}

export interface Written {
  readonly object: KubeObject;
  /** The state that holds `object`, whose JSON can be shared. */
  readonly stored?: StoredObject | undefined;
  /** The state that an update or a patch was applied to. */
  readonly previous?: StoredObject | undefined;
  readonly created: boolean;
  readonly warnings: readonly string[];
}

/** The result of a delete. `object` is the last state; `gone` is false while finalizers or a grace period remain. */
export interface Deleted {
  readonly object: KubeObject;
  readonly gone: boolean;
  readonly warnings: readonly string[];
}
