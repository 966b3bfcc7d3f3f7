import { assert } from "@trireme/base";
import type { ApiObject } from "@trireme/client";
import type { Change } from "./informer-types.ts";

/** Key of an object in caches, queues and streams: `<namespace>/<name>`; the namespace is empty if cluster-scoped. */
export function keyOfObject(object: ApiObject): string {
  return `${object.metadata.namespace ?? ""}/${object.metadata.name ?? ""}`;
}

/** Returns an object's resourceVersion as a number, 0 if it has none. */
export function revisionOf(object: ApiObject): number {
  const revision = Number(object.metadata.resourceVersion ?? 0);
  return Number.isSafeInteger(revision) ? revision : 0;
}

interface Index<T> {
  readonly indexOf: (object: T) => readonly string[];
  readonly entries: Map<string, Map<string, T>>;
}

const BY_NAMESPACE = "metadata.namespace";

/** Indexed cache of objects. `put` and `remove` never replace an object with an older version. */
export class ObjectStore<T extends ApiObject> {
  private readonly objects = new Map<string, T>();
  private readonly indexes = new Map<string, Index<T>>();

  get size(): number {
    return this.objects.size;
  }

  get(key: string): T | undefined {
    return this.objects.get(key);
  }

  all(): readonly T[] {
    return [...this.objects.values()];
  }

  /** The first call creates the index, which most caches never need. */
  inNamespace(namespace: string): readonly T[] {
    this.addIndex(BY_NAMESPACE, ({ metadata }) => (metadata.namespace === undefined ? [] : [metadata.namespace]));
    return this.byIndex(BY_NAMESPACE, namespace);
  }

  keys(): readonly string[] {
    return [...this.objects.keys()];
  }

  byIndex(name: string, value: string): readonly T[] {
    const index = this.indexes.get(name);
    assert(index !== undefined, `index ${name} does not exist`);
    return [...(index?.entries.get(value)?.values() ?? [])];
  }

  addIndex(name: string, indexOf: (object: T) => readonly string[]): void {
    if (this.indexes.has(name)) return;
    const index: Index<T> = { indexOf, entries: new Map() };
    this.indexes.set(name, index);
    for (const [key, object] of this.objects) addToIndex(index, key, object);
  }

  /** Stores an object unless the store has the same or a later revision. */
  put(key: string, object: T, revision: number): Change<T> | undefined {
    const old = this.objects.get(key);
    if (old !== undefined && revisionOf(old) >= revision) return undefined;
    return this.set(key, object, old);
  }

  /** Removes an object deleted at `revision`, unless it has been created again since. */
  remove(key: string, revision: number): Change<T> | undefined {
    const old = this.objects.get(key);
    if (old === undefined || revisionOf(old) > revision) return undefined;
    return this.drop(key, old);
  }

  /** Replaces the store's contents with `objects` and returns the changes. */
  replace(objects: readonly T[]): Change<T>[] {
    const changes: Change<T>[] = [];
    const present = new Set<string>();
    for (const object of objects) {
      const key = keyOfObject(object);
      present.add(key);
      const old = this.objects.get(key);
      if (old === undefined || revisionOf(old) !== revisionOf(object)) changes.push(this.set(key, object, old));
    }
    for (const [key, old] of [...this.objects]) if (!present.has(key)) changes.push(this.drop(key, old));
    return changes;
  }

  private set(key: string, object: T, old: T | undefined): Change<T> {
    for (const [name, index] of this.indexes) {
      // An object stays in its namespace, and keeps its position there.
      if (old !== undefined && name !== BY_NAMESPACE) removeFromIndex(index, key, old);
      addToIndex(index, key, object);
    }
    this.objects.set(key, object);
    return old === undefined ? { type: "added", key, object } : { type: "modified", key, object, old };
  }

  private drop(key: string, old: T): Change<T> {
    this.objects.delete(key);
    for (const index of this.indexes.values()) removeFromIndex(index, key, old);
    return { type: "deleted", key, object: old, old };
  }
}

function addToIndex<T>(index: Index<T>, key: string, object: T): void {
  for (const value of index.indexOf(object)) {
    const entry = index.entries.get(value);
    if (entry === undefined) index.entries.set(value, new Map([[key, object]]));
    else entry.set(key, object);
  }
}

function removeFromIndex<T>(index: Index<T>, key: string, object: T): void {
  for (const value of index.indexOf(object)) {
    const entry = index.entries.get(value);
    entry?.delete(key);
    if (entry?.size === 0) index.entries.delete(value);
  }
}
