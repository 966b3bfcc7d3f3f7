import { type FieldValidation, type KubeObject, type RepeatedKeys, type Resource, storedResource } from "@trireme/api";
import type { User } from "./user.ts";
import type { StoredObject } from "./stored-object.ts";

/** The fencing token of an elected component. A write with a fence fails once another holder is elected. */
export interface Fence {
  readonly election: string;
  readonly revision: number;
}

export interface Caller {
  readonly user: User;
  /** The authenticated user, if `user` is impersonated. The fence is authorized against this identity. */
  readonly actor?: User | undefined;
  readonly fence?: Fence | undefined;
  /** Used to derive the field manager if the request does not specify one. */
  readonly userAgent?: string | undefined;
}

/** The resource or object of a request. */
export interface Target {
  /** The resource in its storage version. */
  readonly resource: Resource;
  /** The version of request and response bodies, if it is not the stored one. */
  readonly served?: Resource | undefined;
  readonly namespace?: string | undefined;
  readonly name?: string | undefined;
  readonly subresource?: string | undefined;
}

/** Returns the stored and the served version of a resource. */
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
}

export type PatchType = "json" | "merge" | "strategic" | "apply";

/** `body` is parsed JSON. */
export interface PatchOptions extends WriteOptions {
  readonly type: PatchType;
  readonly body: unknown;
  /** For server-side apply: takes ownership of conflicting fields from other managers. */
  readonly force?: boolean;
}

/** As `DeleteOptions` in meta/v1. */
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
  readonly created: boolean;
  readonly warnings: readonly string[];
}

/** `object` is the last state; `gone` is false while finalizers or a grace period remain. */
export interface Deleted {
  readonly object: KubeObject;
  readonly gone: boolean;
  readonly warnings: readonly string[];
}
