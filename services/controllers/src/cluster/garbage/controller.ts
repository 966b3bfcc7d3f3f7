import { type KubeObject, type OwnerReference, groupResource, resourceForKind } from "@trireme/api";
import { hasCode } from "@trireme/base";
import { type CachedResource, revisionOf } from "@trireme/controller";
import { BY_UID, type ControllerContext, type Outcome, type ReconcilerSpec } from "../../shared/context.ts";
import type { Collected, CustomResources, ServedResource } from "../../shared/custom-resources.ts";
import { Freshness } from "../../shared/freshness.ts";
import { inParallel } from "../../shared/parallel.ts";
import { FOREGROUND, type GarbageAction, ORPHAN, type OwnerState, decideGarbage, isWaiting } from "./decide.ts";

const BY_OWNER = "owner";
/** Maximum number of owners that are read from the API. An object can have thousands of owner references. */
const MAX_OWNER_READS = 8;
/** Maximum number of owners visited during cycle detection. */
const MAX_ANCESTORS = 1_000;
/** Requeue delay for an object that is waiting for its dependents, or whose owner is not cached yet. */
const WAITING_REQUEUE_MS = 5_000;

/** Deletes objects whose owners are gone, and handles the `foregroundDeletion` and `orphan` finalizers. */
export class GarbageCollector implements ReconcilerSpec {
  readonly name = "garbage";
  readonly workers = 16;
  private readonly context: ControllerContext;
  private readonly freshness: Freshness;
  private readonly collected: readonly Collected[];
  private readonly byName: ReadonlyMap<string, Collected>;
  private readonly custom: CustomResources;

  constructor(context: ControllerContext, collected: readonly Collected[], custom: CustomResources) {
    this.context = context;
    this.freshness = new Freshness(context);
    this.collected = collected;
    this.custom = custom;
    this.byName = new Map(collected.map((one) => [groupResource(one.resource), one]));
    for (const one of collected) addIndexes(one);
  }

  watch(enqueue: (key: string) => void): () => void {
    const enqueueDependents = (owner: KubeObject): void => {
      for (const { resource, object } of this.dependentsOf(owner)) {
        enqueue(`${groupResource(resource)}|${object.metadata.namespace ?? ""}/${object.metadata.name}`);
      }
    };
    const follow = ({ resource, informer }: Collected): (() => void) =>
      informer.onChange(({ type, key, object, old }) => {
        const own = `${groupResource(resource)}|${key}`;
        const owners = object.metadata.ownerReferences ?? [];
        // A new list reports an object that was deleted and created again as modified.
        const isGone = type === "deleted" || (old !== undefined && old.metadata.uid !== object.metadata.uid);
        const hasNewOwners = isGone || !sameOwners(owners, old?.metadata.ownerReferences);
        // An owner may be waiting until this dependent is deleted or orphaned.
        for (const owner of hasNewOwners ? (old?.metadata.ownerReferences ?? []) : []) {
          const ownerKey = this.keyOfOwner(owner, object.metadata.namespace);
          if (ownerKey !== undefined && isHeld(this.find(ownerKey)?.object)) enqueue(ownerKey);
        }
        if (isGone) enqueueDependents(old ?? object);
        if (type === "deleted") return;
        if (owners.length > 0 && hasNewOwners) enqueue(own);
        if (isHeld(object)) {
          enqueue(own);
          enqueueDependents(object);
        }
      });
    const stops = this.collected.map(follow);
    // The watch of a custom resource may end with its definition, before it has reported the last deletions.
    const enqueueOwnedByCustom = (): void => {
      for (const { resource, informer } of this.all()) {
        for (const { metadata } of informer.list()) {
          if (!metadata.ownerReferences?.some(({ apiVersion, kind }) => !resourceForKind(apiVersion, kind))) continue;
          enqueue(`${groupResource(resource)}|${metadata.namespace ?? ""}/${metadata.name}`);
        }
      }
    };
    const stopCustom = this.custom.follow((added) => {
      addIndexes(added);
      stops.push(follow(added));
    }, enqueueOwnedByCustom);
    return () => [...stops, stopCustom].forEach((stop) => stop());
  }

  private *all(): Generator<Collected> {
    yield* this.collected;
    yield* this.custom.collected;
  }

  private entry(name: string): Collected | undefined {
    return this.byName.get(name) ?? this.custom.find(name);
  }

  private resourceOf({ apiVersion, kind }: OwnerReference): ServedResource | undefined {
    return resourceForKind(apiVersion, kind) ?? this.custom.resourceForKind(apiVersion, kind);
  }

  /** Returns the queue key of an owner; undefined for an unknown kind. */
  private keyOfOwner(owner: OwnerReference, namespace: string | undefined): string | undefined {
    const resource = this.resourceOf(owner);
    if (resource === undefined) return undefined;
    return `${groupResource(resource)}|${resource.namespaced ? (namespace ?? "") : ""}/${owner.name}`;
  }

  private dependentsOf({ metadata }: KubeObject): Found[] {
    if (metadata.uid === undefined) return [];
    const index = `${metadata.namespace ?? ""}/${metadata.uid}`;
    return [...this.all()].flatMap(({ resource, informer }) =>
      informer.byIndex(BY_OWNER, index).map((object) => ({ resource, object })),
    );
  }

  private find(key: string): Found | undefined {
    const bar = key.indexOf("|");
    const slash = key.indexOf("/", bar);
    const entry = this.entry(key.slice(0, bar));
    const object = entry?.informer.get(key.slice(bar + 1, slash), key.slice(slash + 1));
    return entry === undefined || object === undefined ? undefined : { resource: entry.resource, object };
  }

  reconcile(key: string): Promise<Outcome | void> {
    return this.freshness.run(key, () => this.reconcileOnce(key));
  }

  private async reconcileOnce(key: string): Promise<Outcome | void> {
    await this.custom.synced();
    const self = this.find(key);
    if (self === undefined) return;
    const { resource, object } = self;
    const references = object.metadata.ownerReferences ?? [];
    const ending = object.metadata.deletionTimestamp !== undefined;
    const owners = ending ? [] : await this.statesOf(references, object);
    const found = new Map(this.dependentsOf(object).map((dependent) => [dependent.object, dependent.resource]));
    const circular = isWaiting(object) ? this.waitingOwners(object) : new Set<KubeObject>();
    for (const action of decideGarbage({ object, owners, dependents: [...found.keys()], circular })) {
      // Require fresh caches: a dependent that is not cached yet would be collected instead of orphaned.
      const endsOrphaning = action.type === "dropFinalizer" && action.finalizer === ORPHAN;
      if (endsOrphaning && !this.freshness.allows(key, this.cachesBehind(object))) return;
      await this.act(resource, object, action, found);
    }
    const mustPoll = references.some((owner, i) => owners[i] === "solid" && this.isUncached(owner, object));
    return isHeld(object) || mustPoll ? { requeueAfterMs: WAITING_REQUEUE_MS } : undefined;
  }

  /** Whether an informer lacks the owner. If the owner is deleted before the next list, no event reports that. */
  private isUncached(owner: OwnerReference, { metadata }: KubeObject): boolean {
    const key = this.keyOfOwner(owner, metadata.namespace);
    if (key === undefined || this.entry(key.slice(0, key.indexOf("|"))) === undefined) return false;
    return this.find(key)?.object.metadata.uid !== owner.uid;
  }

  /** Returns the caches that may lack dependents that were created before the owner's deletion. */
  private cachesBehind(owner: KubeObject): CachedResource[] {
    const { namespace } = owner.metadata;
    // Skip unsynced informers, so that a custom resource that cannot be listed does not block all deletions.
    return [...this.all()]
      .filter(({ informer }) => informer.hasSynced && informer.revision < revisionOf(owner))
      .filter(({ resource }) => resource.namespaced || namespace === undefined)
      .map((cache) => ({ ...cache, namespace }));
  }

  /** Returns the object's transitive owners that are in foreground deletion, and thus waiting for it. */
  private waitingOwners(object: KubeObject): ReadonlySet<KubeObject> {
    const waiting = new Set<KubeObject>();
    const queue = [object];
    for (const { metadata } of queue) {
      for (const reference of metadata.ownerReferences ?? []) {
        const key = this.keyOfOwner(reference, metadata.namespace);
        const owner = key === undefined ? undefined : this.find(key)?.object;
        if (owner?.metadata.uid !== reference.uid || !isWaiting(owner) || waiting.has(owner)) continue;
        waiting.add(owner);
        if (waiting.size < MAX_ANCESTORS) queue.push(owner);
      }
    }
    return waiting;
  }

  private async statesOf(references: readonly OwnerReference[], dependent: KubeObject): Promise<OwnerState[]> {
    const caches = references.length > MAX_OWNER_READS ? await this.freshCaches(references, dependent) : undefined;
    return Promise.all(references.map((owner) => this.stateOf(owner, dependent, caches)));
  }

  /** Waits until the caches of the owners' resources are up to date, and returns their names. */
  private async freshCaches(
    references: readonly OwnerReference[],
    dependent: KubeObject,
  ): Promise<ReadonlySet<string>> {
    const names = new Set(references.flatMap((owner) => this.resourceOf(owner) ?? []).map(groupResource));
    for (const name of names) await this.custom.watch(name);
    const caches = [...names].flatMap((name) => this.entry(name) ?? []);
    const { namespace } = dependent.metadata;
    await this.context.catchUp(caches.map((cache) => (cache.resource.namespaced ? { ...cache, namespace } : cache)));
    return new Set(caches.map(({ resource }) => groupResource(resource)));
  }

  /**
   * Returns the state of an owner. Only a live read or a `fresh` cache can report it as absent, since caches may lag
   * behind each other.
   */
  private async stateOf(
    owner: OwnerReference,
    dependent: KubeObject,
    fresh?: ReadonlySet<string>,
  ): Promise<OwnerState> {
    const resource = this.resourceOf(owner);
    // An owner of an unknown or unread kind may exist: keep its dependents.
    if (resource === undefined || fresh?.has(groupResource(resource)) === false) return "solid";
    // Watch the owner's resource to observe its deletion.
    await this.custom.watch(groupResource(resource));
    const { namespace: own } = dependent.metadata;
    if (resource.namespaced && own === undefined) {
      this.reportNamespace(owner, dependent);
      return "unresolvable";
    }
    const namespace = resource.namespaced ? own! : "";
    let found = this.entry(groupResource(resource))?.informer.get(namespace, owner.name);
    if (found?.metadata.uid !== owner.uid) {
      try {
        if (fresh === undefined)
          found = await this.context.client.resource<KubeObject>(resource, namespace).get(owner.name);
      } catch (thrown) {
        if (!hasCode(thrown, "NotFound")) throw thrown;
      }
      if (found?.metadata.uid !== owner.uid) {
        const elsewhere = this.entry(groupResource(resource))?.informer.byIndex(BY_UID, owner.uid) ?? [];
        if (elsewhere.length > 0) this.reportNamespace(owner, dependent);
        return "absent";
      }
    }
    const waits = found.metadata.deletionTimestamp !== undefined && found.metadata.finalizers?.includes(FOREGROUND);
    return waits === true && owner.blockOwnerDeletion === true ? "waiting" : "solid";
  }

  /** Reports an invalid cross-namespace owner reference, using the same event as Kubernetes. */
  private reportNamespace({ apiVersion, kind, name, uid }: OwnerReference, dependent: KubeObject): void {
    const { namespace = "" } = dependent.metadata;
    const owner = `[${apiVersion}/${kind}, namespace: ${namespace}, name: ${name}, uid: ${uid}]`;
    const message = `ownerRef ${owner} does not exist in namespace "${namespace}"`;
    this.context.events.warning(dependent, "OwnerRefInvalidNamespace", message);
  }

  private async act(
    resource: ServedResource,
    object: KubeObject,
    action: GarbageAction,
    dependents: ReadonlyMap<KubeObject, ServedResource>,
  ): Promise<void> {
    const { name, namespace, uid, resourceVersion, finalizers = [] } = object.metadata;
    const api = this.context.client.resource<KubeObject>(resource, namespace);
    const body = (change: object): object => ({ metadata: { uid, resourceVersion, ...change } });
    try {
      switch (action.type) {
        case "delete": {
          // The preconditions protect an object that has been orphaned or adopted since it was cached.
          const preconditions = { uid: uid!, resourceVersion: resourceVersion! };
          await api.delete(name, { preconditions, propagationPolicy: action.propagationPolicy });
          this.context.log.debug("deleted an object without owners", {
            key: `${groupResource(resource)}/${namespace ?? ""}/${name}`,
          });
          return;
        }
        case "setOwners":
          await api.patch(name, { type: "merge", body: body({ ownerReferences: action.owners }) });
          return;
        case "dropFinalizer": {
          const others = finalizers.filter((one) => one !== action.finalizer);
          await api.patch(name, { type: "merge", body: body({ finalizers: others.length === 0 ? null : others }) });
          return;
        }
        case "orphan": {
          const [failure] = await inParallel(action.dependents, (dependent) =>
            this.orphan(dependents.get(dependent)!, dependent, uid),
          );
          if (failure !== undefined) throw failure;
          return;
        }
      }
    } catch (thrown) {
      if (!hasCode(thrown, "NotFound")) throw thrown;
    }
  }

  private async orphan(resource: ServedResource, dependent: KubeObject, owner: string | undefined): Promise<void> {
    const { name, namespace, uid, resourceVersion, ownerReferences = [] } = dependent.metadata;
    const others = ownerReferences.filter((one) => one.uid !== owner);
    const metadata = { uid, resourceVersion, ownerReferences: others.length === 0 ? null : others };
    await this.context.client
      .resource<KubeObject>(resource, namespace)
      .patch(name, { type: "merge", body: { metadata } });
  }
}

function addIndexes({ informer }: Collected): void {
  informer.addIndex(BY_OWNER, ({ metadata }) =>
    (metadata.ownerReferences ?? []).flatMap((owner) => ownerIndex(owner, metadata.namespace)),
  );
  informer.addIndex(BY_UID, ({ metadata }) => [metadata.uid ?? ""]);
}

interface Found {
  readonly resource: ServedResource;
  readonly object: KubeObject;
}

/**
 * Returns the `<namespace>/<uid>` index keys for an owner reference. A namespaced owner is always in the dependent's
 * namespace. A custom kind's scope may be unknown, so it is indexed under both scopes. Empty for a namespaced owner of
 * a cluster-scoped object.
 */
function ownerIndex({ apiVersion, kind, uid }: OwnerReference, namespace: string | undefined): string[] {
  const isNamespaced = resourceForKind(apiVersion, kind)?.namespaced;
  const clusterScoped = isNamespaced === true ? [] : [`/${uid}`];
  return isNamespaced === false || namespace === undefined ? clusterScoped : [...clusterScoped, `${namespace}/${uid}`];
}

/** Whether an object is terminating and still has a garbage collector finalizer. */
function isHeld(object: KubeObject | undefined): boolean {
  if (object?.metadata.deletionTimestamp === undefined) return false;
  return object.metadata.finalizers?.some((one) => one === FOREGROUND || one === ORPHAN) ?? false;
}

function sameOwners(a: readonly OwnerReference[], b: readonly OwnerReference[] = []): boolean {
  return a.length === b.length && a.every((owner, i) => owner.uid === b[i]?.uid);
}
