import type { ConnectionOptions } from "node:tls";

/** Identifies a resource. Compatible with `Resource` from libs/api. */
export interface ResourceRef {
  readonly group: string;
  readonly version: string;
  /** Plural, e.g. `deployments`. */
  readonly resource: string;
  readonly namespaced: boolean;
}

/** Fields common to all API objects. Compatible with every kind in libs/api. */
export interface ApiObject {
  apiVersion?: string | undefined;
  kind?: string | undefined;
  metadata: {
    name?: string | undefined;
    namespace?: string | undefined;
    resourceVersion?: string | undefined;
    uid?: string | undefined;
  };
}

/** A list of objects at one revision. */
export interface ApiList<T> {
  readonly items: readonly T[];
  readonly resourceVersion: string;
  /** Set if the list was truncated at `limit`. */
  readonly continue?: string;
}

export interface ListOptions {
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
  /** Pass `"0"` to accept possibly stale data from the server's cache. Defaults to the latest version. */
  readonly resourceVersion?: string;
  readonly limit?: number;
  readonly continue?: string;
  readonly signal?: AbortSignal;
}

/** A watch event. A BOOKMARK's object carries only `metadata.resourceVersion`. */
export interface WatchEvent<T> {
  readonly type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK";
  readonly object: T;
}

export interface WatchOptions {
  /** The watch starts after this resource version. */
  readonly resourceVersion: string;
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
  /** Whether to request bookmarks, which let the client detect a dead watch. Default: true. */
  readonly allowBookmarks?: boolean;
  readonly signal?: AbortSignal;
  /** Called when the server has accepted the watch. */
  readonly onOpen?: () => void;
}

export type PatchType = "merge" | "strategic" | "json" | "apply";

/** `body` is the patch, or the manifest for `apply`. */
export interface PatchOptions {
  readonly type: PatchType;
  readonly body: unknown;
  readonly subresource?: string;
  readonly fieldManager?: string;
  readonly force?: boolean;
  readonly fieldValidation?: "Strict";
  readonly dryRun?: boolean;
  /** Receives the `Warning` headers of the response, joined with commas. */
  readonly onWarnings?: (headers: string) => void;
}

export interface DeleteOptions {
  readonly gracePeriodSeconds?: number;
  readonly preconditions?: { readonly uid?: string; readonly resourceVersion?: string };
  readonly propagationPolicy?: "Background" | "Foreground" | "Orphan";
}

/**
 * Client for a resource in one namespace. Without a namespace, `list` and `watch` cover all namespaces, and other
 * methods use the object's namespace. Rejects with a TriremeError whose code is the Status reason.
 */
export interface ResourceClient<T> {
  get(name: string): Promise<T>;
  list(options?: ListOptions): Promise<ApiList<T>>;
  create(object: T): Promise<T>;
  /** Replaces the object. Its resourceVersion, if set, is a precondition. */
  update(object: T): Promise<T>;
  updateStatus(object: T): Promise<T>;
  patch(name: string, options: PatchOptions): Promise<T>;
  /** Returns the object, or a Status if the object was removed immediately. */
  delete(name: string, options?: DeleteOptions): Promise<unknown>;
  /** Calls a subresource, e.g. `binding` or `scale`. */
  subresource(method: "GET" | "POST" | "PUT", name: string, subresource: string, body?: unknown): Promise<unknown>;
  /**
   * Calls `onEvent` for each event in order. Resolves when the server ends the watch or the signal aborts. Rejects with
   * `Expired` or `Gone` if the revision is too old: list again. After other errors, watch again.
   */
  watch(options: WatchOptions, onEvent: (event: WatchEvent<T>) => void): Promise<void>;
}

/** Response to {@link ApiClient.raw}. */
export interface RawResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: Buffer;
}

export interface RawOptions {
  readonly body?: unknown;
  /** Streams the body instead. Called again for each server that is tried. */
  readonly chunks?: () => AsyncIterable<Buffer>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
}

/** A client whose server list can be replaced at runtime. */
export interface ServerSwitch {
  /** Replaces the server list (`host:port` entries). An empty list is ignored. */
  setServers(addresses: readonly string[]): void;
}

/** A client for long-running requests other than watches. */
export interface StreamingClient {
  /** Yields the body of a GET request. Throws the API error, or ServiceUnavailable if the body is cut off. */
  stream(path: string): AsyncIterable<Buffer>;
  /** Returns the TLS options and headers for a WebSocket to the current server. */
  upgradeOptions(): ConnectionOptions & { readonly headers: Readonly<Record<string, string | number>> };
}

/** An API client that fails over between a cluster's apiservers. */
export interface ApiClient {
  /** If `namespace` is omitted, methods take it from the object or from a name of the form `ns/name`. */
  resource<T extends ApiObject>(resource: ResourceRef, namespace?: string): ResourceClient<T>;
  /**
   * Sends an arbitrary request and returns the response regardless of its status code. Rejects only if no response is
   * received. `body` is encoded as JSON unless it is bytes or a string.
   */
  raw(method: string, path: string, options?: RawOptions): Promise<RawResponse>;
  /**
   * Returns a client that impersonates a user on the same connections. Requires permission to impersonate. Closing
   * either client closes both.
   */
  as(user: string): ApiClient;
  /** Returns a client that reads only object metadata. It shares this client's connections. */
  metadataOnly(): ApiClient;
  /** `host:port` of the preferred server. */
  readonly currentServer: string;
  /** Closes all connections and watches. */
  close(): void;
}
