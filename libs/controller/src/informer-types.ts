import type { ApiList, ApiObject, ListOptions, WatchEvent, WatchOptions } from "@trireme/client";

/** The API calls that an informer makes. Created by `listWatchOf`. */
export interface ListWatch<T extends ApiObject> {
  list(options: Pick<ListOptions, "fieldSelector" | "signal">): Promise<ApiList<T>>;
  watch(options: WatchOptions, onEvent: (event: WatchEvent<T>) => void): Promise<void>;
  /** Gets one object. Throws `NotFound` if it does not exist. */
  get(namespace: string, name: string): Promise<T>;
}

/** A change in an informer's cache. */
export interface Change<T> {
  readonly type: "added" | "modified" | "deleted";
  /** `<namespace>/<name>`; the namespace is empty for cluster-scoped objects. */
  readonly key: string;
  readonly object: T;
  /** The previous version. For a deletion, it is the same as `object`. */
  readonly old?: T;
}

/**
 * A cache of one resource's objects, kept up to date by an API watch or the relay's stream. Objects must not be
 * mutated.
 */
export interface Informer<T extends ApiObject> {
  /** Resolves once the first list since the latest `start` is cached. */
  readonly synced: Promise<void>;
  readonly hasSynced: boolean;
  get(namespace: string, name: string): T | undefined;
  list(namespace?: string): readonly T[];
  /** Returns the objects for which the index function returned `value`. */
  byIndex(indexName: string, value: string): readonly T[];
  /** Adds an index. No-op if the name exists: informers are shared. */
  addIndex(name: string, indexOf: (object: T) => readonly string[]): void;
  /** Calls `listener` with `added` for each cached object, then for each change. Returns a function that removes it. */
  onChange(listener: (change: Change<T>) => void): () => void;
  /** Revision up to which all changes are cached. */
  readonly revision: number;
  /** How the cache is updated; `idle` before `start` and after `stop`. */
  readonly mode: "idle" | "listing" | "watch" | "stream";
  start(): void;
  stop(): void;
}
