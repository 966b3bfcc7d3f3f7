import {
  type KubeObject,
  NAMESPACES,
  type Namespace,
  PODS,
  type Pod,
  RESOURCES,
  type Resource,
  groupResource,
  splitKey,
} from "@trireme/api";
import { errorFrom, hasCode, ignoring } from "@trireme/base";
import { MANIFEST_MANAGER } from "@trireme/contracts";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { type ServedResource, discoverCustomResources } from "../../shared/custom-resources.ts";
import { canonical } from "../../shared/canonical.ts";
import { withKind } from "../../shared/ownership.ts";
import { inParallel } from "../../shared/parallel.ts";
import { type Remaining, conditionsOf } from "./decide.ts";

// Requeue delay while the namespace still has objects. A pod deletion requeues it sooner.
const EMPTYING_REQUEUE_MS = 1_000;
/** Time that a client has to delete the other objects of a manifest after its Namespace, as in Kubernetes. */
const MANIFEST_GRACE_MS = 5_000;
const FINALIZER = "kubernetes";

const BUILT_IN: readonly ServedResource[] = RESOURCES.filter((resource) => resource.namespaced);

/** Deletes the content of terminating namespaces, then removes their finalizer. */
export class NamespaceController implements ReconcilerSpec {
  readonly name = "namespace";
  readonly workers = 4;
  private readonly context: ControllerContext;

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    return combineSubscriptions(
      this.context.caches.namespaces.onChange(({ type, key, object }) => {
        if (type !== "deleted" && object.metadata.deletionTimestamp !== undefined) enqueue(key);
      }),
      this.context.caches.pods.onChange(({ type, object }) => {
        const namespace = object.metadata.namespace ?? "";
        const isTerminating =
          this.context.caches.namespaces.get("", namespace)?.metadata.deletionTimestamp !== undefined;
        if (type === "deleted" && isTerminating) enqueue(`/${namespace}`);
      }),
    );
  }

  async reconcile(key: string): Promise<Outcome | void> {
    const { name } = splitKey(key);
    const namespace = this.context.caches.namespaces.get("", name);
    if (namespace?.metadata.deletionTimestamp === undefined) return;
    if (!(namespace.spec?.finalizers ?? []).includes(FINALIZER)) return;
    // The cache may still have a namespace that was removed, and whose name a new one has taken.
    const current = await ignoring("NotFound", this.context.client.resource<Namespace>(NAMESPACES).get(name));
    if (current?.metadata.uid !== namespace.metadata.uid) return;
    // The absolute value bounds the wait if the clock of the apiserver is ahead.
    const age = Math.abs(this.context.clock.now() - Date.parse(namespace.metadata.deletionTimestamp));
    const remaining = await this.deleteContent(name, age < MANIFEST_GRACE_MS);
    const failure = remaining.find((one) => one.failure !== undefined)?.failure;
    if (remaining.every(isEmpty)) {
      await this.finalize(name, namespace.metadata.uid);
      this.context.log.info("deleted namespace content", { namespace: name });
      return;
    }
    await this.writeConditions(namespace, remaining);
    if (failure !== undefined) throw failure;
    return { requeueAfterMs: EMPTYING_REQUEUE_MS };
  }

  /**
   * Deletes the pods, and everything else once they are gone, so that no pod runs without its NetworkPolicies. Uses
   * live lists, since a stale cache cannot prove that the namespace is empty.
   */
  private async deleteContent(namespace: string, isInGrace: boolean): Promise<Remaining[]> {
    const empty = async (resources: readonly ServedResource[]): Promise<Remaining[]> => {
      const found = await Promise.all(resources.map((resource) => this.list(resource, namespace)));
      // `kubectl delete -f` would fail with NotFound.
      if (isInGrace && found.some(({ objects }) => objects.some(isFromManifest))) return found;
      // Resources can be deleted concurrently because nothing can be created in a terminating namespace.
      return Promise.all(found.map(async (one) => (one.failure ? one : this.deleteAll(one, namespace))));
    };
    const pods = await empty([PODS as Resource]);
    return pods.every(isEmpty) ? empty(await this.resources()) : pods;
  }

  /** Returns all namespaced resources, with a single version of each custom resource. */
  private async resources(): Promise<readonly ServedResource[]> {
    const custom = (await discoverCustomResources(this.context.client)).filter(({ namespaced }) => namespaced);
    return [...BUILT_IN, ...new Map(custom.map((one) => [groupResource(one), one])).values()];
  }

  /** A resource that cannot be listed, as without its conversion webhook, must not keep the others. */
  private async list(resource: ServedResource, namespace: string): Promise<Remaining> {
    try {
      return { resource, objects: (await this.context.client.resource<KubeObject>(resource, namespace).list()).items };
    } catch (thrown) {
      return { resource, objects: [], failure: errorFrom(thrown) };
    }
  }

  /** Deletes objects of one resource. Returns those that still exist. */
  private async deleteAll({ resource, objects: items }: Remaining, namespace: string): Promise<Remaining> {
    const api = this.context.client.resource<KubeObject>(resource, namespace);
    const objects: KubeObject[] = [];
    const [failure] = await inParallel(items, async (object) => {
      const { name, uid, deletionTimestamp } = object.metadata;
      if (deletionTimestamp !== undefined) {
        objects.push(object);
        return;
      }
      try {
        await api.delete(name, {
          ...(uid === undefined ? {} : { preconditions: { uid } }),
          propagationPolicy: "Background",
        });
      } catch (thrown) {
        if (hasCode(thrown, "NotFound")) return;
        throw thrown;
      }
      if (deletesGracefully(resource, object)) objects.push(object);
    });
    return { resource, objects, failure };
  }

  /** Reports the remaining content in the namespace's conditions. */
  private async writeConditions(namespace: Namespace, remaining: readonly Remaining[]): Promise<void> {
    const { status } = namespace;
    const conditions = conditionsOf(remaining, status?.conditions ?? [], this.context.clock.now());
    if (canonical(conditions) === canonical(status?.conditions)) return;
    try {
      const api = this.context.client.resource<Namespace>(NAMESPACES);
      await api.updateStatus({ ...withKind(NAMESPACES, namespace), status: { ...status, conditions } });
    } catch (thrown) {
      // Safe to ignore: the namespace is reconciled again in a second.
      if (!hasCode(thrown, "Conflict") && !hasCode(thrown, "NotFound")) throw thrown;
    }
  }

  private async finalize(name: string, uid: string | undefined): Promise<void> {
    const api = this.context.client.resource<Namespace>(NAMESPACES);
    try {
      const live = await api.get(name);
      if (live.metadata.uid !== uid || live.metadata.deletionTimestamp === undefined) return;
      const finalizers = (live.spec?.finalizers ?? []).filter((one) => one !== FINALIZER);
      const next = { ...withKind(NAMESPACES, live), spec: { ...live.spec, finalizers } };
      await api.subresource("PUT", name, "finalize", next);
    } catch (thrown) {
      if (!hasCode(thrown, "NotFound")) throw thrown;
    }
  }
}

const isEmpty = ({ objects, failure }: Remaining): boolean => objects.length === 0 && failure === undefined;

/** Whether kubectl wrote the object or `tri` applied it. The objects of projects and copies have other managers. */
function isFromManifest({ metadata: { managedFields = [] } }: KubeObject): boolean {
  return managedFields.some(
    ({ manager = "", operation }) =>
      manager.startsWith("kubectl") || (manager === MANIFEST_MANAGER && operation === "Apply"),
  );
}

/** Whether an object continues to exist after its deletion was requested. */
function deletesGracefully(resource: ServedResource, object: KubeObject): boolean {
  if ((object.metadata.finalizers ?? []).length > 0) return true;
  return groupResource(resource) === "pods" && ((object as Pod).spec.nodeName ?? "") !== "";
}
