import type { KubeObject } from "@trireme/api";

/** Requeue delay while expectations are unmet. An informer event usually requeues the key sooner. */
export const STALE_CACHE_REQUEUE_MS = 250;

/** The subset of an informer needed to check whether it has observed a write. */
export interface WriteObserver {
  readonly revision: number;
  get(namespace: string, name: string): KubeObject | undefined;
}

interface Write {
  readonly informer: WriteObserver;
  readonly namespace: string;
  readonly name: string;
  readonly revision: number;
}

/**
 * Tracks a controller's own writes until its informers have observed them. A controller must not reconcile a key while
 * expectations are unmet, or a stale cache would make it create or delete objects twice.
 *
 * A write is observed once the cached object or the informer has reached the write's revision. A deletion is observed
 * once the object is gone or terminating. A relist satisfies both, so unlike Kubernetes' counter-based expectations
 * these cannot get stuck.
 */
export class Expectations {
  private readonly writes = new Map<string, Map<string, Write>>();
  private readonly deletions = new Map<string, Set<string>>();

  /** Expects `informer` to observe an object written while reconciling `key`. */
  wrote(key: string, informer: WriteObserver, written: KubeObject): void {
    const { namespace = "", name, resourceVersion } = written.metadata;
    const revision = Number(resourceVersion);
    if (!Number.isSafeInteger(revision) || revision === 0) return;
    const writes = this.writes.get(key) ?? new Map<string, Write>();
    // A later write of the same object replaces the earlier one.
    const identity = `${written.metadata.uid ?? ""}/${namespace}/${name}`;
    writes.set(identity, { informer, namespace, name, revision });
    this.writes.set(key, writes);
  }

  /** Expects the object with this UID to be deleted. */
  deleting(key: string, uid: string): void {
    const uids = this.deletions.get(key) ?? new Set<string>();
    uids.add(uid);
    this.deletions.set(key, uids);
  }

  /** Drops the expectation of a deletion that failed. */
  deletionFailed(key: string, uid: string): void {
    this.deletions.get(key)?.delete(uid);
  }

  /** Whether the informers have observed all writes made for `key`. */
  met(key: string, isGone: (uid: string) => boolean = () => true): boolean {
    const writes = this.writes.get(key);
    for (const [identity, write] of writes ?? []) if (isObserved(write)) writes!.delete(identity);
    const uids = this.deletions.get(key);
    for (const uid of uids ?? []) if (isGone(uid)) uids!.delete(uid);
    if ((writes?.size ?? 0) > 0 || (uids?.size ?? 0) > 0) return false;
    this.forget(key);
    return true;
  }

  /** Drops all expectations of a deleted object. */
  forget(key: string): void {
    this.writes.delete(key);
    this.deletions.delete(key);
  }
}

function isObserved({ informer, namespace, name, revision }: Write): boolean {
  if (informer.revision >= revision) return true;
  return Number(informer.get(namespace, name)?.metadata.resourceVersion ?? 0) >= revision;
}
