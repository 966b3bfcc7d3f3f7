import {
  DEPLOYMENTS,
  type Deployment,
  PODS,
  REPLICASETS,
  type ReplicaSet,
  isPodUnschedulable,
  keyOf,
  labelSelectorMatches,
  splitKey,
  templatesEqual,
} from "@trireme/api";
import { hasCode, ignoring } from "@trireme/base";
import { canonical } from "../../shared/canonical.ts";
import {
  controlledBy,
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  claimable,
  controllerKey,
  combineSubscriptions,
} from "../../shared/context.ts";
import { Expectations, STALE_CACHE_REQUEUE_MS } from "../../shared/expectations.ts";
import { Freshness, cacheOf } from "../../shared/freshness.ts";
import { controllerOf, controllerReference, isLost, withKind } from "../../shared/ownership.ts";
import { revisionOf } from "./annotations.ts";
import { type DeploymentAction, decideDeployment } from "./decide.ts";
import { replicasOf } from "./limits.ts";
import { rolledBack } from "./rollback.ts";

/** Rolls out and scales Deployments by managing their ReplicaSets. */
export class DeploymentController implements ReconcilerSpec {
  readonly name = "deployment";
  readonly workers = 8;
  private readonly context: ControllerContext;
  private readonly freshness: Freshness;
  private readonly expectations = new Expectations();

  constructor(context: ControllerContext) {
    this.context = context;
    this.freshness = new Freshness(context);
  }

  watch(enqueue: (key: string) => void): () => void {
    return combineSubscriptions(
      this.context.caches.deployments.onChange(({ key }) => enqueue(key)),
      this.context.caches.replicaSets.onChange(({ object, old }) => {
        for (const set of old === undefined ? [object] : [object, old]) {
          const owner = controllerKey(set, DEPLOYMENTS);
          if (owner !== undefined) enqueue(owner);
          else if (controllerOf(set) === undefined) for (const key of this.deploymentsOf(set)) enqueue(key);
        }
      }),
      // The Recreate strategy waits until all old pods are deleted, and a rolling update drops those without room.
      this.context.caches.pods.onChange(({ type, object }) => {
        const owner = type === "deleted" || isPodUnschedulable(object) ? controllerKey(object, REPLICASETS) : undefined;
        if (owner === undefined) return;
        const { namespace, name } = splitKey(owner);
        const set = this.context.caches.replicaSets.get(namespace, name);
        const key = set === undefined ? undefined : controllerKey(set, DEPLOYMENTS);
        if (key !== undefined) enqueue(key);
      }),
      this.context.caches.nodes.onChange(({ object, old }) => {
        if (!isLost(object) || isLost(old)) return;
        const waiting = this.context.caches.deployments.list().filter(({ spec }) => spec.strategy?.type === "Recreate");
        for (const one of waiting) enqueue(keyOf(one));
      }),
    );
  }

  /** Returns the keys of the Deployments whose selector matches a ReplicaSet. */
  private deploymentsOf(set: ReplicaSet): string[] {
    return this.context.caches.deployments
      .list(set.metadata.namespace)
      .filter((deployment) => labelSelectorMatches(deployment.spec.selector, set.metadata.labels))
      .map(keyOf);
  }

  reconcile(key: string): Promise<Outcome | void> {
    return this.freshness.run(key, () => this.reconcileOnce(key));
  }

  private async reconcileOnce(key: string): Promise<Outcome | void> {
    const { namespace, name } = splitKey(key);
    const deployment = this.context.caches.deployments.get(namespace, name);
    if (deployment === undefined) {
      this.expectations.forget(key);
      return;
    }
    if (!this.expectations.met(key)) return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
    const decision = decideDeployment(
      {
        deployment,
        replicaSets: claimable(this.context.caches.replicaSets, deployment),
        podsOf: (set) => controlledBy(this.context.caches.pods, set),
        isLost: (node) => isLost(this.context.caches.nodes.get("", node)),
      },
      this.context.clock.now(),
    );
    if (!this.mayExecute(deployment, decision.actions)) return;
    let current = deployment;
    let { status } = decision;
    for (const action of decision.actions) {
      const result = await this.act(key, current, action);
      if (result === "collision") status = { ...status, collisionCount: (status.collisionCount ?? 0) + 1 };
      else if (result !== undefined) current = result;
    }
    if (canonical(status) !== canonical(deployment.status)) {
      const written = await this.context.client
        .resource<Deployment>(DEPLOYMENTS, namespace)
        .updateStatus({ ...withKind(DEPLOYMENTS, current), status });
      this.expectations.wrote(key, this.context.caches.deployments, written);
    }
    return decision.requeueAfterMs === undefined ? undefined : { requeueAfterMs: decision.requeueAfterMs };
  }

  /** Scaling down needs fresh caches. With Recreate, so does scaling up, which requires that no old pod exists. */
  private mayExecute(deployment: Deployment, actions: readonly DeploymentAction[]): boolean {
    const { deployments, replicaSets, pods } = this.context.caches;
    const isRecreate = deployment.spec.strategy?.type === "Recreate";
    const scalesDown = (action: DeploymentAction): boolean =>
      action.type === "update" && replicasOf(action.replicaSet) < replicasOf(action.before);
    if (!actions.some((action) => isRecreate || action.type === "delete" || scalesDown(action))) return true;
    const scope = { namespace: deployment.metadata.namespace, selector: deployment.spec.selector };
    return this.freshness.allows(keyOf(deployment), [
      cacheOf(DEPLOYMENTS, deployments, deployment),
      { resource: REPLICASETS, informer: replicaSets, ...scope },
      ...(isRecreate ? [{ resource: PODS, informer: pods, ...scope }] : []),
    ]);
  }

  /** Executes an action. Returns the Deployment if it changed, or "collision" if the new set's name is in use. */
  private async act(
    key: string,
    deployment: Deployment,
    action: DeploymentAction,
  ): Promise<Deployment | "collision" | undefined> {
    const { name, namespace = "" } = deployment.metadata;
    const sets = this.context.client.resource<ReplicaSet>(REPLICASETS, namespace);
    switch (action.type) {
      case "create":
        return await this.create(key, deployment, action.replicaSet);
      case "update": {
        const written = await sets.update(withKind(REPLICASETS, action.replicaSet));
        this.expectations.wrote(key, this.context.caches.replicaSets, written);
        this.recordScaling(deployment, action.before, action.replicaSet);
        return undefined;
      }
      case "delete": {
        const { name: old, uid = "", resourceVersion } = action.replicaSet.metadata;
        const preconditions = { uid, ...(resourceVersion === undefined ? {} : { resourceVersion }) };
        await ignoring("NotFound", sets.delete(old, { preconditions, propagationPolicy: "Background" }));
        this.context.log.debug("deleted old replica set", { key, replicaSet: old });
        return undefined;
      }
      case "rollback":
        return await this.rollBack(key, deployment, action.failed, action.target);
      case "annotate": {
        const body = { metadata: { uid: deployment.metadata.uid, annotations: action.annotations } };
        const patched = await this.context.client
          .resource<Deployment>(DEPLOYMENTS, namespace)
          .patch(name, { type: "merge", body });
        this.expectations.wrote(key, this.context.caches.deployments, patched);
        return patched;
      }
      case "adopt": {
        // The cache may be stale: a Deployment that is terminating or was recreated must not adopt.
        const live = await ignoring(
          "NotFound",
          this.context.client.resource<Deployment>(DEPLOYMENTS, namespace).get(name),
        );
        if (live?.metadata.uid !== deployment.metadata.uid || live?.metadata.deletionTimestamp !== undefined)
          return undefined;
        const owners = action.replicaSet.metadata.ownerReferences ?? [];
        await this.patchOwners(key, action.replicaSet, [...owners, controllerReference(DEPLOYMENTS, deployment)]);
        return undefined;
      }
      case "release": {
        const owners = action.replicaSet.metadata.ownerReferences ?? [];
        const others = owners.filter((owner) => owner.uid !== deployment.metadata.uid);
        await this.patchOwners(key, action.replicaSet, others.length === 0 ? null : others);
        return undefined;
      }
    }
  }

  private async rollBack(
    key: string,
    deployment: Deployment,
    failed: ReplicaSet,
    target: ReplicaSet,
  ): Promise<Deployment> {
    const { client, caches, events } = this.context;
    const restored = withKind(DEPLOYMENTS, rolledBack(deployment, target));
    // The resourceVersion precondition protects a template that a user has changed in the meantime.
    const written = await client.resource<Deployment>(DEPLOYMENTS, deployment.metadata.namespace).update(restored);
    this.expectations.wrote(key, caches.deployments, written);
    const cause = `revision ${revisionOf(failed)} (replica set ${failed.metadata.name}) exceeded its progress deadline`;
    events.warning(restored, "DeploymentRollback", `Rolled back to revision ${revisionOf(target)}: ${cause}`);
    return written;
  }

  private async create(key: string, deployment: Deployment, set: ReplicaSet): Promise<"collision" | undefined> {
    const sets = this.context.client.resource<ReplicaSet>(REPLICASETS, deployment.metadata.namespace);
    try {
      const created = await sets.create(set);
      this.expectations.wrote(key, this.context.caches.replicaSets, created);
    } catch (thrown) {
      if (!hasCode(thrown, "AlreadyExists")) {
        if (!hasCode(thrown, "Fenced")) {
          const why = thrown instanceof Error ? thrown.message : String(thrown);
          this.context.events.warning(
            withKind(DEPLOYMENTS, deployment),
            "ReplicaSetCreateError",
            `Failed to create new replica set "${set.metadata.name}": ${why}`,
          );
        }
        throw thrown;
      }
      const present = await sets.get(set.metadata.name);
      const isOurs = controllerOf(present)?.uid === deployment.metadata.uid;
      if (isOurs && templatesEqual(present.spec.template, deployment.spec.template)) {
        // An earlier attempt created the ReplicaSet, but the informer has not observed it yet.
        this.expectations.wrote(key, this.context.caches.replicaSets, present);
        return undefined;
      }
      this.context.log.info("replica set name already in use", { key, replicaSet: set.metadata.name });
      return "collision";
    }
    this.recordScaling(deployment, { ...set, spec: { ...set.spec, replicas: 0 } }, set);
    return undefined;
  }

  private async patchOwners(key: string, set: ReplicaSet, ownerReferences: readonly unknown[] | null): Promise<void> {
    const { name, namespace, uid, resourceVersion } = set.metadata;
    const body = { metadata: { uid, resourceVersion, ownerReferences } };
    const patch = this.context.client.resource<ReplicaSet>(REPLICASETS, namespace).patch(name, { type: "merge", body });
    const patched = await ignoring("NotFound", patch);
    if (patched !== undefined) this.expectations.wrote(key, this.context.caches.replicaSets, patched);
  }

  private recordScaling(deployment: Deployment, before: ReplicaSet, after: ReplicaSet): void {
    const from = replicasOf(before);
    const to = replicasOf(after);
    if (from === to) return;
    const verb = to > from ? "up" : "down";
    const message = `Scaled ${verb} replica set ${after.metadata.name} from ${from} to ${to}`;
    this.context.events.normal(withKind(DEPLOYMENTS, deployment), "ScalingReplicaSet", message);
  }
}
