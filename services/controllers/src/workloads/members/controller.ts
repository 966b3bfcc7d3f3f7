import { randomBytes } from "node:crypto";
import {
  type KubeObject,
  PODDISRUPTIONBUDGETS,
  type Resource,
  SECRETS,
  SERVICEACCOUNTS,
  STATEFULSETS,
  type StatefulSet,
  keyOf,
  splitKey,
} from "@trireme/api";
import { errorFrom } from "@trireme/base";
import type { Change, Informer } from "@trireme/controller";
import {
  PASSWORD_KEY,
  holderOf,
  lastHolderOf,
  membershipOf,
  replicatedClaimOf,
  scopeLabelOf,
  standbysNameOf,
} from "@trireme/contracts";
import { type ControllerContext, type ReconcilerSpec, combineSubscriptions } from "../../shared/context.ts";
import { controllerReference, withKind } from "../../shared/ownership.ts";

const PASSWORD_BYTES = 24;

interface Provided {
  readonly resource: Resource;
  readonly informer: Informer<KubeObject>;
  readonly contentOf: (set: StatefulSet) => { readonly metadata?: object; readonly [field: string]: unknown };
}

/**
 * Creates the objects that the members of a StatefulSet need, and reports changes of its primary. It never changes an
 * object, so a tenant cannot make it overwrite one.
 */
export class MembersController implements ReconcilerSpec {
  readonly name = "members";
  readonly workers = 2;
  private readonly context: ControllerContext;
  private readonly provided: readonly Provided[];

  constructor(context: ControllerContext) {
    const { budgets, secrets, serviceAccounts } = context.caches;
    this.context = context;
    // The claim owns the Secret and the account. The password is also in the data, which outlives the StatefulSet,
    // and members that are stopping need their tokens to release the lock.
    this.provided = [
      {
        resource: SECRETS as Resource,
        informer: secrets,
        contentOf: () => ({
          immutable: true,
          stringData: { [PASSWORD_KEY]: randomBytes(PASSWORD_BYTES).toString("hex") },
        }),
      },
      { resource: SERVICEACCOUNTS as Resource, informer: serviceAccounts, contentOf: () => ({}) },
      {
        resource: PODDISRUPTIONBUDGETS as Resource,
        informer: budgets,
        contentOf: (set) => ({
          metadata: { ownerReferences: [controllerReference(STATEFULSETS, set)] },
          spec: { maxUnavailable: 1, selector: set.spec.selector },
        }),
      },
    ];
  }

  watch(enqueue: (key: string) => void): () => void {
    const { claims, endpoints, statefulSets } = this.context.caches;
    const onDeleted = ({ object: { metadata }, type }: Change<KubeObject>): void => {
      for (const set of type === "deleted" ? statefulSets.list(metadata.namespace) : [])
        if (standbysNameOf(set.metadata.name) === metadata.name) enqueue(keyOf(set));
    };
    return combineSubscriptions(
      statefulSets.onChange(({ key, object }) => replicatedClaimOf(object) !== undefined && enqueue(key)),
      ...this.provided.map(({ informer }) => informer.onChange(onDeleted)),
      claims.onChange(({ object: { metadata }, old }) => {
        for (const set of old === undefined ? statefulSets.list(metadata.namespace) : [])
          if (replicatedClaimOf(set) === metadata.name) enqueue(keyOf(set));
      }),
      endpoints.onChange((change) => this.reportPrimary(change)),
    );
  }

  async reconcile(key: string): Promise<void> {
    const { caches, client, events } = this.context;
    const { namespace, name: workload } = splitKey(key);
    const set = caches.statefulSets.get(namespace, workload);
    if (set === undefined || replicatedClaimOf(set) === undefined || set.metadata.deletionTimestamp) return;
    if (caches.namespaces.get("", namespace)?.metadata.deletionTimestamp) return;
    const claim = caches.claims.get(namespace, replicatedClaimOf(set)!)?.metadata;
    if (claim === undefined) return;
    const ownerReferences = [{ apiVersion: "v1", kind: "PersistentVolumeClaim", name: claim.name, uid: claim.uid! }];
    const name = standbysNameOf(workload);
    for (const { contentOf, informer, resource } of this.provided) {
      if (informer.get(namespace, name) !== undefined) continue;
      const content = contentOf(set);
      const object = withKind(resource, {
        ...content,
        metadata: { ownerReferences, ...content.metadata, name, namespace },
      });
      try {
        await client.resource(resource, namespace).create(object);
      } catch (thrown) {
        const { code, message } = errorFrom(thrown);
        if (code === "AlreadyExists") continue;
        if (code === "Forbidden")
          events.warning(withKind(STATEFULSETS, set), "FailedCreate", `Error creating: ${message}`);
        throw thrown;
      }
    }
  }

  private reportPrimary({ object: lock, old }: Change<KubeObject>): void {
    const { caches, events } = this.context;
    const { name, namespace = "" } = lock.metadata;
    const holder = holderOf(lock);
    const previous = lastHolderOf(old);
    if (old === undefined || scopeLabelOf(lock) !== name || holder === undefined || holder === previous) return;
    const pod = caches.pods.get(namespace, holder);
    const set = pod && caches.statefulSets.get(namespace, membershipOf(pod)?.workload ?? "");
    if (set === undefined) return;
    const message = `${holder} on ${pod!.spec.nodeName} is the primary${previous ? `, in place of ${previous}` : ""}`;
    events.normal(withKind(STATEFULSETS, set), "NewPrimary", message);
  }
}
