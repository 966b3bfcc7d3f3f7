/** The progress and the revisions of Deployments, StatefulSets and DaemonSets, as clients show and change them. */
import type { ControllerRevision, DaemonSet, Deployment, PodTemplateSpec, ReplicaSet, StatefulSet } from "./kinds.ts";
import { POD_TEMPLATE_HASH } from "./pod-template.ts";
import type { KubeObject } from "./schema/resource.ts";

const REVISION = "deployment.kubernetes.io/revision";
const CHANGE_CAUSE = "kubernetes.io/change-cause";
export const RESTARTED_AT = "kubectl.kubernetes.io/restartedAt";

/** A current or previous pod template of a workload. */
export interface WorkloadRevision {
  readonly number: bigint;
  readonly cause: string | undefined;
  readonly template: PodTemplateSpec;
  /** The ReplicaSet or ControllerRevision. */
  readonly object: KubeObject;
}

/** Returns what the rollout of a Deployment, StatefulSet or DaemonSet is waiting for; undefined if it is complete. */
export function rolloutState(kind: string, object: KubeObject): string | undefined {
  const { observedGeneration = 0 } = (object as Deployment).status ?? {};
  if (observedGeneration < (object.metadata.generation ?? 0)) return "not observed by its controller yet";
  const { wanted, toUpdate, updated = 0, surplus, available = 0 } = countsOf(kind, object);
  if (updated < toUpdate) return `${updated} of ${toUpdate} updated`;
  if (surplus > 0) return `${surplus} old replicas pending termination`;
  return available < wanted ? `${available} of ${wanted} available` : undefined;
}

export function countsOf(kind: string, object: KubeObject) {
  const { spec, status } = object as StatefulSet;
  const daemons = kind === "DaemonSet" ? (object as DaemonSet).status : undefined;
  const wanted = kind === "DaemonSet" ? (daemons?.desiredNumberScheduled ?? 0) : (spec?.replicas ?? 1);
  const { type, rollingUpdate } = spec?.updateStrategy ?? {};
  return {
    wanted,
    toUpdate: type === "OnDelete" ? 0 : wanted - (rollingUpdate?.partition ?? 0),
    updated: daemons?.updatedNumberScheduled ?? status?.updatedReplicas,
    surplus: (status?.replicas ?? 0) - wanted,
    available: daemons?.numberAvailable ?? status?.availableReplicas,
  };
}

/** Returns the revisions of a workload among ReplicaSets or ControllerRevisions, oldest first. */
export function revisionsAmong(objects: readonly KubeObject[], workload: KubeObject): WorkloadRevision[] {
  return objects
    .filter(({ metadata }) => metadata.ownerReferences?.some(({ uid }) => uid === workload.metadata.uid))
    .map(toRevision)
    .toSorted((a, b) => Number(a.number - b.number));
}

/** Returns the revision of a ReplicaSet or ControllerRevision, or 0. A rollback gives its target the highest. */
export function revisionNumberOf(object: KubeObject): bigint {
  const revision = (object as ControllerRevision).revision ?? object.metadata.annotations?.[REVISION];
  const [digits = 0] = /^\d+$/.exec(String(revision)) ?? [];
  return BigInt(digits);
}

function toRevision(object: KubeObject): WorkloadRevision {
  const { data = object } = object as ControllerRevision;
  const { annotations = {} } = object.metadata;
  const template: PodTemplateSpec & { $patch?: string } = structuredClone((data as ReplicaSet).spec?.template ?? {});
  delete template.$patch;
  delete template.metadata?.labels?.[POD_TEMPLATE_HASH];
  return { number: revisionNumberOf(object), cause: annotations[CHANGE_CAUSE], template, object };
}

/** Returns the JSON patch that restores the pod template of a revision. */
export function rollbackPatch(workload: KubeObject, { template, cause }: WorkloadRevision): object[] {
  const { metadata, spec } = workload as Deployment;
  return [
    // Test the template instead of the resourceVersion, which changes constantly during a rollout.
    { op: "test", path: "/spec/template", value: spec?.template },
    { op: "replace", path: "/spec/template", value: template },
    { op: "add", path: "/metadata/annotations", value: { ...metadata.annotations, [CHANGE_CAUSE]: cause } },
  ];
}

/** Returns the merge patch that starts a rolling replacement of all pods. */
export function restartPatch(nowMs: number): object {
  return { spec: { template: { metadata: { annotations: { [RESTARTED_AT]: new Date(nowMs).toISOString() } } } } };
}
