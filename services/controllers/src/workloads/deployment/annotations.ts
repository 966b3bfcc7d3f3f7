import { type Deployment, type ReplicaSet, STABLE_REPLICA_SET } from "@trireme/api";
import { replicasOf, rollingLimits } from "./limits.ts";

/** Rollout annotations, read by both kubectl and this controller. */
export const REVISION = "deployment.kubernetes.io/revision";
const REVISION_HISTORY = "deployment.kubernetes.io/revision-history";
const DESIRED_REPLICAS = "deployment.kubernetes.io/desired-replicas";
const MAX_REPLICAS = "deployment.kubernetes.io/max-replicas";
// Maximum length of the revision-history annotation, as in Kubernetes.
const MAX_HISTORY_LENGTH = 2000;

const NOT_COPIED = new Set([
  "kubectl.kubernetes.io/last-applied-configuration",
  REVISION,
  REVISION_HISTORY,
  DESIRED_REPLICAS,
  MAX_REPLICAS,
  STABLE_REPLICA_SET,
  "deprecated.deployment.rollback.to",
]);

/** Returns the revision number of a ReplicaSet, 0 if it has none. It is an int64 and may exceed 2^53. */
export function revisionOf({ metadata }: ReplicaSet): bigint {
  const text = metadata.annotations?.[REVISION] ?? "";
  return /^\d{1,19}$/.test(text) ? BigInt(text) : 0n;
}

/** Orders ReplicaSets by ascending revision. */
export function byRevision(a: ReplicaSet, b: ReplicaSet): number {
  return Number(revisionOf(a) - revisionOf(b));
}

/** Returns the Deployment's `spec.replicas` when the set was last scaled. */
export function desiredReplicasOf(replicaSet: ReplicaSet): number | undefined {
  return integer(replicaSet.metadata.annotations?.[DESIRED_REPLICAS]);
}

/** Returns the Deployment's replicas plus maxSurge when the set was last scaled. */
export function maxReplicasOf(replicaSet: ReplicaSet): number | undefined {
  return integer(replicaSet.metadata.annotations?.[MAX_REPLICAS]);
}

/** Returns the set scaled to `replicas`, or the same object if nothing changes. */
export function withReplicas(replicaSet: ReplicaSet, replicas: number, deployment: Deployment): ReplicaSet {
  if (replicasOf(replicaSet) === replicas) return replicaSet;
  return withReplicaAnnotations({ ...replicaSet, spec: { ...replicaSet.spec, replicas } }, deployment);
}

/** Sets the desired-replicas and max-replicas annotations. Returns the same object if nothing changes. */
export function withReplicaAnnotations(replicaSet: ReplicaSet, deployment: Deployment): ReplicaSet {
  const desired = replicasOf(deployment);
  return annotated(replicaSet, {
    [DESIRED_REPLICAS]: String(desired),
    [MAX_REPLICAS]: String(desired + rollingLimits(deployment).maxSurge),
  });
}

/**
 * Copies the Deployment's annotations to the new ReplicaSet and raises its revision to `revision`. If a rollback reuses
 * the ReplicaSet, its previous revision is appended to the revision-history annotation.
 */
export function withRevision(replicaSet: ReplicaSet, revision: bigint, deployment: Deployment): ReplicaSet {
  const desired: Record<string, string> = {};
  for (const [key, value] of Object.entries(deployment.metadata.annotations ?? {})) {
    if (!NOT_COPIED.has(key)) desired[key] = value;
  }
  const before = revisionOf(replicaSet);
  if (before < revision) {
    desired[REVISION] = String(revision);
    if (before > 0n) {
      const history = replicaSet.metadata.annotations?.[REVISION_HISTORY];
      const entries = [...(history === undefined ? [] : history.split(",")), String(before)];
      while (entries.join(",").length > MAX_HISTORY_LENGTH) entries.shift();
      desired[REVISION_HISTORY] = entries.join(",");
    }
  }
  return annotated(replicaSet, desired);
}

function annotated(replicaSet: ReplicaSet, desired: Readonly<Record<string, string>>): ReplicaSet {
  const present = replicaSet.metadata.annotations ?? {};
  if (Object.entries(desired).every(([key, value]) => present[key] === value)) return replicaSet;
  return { ...replicaSet, metadata: { ...replicaSet.metadata, annotations: { ...present, ...desired } } };
}

function integer(text: string | undefined): number | undefined {
  return text !== undefined && /^\d+$/.test(text) ? Number(text) : undefined;
}
