/** Automatic rollback of Deployments that have the annotation {@link AUTO_ROLLBACK}. */
import {
  AUTO_ROLLBACK,
  type Deployment,
  type DeploymentStatus,
  POD_TEMPLATE_HASH,
  type ReplicaSet,
} from "@trireme/api";
import { CONVERTED, MANIFEST_SERVICE, STABLE_REPLICA_SET, isComposeService } from "@trireme/contracts";
import { byRevision } from "./annotations.ts";
import { availableOf, replicasOf } from "./limits.ts";
import { hasTimedOut, isComplete, isProgressStale } from "./status.ts";

const CHANGE_CAUSE = "kubernetes.io/change-cause";

/** Returns the ReplicaSet to return to, if the rollout of `newSet` has failed. `status` is the Deployment's next status. */
export function rollbackTarget(
  deployment: Deployment,
  status: DeploymentStatus,
  newSet: ReplicaSet,
  old: readonly ReplicaSet[],
): ReplicaSet | undefined {
  const { annotations = {} } = deployment.metadata;
  if (annotations[AUTO_ROLLBACK] !== "true" || deployment.spec.paused === true) return undefined;
  // The project controller would take the old pods for those of its release, and record it as good.
  if (MANIFEST_SERVICE in annotations || (isComposeService(deployment) && !(CONVERTED in annotations)))
    return undefined;
  // Wait until the failure is stored, so that clients that wait for the rollout report it.
  if (!hasTimedOut(deployment.status) || !hasTimedOut(status) || isProgressStale(status, newSet)) return undefined;
  const stable = annotations[STABLE_REPLICA_SET];
  // A rollback is never rolled back: two broken templates would alternate forever.
  if (stable === newSet.metadata.name) return undefined;
  const candidates = old.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  // There is no stable set if the annotation was added together with the failed template.
  return (
    candidates.find(({ metadata }) => metadata.name === stable) ??
    candidates.toSorted((a, b) => availableOf(a) - availableOf(b) || byRevision(a, b)).at(-1)
  );
}

/** Returns the Deployment with the template and the change cause of `target`. */
export function rolledBack(deployment: Deployment, target: ReplicaSet): Deployment {
  const { template } = target.spec;
  const { [POD_TEMPLATE_HASH]: _hash, ...labels } = template.metadata?.labels ?? {};
  const { [CHANGE_CAUSE]: _cause, ...annotations } = deployment.metadata.annotations ?? {};
  const cause = target.metadata.annotations?.[CHANGE_CAUSE];
  if (cause !== undefined) annotations[CHANGE_CAUSE] = cause;
  annotations[STABLE_REPLICA_SET] = target.metadata.name;
  return {
    ...deployment,
    metadata: { ...deployment.metadata, annotations },
    spec: { ...deployment.spec, template: { ...template, metadata: { ...template.metadata, labels } } },
  };
}

/** Whether `newSet` must be recorded as the target of later rollbacks. */
export function becameStable(deployment: Deployment, status: DeploymentStatus, newSet: ReplicaSet): boolean {
  const { [AUTO_ROLLBACK]: enabled, [STABLE_REPLICA_SET]: stable } = deployment.metadata.annotations ?? {};
  // Keep an existing record up to date while rollbacks are disabled, since they may be enabled again.
  if (enabled !== "true" && stable === undefined) return false;
  return stable !== newSet.metadata.name && replicasOf(deployment) > 0 && isComplete(deployment, status);
}
