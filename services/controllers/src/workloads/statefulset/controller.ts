import {
  CONTROLLERREVISIONS,
  type ControllerRevision,
  PERSISTENTVOLUMECLAIMS,
  type PersistentVolumeClaim,
  type Pod,
  type PodTemplateSpec,
  type Resource,
  STATEFULSETS,
  type StatefulSet,
  keyOf,
} from "@trireme/api";
import { errorFrom, ignoring } from "@trireme/base";
import { replicatedClaimOf, standbysNameOf } from "@trireme/contracts";
import { type ControllerContext, combineSubscriptions } from "../../shared/context.ts";
import { controllerOf, controllerReference, withKind } from "../../shared/ownership.ts";
import { inParallel } from "../../shared/parallel.ts";
import { inheritCompletion, withCompletion } from "../completion.ts";
import { PodController, type SyncResult } from "../pod-controller.ts";
import {
  REVISION_LABEL,
  decideRevisions,
  applyRevisions,
  revisionHash,
  revisionName,
  templateOf,
} from "../revisions.ts";
import { claimsOf, isClaimOf, isCondemned, ownersOf, volumesOf } from "./claims.ts";
import { decideStatefulSet, ordinalOf, rangeOf } from "./decide.ts";

/** Label that holds a ControllerRevision's hash. */
const HASH_LABEL = "controller.kubernetes.io/hash";

/** Runs the pods of each StatefulSet, with stable names and claims. */
export class StatefulSetController extends PodController<StatefulSet> {
  readonly name = "statefulset";
  readonly workers = 4;

  constructor(context: ControllerContext) {
    super(context, STATEFULSETS, context.caches.statefulSets);
  }

  override watch(enqueue: (key: string) => void): () => void {
    return combineSubscriptions(
      super.watch(enqueue),
      this.context.caches.serviceAccounts.onChange(({ object: { metadata } }) => {
        for (const set of this.informer.list(metadata.namespace))
          if (standbysNameOf(set.metadata.name) === metadata.name) enqueue(keyOf(set));
      }),
      this.context.caches.claims.onChange(({ object }) => {
        for (const set of this.informer.list(object.metadata.namespace))
          if (isClaimOf(set, object)) enqueue(keyOf(set));
      }),
    );
  }

  protected async sync(set: StatefulSet, pods: readonly Pod[]): Promise<SyncResult> {
    const updateRevision = revisionName(set, this.context.caches.revisions.list(set.metadata.namespace));
    const observed = { set, updateRevision, pods, isLost: this.isNodeLost };
    const { actions, status, requeueAfterMs } = decideStatefulSet(observed, this.context.clock.now());
    if (set.metadata.deletionTimestamp === undefined) {
      await this.updateRevisions(set, pods);
      await this.updateClaimOwners(set, pods);
    }
    await this.updateOwnerReferences(set, actions);
    const [failure] = await inParallel(actions, async (action) => {
      if (action.type === "delete") await this.deletePod(set, action.pod);
      if (action.type === "create") await this.create(set, action.ordinal, action.revision);
    });
    const updated = pods.filter(({ metadata }) => metadata.labels?.[REVISION_LABEL] === updateRevision);
    return { status: withCompletion(status, set, updated, this.context.clock.now()), failure, requeueAfterMs };
  }

  private async updateRevisions(set: StatefulSet, pods: readonly Pod[]): Promise<void> {
    const labels = pods.map((pod) => pod.metadata.labels?.[REVISION_LABEL]);
    const used = [...labels, set.status?.currentRevision].filter((one) => one !== undefined);
    const existing = this.context.caches.revisions.list(set.metadata.namespace);
    const history = decideRevisions(set, existing, new Set(used));
    const hash = { [HASH_LABEL]: revisionHash(set, existing) };
    await applyRevisions(this.context.client, STATEFULSETS as Resource, set, hash, history);
  }

  private async create(set: StatefulSet, ordinal: number, revision: string): Promise<void> {
    const { name, namespace = "" } = set.metadata;
    // The members controller creates the account, and reports why it cannot.
    if (replicatedClaimOf(set) && !this.context.caches.serviceAccounts.get(namespace, standbysNameOf(name))) return;
    const claims = claimsOf(set, ordinal);
    const podName = `${set.metadata.name}-${ordinal}`;
    const condemned = claims
      .flatMap(({ metadata }) => this.context.caches.claims.get(metadata.namespace ?? "", metadata.name) ?? [])
      .find((claim) => isCondemned(claim, podName));
    if (condemned !== undefined) {
      const message = `Pod ${podName} is created once its previous claim ${condemned.metadata.name} has been deleted`;
      return this.context.events.normal(withKind(STATEFULSETS, set), "WaitingForClaimDeletion", message);
    }
    try {
      for (const claim of claims) await this.ensureClaim(set, claim, ordinal);
      const pod = podOf(set, await this.templateFor(set, revision), ordinal, revision);
      await this.createPod(set, inheritCompletion(pod, set));
    } catch (thrown) {
      const error = errorFrom(thrown);
      // AlreadyExists: the previous pod with this name is not in the cache. Retry without emitting an event.
      if (error.code !== "AlreadyExists" && !this.reportCreateFailure(set, error)) return;
      throw error;
    }
  }

  /** Creates a PVC if it does not exist. It usually does, because PVCs outlive their pods. */
  private async ensureClaim(set: StatefulSet, claim: PersistentVolumeClaim, ordinal: number): Promise<void> {
    const { name, namespace = "" } = claim.metadata;
    if (this.context.caches.claims.get(namespace, name) !== undefined) return;
    const api = this.context.client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace);
    const created = await ignoring("AlreadyExists", api.create(claim));
    if (created === undefined) return;
    const message = `create Claim ${name} Pod ${set.metadata.name}-${ordinal} in StatefulSet ${set.metadata.name} success`;
    this.context.events.normal(withKind(STATEFULSETS, set), "SuccessfulCreate", message);
  }

  /** Updates PVC owner references. Must run before scale-down deletes any pods. */
  private async updateClaimOwners(set: StatefulSet, pods: readonly Pod[]): Promise<void> {
    if ((set.spec.volumeClaimTemplates ?? []).length === 0) return;
    const { start, end } = rangeOf(set);
    for (const pod of pods) {
      const ordinal = ordinalOf(set, pod);
      if (ordinal === undefined || controllerOf(pod)?.uid !== set.metadata.uid) continue;
      for (const desired of claimsOf(set, ordinal)) {
        const claim = this.context.caches.claims.get(desired.metadata.namespace ?? "", desired.metadata.name);
        // Recreate a deleted PVC that an unscheduled pod is waiting for.
        if (claim === undefined && !pod.spec.nodeName) await this.ensureClaim(set, desired, ordinal);
        if (claim === undefined || claim.metadata.deletionTimestamp !== undefined) continue;
        const ownerReferences = ownersOf(set, pod, ordinal < start || ordinal >= end, claim);
        // An owner reference lets the garbage collector delete the claim.
        if (ownerReferences === undefined || !this.mayDestroy(set)) continue;
        const { name, namespace, uid, resourceVersion } = claim.metadata;
        const body = { metadata: { uid, resourceVersion, ownerReferences } };
        const api = this.context.client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace);
        await ignoring("NotFound", api.patch(name, { type: "merge", body }));
      }
    }
  }

  private async templateFor(set: StatefulSet, revision: string): Promise<PodTemplateSpec> {
    const { namespace = "" } = set.metadata;
    if (revision === revisionName(set, this.context.caches.revisions.list(namespace))) return set.spec.template;
    const existing = this.context.caches.revisions.get(namespace, revision);
    return templateOf(
      existing ??
        (await this.context.client.resource<ControllerRevision>(CONTROLLERREVISIONS, namespace).get(revision)),
    );
  }
}

function podOf(set: StatefulSet, template: PodTemplateSpec, ordinal: number, revision: string): Pod {
  const name = `${set.metadata.name}-${ordinal}`;
  const { annotations, finalizers } = template.metadata ?? {};
  const { serviceName = "" } = set.spec;
  const volumes = volumesOf(set, template.spec?.volumes ?? [], ordinal);
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      name,
      namespace: set.metadata.namespace ?? "",
      labels: {
        ...template.metadata?.labels,
        [REVISION_LABEL]: revision,
        "statefulset.kubernetes.io/pod-name": name,
        "apps.kubernetes.io/pod-index": String(ordinal),
      },
      ...(annotations === undefined ? {} : { annotations }),
      ...(finalizers === undefined ? {} : { finalizers }),
      ownerReferences: [controllerReference(STATEFULSETS, set)],
    },
    spec: {
      ...template.spec,
      ...(volumes.length === 0 ? {} : { volumes }),
      hostname: name,
      ...(serviceName === "" ? {} : { subdomain: serviceName }),
    },
  };
}
