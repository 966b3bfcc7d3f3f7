import {
  type KubeObject,
  type LabelSelector,
  PODS,
  type Pod,
  type Resource,
  keyOf,
  labelSelectorMatches,
  splitKey,
} from "@trireme/api";
import { type TriremeError, errorFrom, hasCode, ignoring } from "@trireme/base";
import type { CachedResource, Informer } from "@trireme/controller";
import { isMemberHeartbeat } from "@trireme/contracts";
import { canonical } from "../shared/canonical.ts";
import {
  BY_NODE,
  BY_UID,
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  claimable,
  controllerKey,
  combineSubscriptions,
} from "../shared/context.ts";
import { Expectations, STALE_CACHE_REQUEUE_MS } from "../shared/expectations.ts";
import { Freshness, cacheOf } from "../shared/freshness.ts";
import { controllerOf, controllerReference, isLost, withKind } from "../shared/ownership.ts";
import { inParallel, slowStart } from "../shared/parallel.ts";

/** An object that controls pods. */
export interface PodOwner extends KubeObject {
  readonly spec: object;
  readonly status?: unknown;
}

/** Result of {@link PodController.sync}. */
export interface SyncResult {
  readonly status: object;
  /** An error to throw once the status has been written. */
  readonly failure: TriremeError | undefined;
  readonly requeueAfterMs: number | undefined;
}

interface PodAction {
  readonly type: string;
  readonly pod?: Pod;
}

/** Base class for controllers that own pods. An object is synced only once its expectations are satisfied. */
export abstract class PodController<T extends PodOwner> implements ReconcilerSpec {
  abstract readonly name: string;
  abstract readonly workers: number;
  protected readonly context: ControllerContext;
  private readonly freshness: Freshness;
  protected readonly informer: Informer<T>;
  private readonly resource: Resource<T>;
  private readonly expectations = new Expectations();

  constructor(context: ControllerContext, resource: Resource<T>, informer: Informer<T>) {
    this.context = context;
    this.freshness = new Freshness(context);
    this.resource = resource;
    this.informer = informer;
  }

  /** Creates, deletes, adopts and releases pods for `owner`. `pods` contains its own pods and any orphans. */
  protected abstract sync(owner: T, pods: readonly Pod[]): Promise<SyncResult>;

  reconcile(key: string): Promise<Outcome | void> {
    return this.freshness.run(key, () => this.reconcileOnce(key));
  }

  private async reconcileOnce(key: string): Promise<Outcome | void> {
    const { namespace, name } = splitKey(key);
    const owner = this.informer.get(namespace, name);
    if (owner === undefined) return this.expectations.forget(key);
    const { pods } = this.context.caches;
    const isGone = (uid: string): boolean =>
      pods.byIndex(BY_UID, uid).every((pod) => pod.metadata.deletionTimestamp !== undefined);
    if (!this.expectations.met(key, isGone)) return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
    const { status, failure, requeueAfterMs } = await this.sync(owner, claimable(pods, owner));
    if (this.freshness.willRepeat(key)) return;
    if (canonical(status) !== canonical(owner.status ?? {})) {
      const api = this.context.client.resource<T>(this.resource, namespace);
      const written = await api.updateStatus({ ...withKind(this.resource, owner), status });
      this.expectations.wrote(key, this.informer, written);
      this.onStatusWritten(owner, written);
    }
    if (failure !== undefined) throw failure;
    return requeueAfterMs === undefined ? undefined : { requeueAfterMs };
  }

  protected selectorOf({ spec }: T): LabelSelector | undefined {
    return (spec as { readonly selector?: LabelSelector }).selector;
  }

  /** Returns the cached objects from which the actions for `owner` are derived. */
  protected sourcesOf(owner: T): CachedResource[] {
    const pods = { resource: PODS, informer: this.context.caches.pods, namespace: owner.metadata.namespace };
    return [cacheOf(this.resource, this.informer, owner), { ...pods, selector: this.selectorOf(owner) }];
  }

  /** See {@link Freshness.allows}. */
  protected mayDestroy(owner: T): boolean {
    return this.freshness.allows(keyOf(owner), this.sourcesOf(owner));
  }

  /** Called after a changed status has been written, e.g. to report it as events. */
  protected onStatusWritten(_before: T, _after: T): void {}

  /** Whether a node's agent has stopped reporting. */
  protected readonly isNodeLost = (node: string): boolean => isLost(this.context.caches.nodes.get("", node));

  /** Creates one pod per item using slow start. Returns the first error, unless the namespace is terminating. */
  protected async createPods<I>(
    owner: T,
    items: readonly I[],
    podOf: (item: I) => Pod,
  ): Promise<TriremeError | undefined> {
    const remaining = items.values();
    const [error] = await slowStart(items.length, () => this.createPod(owner, podOf(remaining.next().value as I)));
    return error !== undefined && this.reportCreateFailure(owner, error) ? error : undefined;
  }

  /** Creates a pod whose name is already set. */
  protected async createPod(owner: T, pod: Pod): Promise<void> {
    const created = await this.createOnce(owner, pod);
    this.expectations.wrote(keyOf(owner), this.context.caches.pods, created);
    this.recordEvent(owner, "SuccessfulCreate", `Created pod: ${created.metadata.name}`);
  }

  /** Reports a failed creation. Returns false if the namespace is terminating, which makes the failure irrelevant. */
  protected reportCreateFailure(owner: T, error: TriremeError): boolean {
    if (error.code === "Fenced" || error.code === "Unknown") return true;
    const { caches, events } = this.context;
    const namespace = caches.namespaces.get("", owner.metadata.namespace ?? "");
    if (namespace?.metadata.deletionTimestamp !== undefined) return false;
    events.warning(withKind(this.resource, owner), "FailedCreate", `Error creating: ${error.message}`);
    return true;
  }

  /** Executes the `delete` actions. Returns the first error. */
  protected async deletePods(owner: T, actions: readonly PodAction[]): Promise<TriremeError | undefined> {
    const pods = actions.flatMap(({ type, pod }) => (type === "delete" && pod !== undefined ? [pod] : []));
    const [error] = await inParallel(pods, (pod) => this.deletePod(owner, pod));
    return error;
  }

  protected async deletePod(owner: T, pod: Pod): Promise<void> {
    if (!this.mayDestroy(owner)) return;
    const key = keyOf(owner);
    const { name, namespace, uid = "" } = pod.metadata;
    this.expectations.deleting(key, uid);
    try {
      await this.context.client.resource<Pod>(PODS, namespace).delete(name, { preconditions: { uid } });
      this.recordEvent(owner, "SuccessfulDelete", `Deleted pod: ${name}`);
    } catch (thrown) {
      // NotFound or a UID conflict means the pod is gone.
      if (hasCode(thrown, "NotFound") || hasCode(thrown, "Conflict")) return;
      // The next deletion waits for fresh caches, which show whether this one took effect.
      this.expectations.deletionFailed(key, uid);
      throw thrown;
    }
  }

  /** Executes the `adopt` and `release` actions. */
  protected async updateOwnerReferences(owner: T, actions: readonly PodAction[]): Promise<void> {
    for (const { type, pod } of actions) {
      if (pod === undefined) continue;
      if (type === "adopt") await this.adopt(owner, pod);
      else if (type === "release") {
        const others = (pod.metadata.ownerReferences ?? []).filter((one) => one.uid !== owner.metadata.uid);
        await this.patchMetadata(owner, pod, { ownerReferences: others.length === 0 ? null : others });
      }
    }
  }

  private async adopt(owner: T, pod: Pod): Promise<void> {
    const { name, namespace = "", uid } = owner.metadata;
    // The cache may be stale: an owner that is terminating or was recreated must not adopt.
    const live = await ignoring("NotFound", this.context.client.resource<T>(this.resource, namespace).get(name));
    if (live?.metadata.uid !== uid || live?.metadata.deletionTimestamp !== undefined) return;
    const owners = [...(pod.metadata.ownerReferences ?? []), controllerReference(this.resource, owner)];
    await this.patchMetadata(owner, pod, { ownerReferences: owners });
  }

  /** Enqueues an owner when it or any of its pods changes, or when a pod's node is lost or recovers. */
  watch(enqueue: (key: string) => void): () => void {
    const { caches } = this.context;
    return combineSubscriptions(
      this.informer.onChange(({ key }) => enqueue(key)),
      caches.pods.onChange(({ object, old }) => {
        if (isMemberHeartbeat(object, old)) return;
        for (const pod of old === undefined ? [object] : [object, old]) this.ownersOf(pod).forEach(enqueue);
      }),
      caches.nodes.onChange(({ object, old }) => {
        if (old === undefined || isLost(old) === isLost(object)) return;
        for (const pod of caches.pods.byIndex(BY_NODE, object.metadata.name)) this.ownersOf(pod).forEach(enqueue);
      }),
    );
  }

  private recordEvent(owner: T, reason: string, message: string): void {
    this.context.events.normal(withKind(this.resource, owner), reason, message);
  }

  private async createOnce(owner: T, pod: Pod): Promise<Pod> {
    try {
      return await this.context.client.resource<Pod>(PODS, owner.metadata.namespace).create(pod);
    } catch (thrown) {
      // The pod may have been created. Wait for fresh caches, or the next reconciliation would create a duplicate.
      if (hasCode(thrown, "Unknown") || errorFrom(thrown).retryable)
        this.freshness.require(keyOf(owner), this.sourcesOf(owner));
      throw thrown;
    }
  }

  /** Replaces fields of a pod's metadata. Fails with Conflict if the pod has changed. */
  protected async patchMetadata(owner: T, pod: Pod, fields: object): Promise<void> {
    const { name, namespace, uid, resourceVersion } = pod.metadata;
    const body = { metadata: { uid, resourceVersion, ...fields } };
    const patch = this.context.client.resource<Pod>(PODS, namespace).patch(name, { type: "merge", body });
    const patched = await ignoring("NotFound", patch);
    if (patched !== undefined) this.expectations.wrote(keyOf(owner), this.context.caches.pods, patched);
  }

  private ownersOf(pod: Pod): string[] {
    const owner = controllerKey(pod, this.resource);
    if (owner !== undefined) return [owner];
    if (controllerOf(pod) !== undefined) return [];
    return this.informer
      .list(pod.metadata.namespace)
      .filter((owner) => {
        const selector = this.selectorOf(owner);
        return selector !== undefined && labelSelectorMatches(selector, pod.metadata.labels);
      })
      .map(keyOf);
  }
}
