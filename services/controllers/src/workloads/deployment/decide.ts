import {
  type Deployment,
  type DeploymentCondition,
  type DeploymentStatus,
  POD_TEMPLATE_HASH,
  type Pod,
  type ReplicaSet,
  STABLE_REPLICA_SET,
  findCondition,
  isPodTerminal,
  templatesEqual,
} from "@trireme/api";
import { DEPLOYMENTS } from "@trireme/api";
import { isComposeService, isLostSingleton } from "@trireme/contracts";
import { byAge, claim, controllerReference } from "../../shared/ownership.ts";
import {
  REVISION,
  byRevision,
  desiredReplicasOf,
  revisionOf,
  withReplicaAnnotations,
  withReplicas,
  withRevision,
} from "./annotations.ts";
import { isRollingUpdate, replicasOf } from "./limits.ts";
import { becameStable, rollbackTarget } from "./rollback.ts";
import {
  awaitsAllPods,
  newSetReplicas,
  scaleProportionally,
  scaleDownOldSets,
  withoutUnschedulable,
} from "./rolling.ts";
import { deploymentStatus, isComplete, isProgressStale } from "./status.ts";
import { templateHash } from "./template.ts";

/** Observed state of a Deployment. */
export interface DeploymentObserved {
  readonly deployment: Deployment;
  /** ReplicaSets in the namespace that the Deployment controls or may adopt. */
  readonly replicaSets: readonly ReplicaSet[];
  /** Returns the pods of a ReplicaSet, including terminating ones. */
  readonly podsOf: (replicaSet: ReplicaSet) => readonly Pod[];
  /** Whether a node's agent no longer reports. */
  readonly isLost?: (node: string) => boolean;
}

export type DeploymentAction =
  | { readonly type: "adopt"; readonly replicaSet: ReplicaSet }
  | { readonly type: "release"; readonly replicaSet: ReplicaSet }
  /** Creates a ReplicaSet. Increments the collision count if a set with a different template has the same name. */
  | { readonly type: "create"; readonly replicaSet: ReplicaSet }
  | { readonly type: "update"; readonly replicaSet: ReplicaSet; readonly before: ReplicaSet }
  | { readonly type: "delete"; readonly replicaSet: ReplicaSet }
  /** Restores the template of `target` in the Deployment. */
  | { readonly type: "rollback"; readonly failed: ReplicaSet; readonly target: ReplicaSet }
  /** Annotates the Deployment. */
  | { readonly type: "annotate"; readonly annotations: Readonly<Record<string, string>> };

export interface DeploymentDecision {
  readonly actions: readonly DeploymentAction[];
  readonly status: DeploymentStatus;
  readonly requeueAfterMs?: number;
}

/** The ReplicaSets of a Deployment, before or after the planned changes. */
interface Plan {
  readonly newSet: ReplicaSet | undefined;
  readonly old: readonly ReplicaSet[];
  readonly condition?: Pick<DeploymentCondition, "type" | "status" | "reason" | "message">;
  readonly rolling: boolean;
}

/** Returns the changes to a Deployment's ReplicaSets for this reconciliation, and its new status. */
export function decideDeployment(observed: DeploymentObserved, now: number): DeploymentDecision {
  const { deployment } = observed;
  const { owned, adopt, release } = claim(deployment, deployment.spec.selector, observed.replicaSets);
  const newSet = owned.toSorted(byAge).find((set) => templatesEqual(set.spec.template, deployment.spec.template));
  const old = owned.filter((set) => set !== newSet);
  const before: Plan = { newSet, old, rolling: false };
  if (adopt.length > 0 || release.length > 0) {
    // Adopt and release first: scaling depends on which sets belong to the Deployment. The writes requeue the key.
    const actions = [
      ...adopt.map((replicaSet) => ({ type: "adopt" as const, replicaSet })),
      ...release.map((replicaSet) => ({ type: "release" as const, replicaSet })),
    ];
    return { actions, ...statusAfter(deployment, before, now) };
  }
  if (deployment.metadata.deletionTimestamp !== undefined)
    return { actions: [], ...statusAfter(deployment, before, now) };
  const plan = planFor(observed, before);
  const end = statusAfter(deployment, plan, now);
  const actions = [...actionsOf(deployment, before, plan), ...cleanup(deployment, plan, end.status)];
  if (newSet === undefined) return { actions, ...end };
  const target = rollbackTarget(deployment, end.status, newSet, old);
  if (target !== undefined) return { actions: [{ type: "rollback", failed: newSet, target }], ...end };
  if (becameStable(deployment, end.status, newSet)) {
    actions.push({ type: "annotate", annotations: { [STABLE_REPLICA_SET]: newSet.metadata.name } });
  }
  return { actions, ...end };
}

function planFor(observed: DeploymentObserved, { newSet, old }: Plan): Plan {
  const { deployment } = observed;
  const paused = deployment.spec.paused === true;
  const known = newSet === undefined ? old : [...old, newSet];
  const condition = pauseCondition(deployment);
  if (paused || isScaling(deployment, known)) {
    const scaled = scale(deployment, newSet, old);
    const kept = newSet === undefined ? undefined : withRevision(scaled.get(newSet)!, nextRevision(old), deployment);
    return { newSet: kept, old: old.map((set) => scaled.get(set)!), rolling: false, ...(condition && { condition }) };
  }
  const plan = isRollingUpdate(deployment) ? rollingUpdate(observed, newSet, old) : recreate(observed, newSet, old);
  // The "resumed" condition restarts the progress deadline. If the plan sets its own condition, that one wins.
  return { ...(condition && { condition }), ...plan };
}

function rollingUpdate(observed: DeploymentObserved, newSet: ReplicaSet | undefined, old: readonly ReplicaSet[]): Plan {
  const { deployment, podsOf } = observed;
  const placed = isComposeService(deployment)
    ? old.map((set) => withoutUnschedulable(deployment, set, podsOf(set)))
    : old;
  const current = newSet ?? newReplicaSet(deployment, nextRevision(old));
  const revised = withRevision(current, nextRevision(old), deployment);
  const grown = withReplicas(revised, newSetReplicas(deployment, revised, old), deployment);
  return {
    newSet: grown,
    old: scaleDownOldSets(deployment, grown, placed, awaitsAllPods(deployment, grown, newSet ? podsOf(newSet) : [])),
    rolling: true,
    ...progressCondition(deployment, newSet, grown),
  };
}

function recreate(observed: DeploymentObserved, newSet: ReplicaSet | undefined, old: readonly ReplicaSet[]): Plan {
  const { deployment, isLost = () => false } = observed;
  const stopped = old.map((set) => withReplicas(set, 0, deployment));
  const runs = (pod: Pod): boolean => !isPodTerminal(pod) && !isLostSingleton(pod, isLost);
  const oldPodsRun = old.some((set) => observed.podsOf(set).some(runs));
  if (old.some((set) => replicasOf(set) > 0) || oldPodsRun) {
    // Two versions must never run concurrently: create the new set once the last old pod is gone.
    return { newSet, old: stopped, rolling: true };
  }
  const current = newSet ?? newReplicaSet(deployment, nextRevision(old));
  const revised = withRevision(current, nextRevision(old), deployment);
  const grown = withReplicas(revised, replicasOf(deployment), deployment);
  return { newSet: grown, old, rolling: true, ...progressCondition(deployment, newSet, grown) };
}

/** Scales the ReplicaSets after a change to `spec.replicas`, whether or not a rollout is in progress. */
function scale(
  deployment: Deployment,
  newSet: ReplicaSet | undefined,
  old: readonly ReplicaSet[],
): ReadonlyMap<ReplicaSet, ReplicaSet> {
  const all = newSet === undefined ? old : [...old, newSet];
  const scaled = new Map(all.map((set) => [set, set]));
  const active = all.filter((set) => replicasOf(set) > 0);
  const single =
    active.length === 0 ? (newSet ?? old.toSorted(byAge).at(-1)) : active.length === 1 ? active[0] : undefined;
  const desired = replicasOf(deployment);
  if (single !== undefined) {
    scaled.set(single, withReplicaAnnotations(withReplicas(single, desired, deployment), deployment));
  } else if (newSet !== undefined && isSaturated(deployment, newSet)) {
    for (const set of active) if (set !== newSet) scaled.set(set, withReplicas(set, 0, deployment));
  } else if (isRollingUpdate(deployment)) {
    const proportional = scaleProportionally(deployment, active);
    for (const [i, set] of active.entries()) scaled.set(set, withReplicaAnnotations(proportional[i]!, deployment));
  }
  return scaled;
}

function isSaturated(deployment: Deployment, newSet: ReplicaSet): boolean {
  const desired = replicasOf(deployment);
  return (
    desiredReplicasOf(newSet) === desired &&
    replicasOf(newSet) === desired &&
    newSet.status?.availableReplicas === desired
  );
}

/**
 * Whether `spec.replicas` has changed since the active sets were scaled. Only a rolling update can scale several sets,
 * so Recreate first stops the old ones.
 */
function isScaling(deployment: Deployment, sets: readonly ReplicaSet[]): boolean {
  const active = sets.filter((set) => replicasOf(set) > 0);
  if (active.length > 1 && !isRollingUpdate(deployment)) return false;
  return active.some((set) => {
    const desired = desiredReplicasOf(set);
    return desired !== undefined && desired !== replicasOf(deployment);
  });
}

function nextRevision(old: readonly ReplicaSet[]): bigint {
  return old.map(revisionOf).reduce((most, revision) => (revision > most ? revision : most), 0n) + 1n;
}

/** Builds a ReplicaSet with zero replicas for the current template. */
function newReplicaSet(deployment: Deployment, revision: bigint): ReplicaSet {
  const { metadata, spec, status } = deployment;
  const hash = templateHash(spec.template, status?.collisionCount);
  const labels = { ...spec.template.metadata?.labels, [POD_TEMPLATE_HASH]: hash };
  const set: ReplicaSet = {
    apiVersion: "apps/v1",
    kind: "ReplicaSet",
    metadata: {
      name: `${metadata.name}-${hash}`,
      ...(metadata.namespace === undefined ? {} : { namespace: metadata.namespace }),
      labels,
      ownerReferences: [controllerReference(DEPLOYMENTS, deployment)],
    },
    spec: {
      replicas: 0,
      ...(spec.minReadySeconds === undefined ? {} : { minReadySeconds: spec.minReadySeconds }),
      selector: { ...spec.selector, matchLabels: { ...spec.selector.matchLabels, [POD_TEMPLATE_HASH]: hash } },
      template: { ...spec.template, metadata: { ...spec.template.metadata, labels } },
    },
  };
  return withReplicaAnnotations(withRevision(set, revision, deployment), deployment);
}

function progressCondition(
  deployment: Deployment,
  found: ReplicaSet | undefined,
  current: ReplicaSet,
): { condition?: Pick<DeploymentCondition, "type" | "status" | "reason" | "message"> } {
  const { name } = current.metadata;
  if (found === undefined) {
    const message = `Created new replica set "${name}"`;
    return { condition: { type: "Progressing", status: "True", reason: "NewReplicaSetCreated", message } };
  }
  // The return to an earlier template is a new rollout with its own deadline.
  const isReused = revisionOf(found) !== revisionOf(current);
  if (!isReused && !isProgressStale(deployment.status, current)) return {};
  const message = `Found new replica set "${name}"`;
  return { condition: { type: "Progressing", status: "True", reason: "FoundNewReplicaSet", message } };
}

function pauseCondition(
  deployment: Deployment,
): Pick<DeploymentCondition, "type" | "status" | "reason" | "message"> | undefined {
  const current = findCondition(deployment.status, "Progressing");
  if (current?.reason === "ProgressDeadlineExceeded") return undefined;
  const isReported = current?.reason === "DeploymentPaused";
  if (deployment.spec.paused === true && !isReported) {
    return { type: "Progressing", status: "Unknown", reason: "DeploymentPaused", message: "Deployment is paused" };
  }
  if (deployment.spec.paused !== true && isReported) {
    return { type: "Progressing", status: "Unknown", reason: "DeploymentResumed", message: "Deployment is resumed" };
  }
  return undefined;
}

function actionsOf(deployment: Deployment, before: Plan, after: Plan): DeploymentAction[] {
  const actions: DeploymentAction[] = [];
  if (after.newSet !== undefined) {
    if (before.newSet === undefined) actions.push({ type: "create", replicaSet: after.newSet });
    else actions.push(...update(before.newSet, withMinReady(after.newSet, deployment)));
    const revision = after.newSet.metadata.annotations?.[REVISION];
    if (revision !== undefined && deployment.metadata.annotations?.[REVISION] !== revision) {
      actions.push({ type: "annotate", annotations: { [REVISION]: revision } });
    }
  }
  for (const [i, set] of before.old.entries()) actions.push(...update(set, after.old[i]!));
  return actions;
}

function withMinReady(set: ReplicaSet, { spec }: Deployment): ReplicaSet {
  const minReadySeconds = spec.minReadySeconds ?? 0;
  return (set.spec.minReadySeconds ?? 0) === minReadySeconds ? set : { ...set, spec: { ...set.spec, minReadySeconds } };
}

function update(before: ReplicaSet, after: ReplicaSet): DeploymentAction[] {
  return before === after ? [] : [{ type: "update", replicaSet: after, before }];
}

/** Returns actions that delete the oldest empty ReplicaSets beyond revisionHistoryLimit. */
function cleanup(deployment: Deployment, plan: Plan, status: DeploymentStatus): DeploymentAction[] {
  if (!isComplete(deployment, status) && deployment.spec.paused !== true) return [];
  const candidates = plan.old.filter((set) => set.metadata.deletionTimestamp === undefined);
  const surplus = candidates.length - (deployment.spec.revisionHistoryLimit ?? 10);
  if (surplus <= 0) return [];
  return candidates
    .toSorted((a, b) => byRevision(a, b) || byAge(a, b))
    .slice(0, surplus)
    .filter(
      (set) =>
        replicasOf(set) === 0 &&
        (set.status?.replicas ?? 0) === 0 &&
        (set.status?.observedGeneration ?? 0) >= (set.metadata.generation ?? 0),
    )
    .map((replicaSet) => ({ type: "delete" as const, replicaSet }));
}

function statusAfter(
  deployment: Deployment,
  plan: Plan,
  now: number,
): { status: DeploymentStatus; requeueAfterMs?: number } {
  const replicaSets = plan.newSet === undefined ? plan.old : [...plan.old, plan.newSet];
  const { newSet, rolling } = plan;
  const rollout = { deployment, replicaSets, newSet, rolling, condition: plan.condition };
  return deploymentStatus({ ...rollout, collisionCount: deployment.status?.collisionCount }, now);
}
