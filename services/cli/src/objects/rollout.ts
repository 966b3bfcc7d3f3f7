import { isDeepStrictEqual } from "node:util";
import {
  CONTROLLERREVISIONS,
  type ControllerRevision,
  type DaemonSet,
  type Deployment,
  type KubeObject,
  type PodTemplateSpec,
  REPLICASETS,
  type ReplicaSet,
  type StatefulSet,
  formatLabelSelector,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { type Target, clientFor, nameOf } from "./resolve.ts";

const REVISION = "deployment.kubernetes.io/revision";
const CHANGE_CAUSE = "kubernetes.io/change-cause";
const RESTARTED_AT = "kubectl.kubernetes.io/restartedAt";

/** A current or previous pod template of a workload. */
export interface Revision {
  readonly number: bigint;
  readonly cause: string | undefined;
  readonly template: PodTemplateSpec;
}

export function hasRollouts({ resource }: Target): boolean {
  return resource.group === "apps" && ["Deployment", "StatefulSet", "DaemonSet"].includes(resource.kind);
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

/** Returns the revisions of a workload, oldest first. */
export async function revisionsOf(client: ApiClient, { resource, object }: Target): Promise<Revision[]> {
  const { items } = await client
    .resource<KubeObject>(resource.kind === "Deployment" ? REPLICASETS : CONTROLLERREVISIONS, object.metadata.namespace)
    .list({ labelSelector: formatLabelSelector((object as Deployment).spec?.selector) });
  return items
    .filter(({ metadata }) => metadata.ownerReferences?.some(({ uid }) => uid === object.metadata.uid))
    .map(toRevision)
    .toSorted((a, b) => Number(a.number - b.number));
}

function toRevision(object: KubeObject): Revision {
  const { revision, data = object } = object as ControllerRevision;
  const { annotations = {} } = object.metadata;
  const template: PodTemplateSpec & { $patch?: string } = structuredClone((data as ReplicaSet).spec?.template ?? {});
  delete template.$patch;
  delete template.metadata?.labels?.["pod-template-hash"];
  const [digits = 0] = /^\d+$/.exec(String(revision ?? annotations[REVISION])) ?? [];
  return { number: BigInt(digits), cause: annotations[CHANGE_CAUSE], template };
}

/** Returns the revision with the given number. Throws NotFound. */
export function findRevision(target: Target, revisions: readonly Revision[], wanted: number): Revision {
  const found = revisions.find(({ number }) => number === BigInt(wanted));
  if (found !== undefined) return found;
  const known = revisions.map(({ number }) => number).join(", ");
  throw new TriremeError("NotFound", `${nameOf(target)} has no revision ${wanted}; revisions: ${known}`);
}

/** Restores the pod template of a revision, by default the previous one. Returns the outcome in kubectl's words. */
export async function undoRollout(client: ApiClient, target: Target, toRevision = 0): Promise<string> {
  rejectPaused(target);
  const { metadata, spec } = target.object as Deployment;
  const isCurrent = ({ template }: Revision): boolean => isDeepStrictEqual(template, spec?.template);
  const revisions = await revisionsOf(client, target);
  // The controller may not have recorded the current template yet, so the previous one is not always the second newest.
  const revision =
    toRevision === 0 ? revisions.findLast((it) => !isCurrent(it)) : findRevision(target, revisions, toRevision);
  if (revision === undefined) throw new TriremeError("NotFound", `${nameOf(target)} has no previous revision`);
  if (isCurrent(revision)) return `skipped rollback (current template already matches revision ${revision.number})`;
  const body = [
    // Test the template instead of the resourceVersion, which changes constantly during a rollout.
    { op: "test", path: "/spec/template", value: spec?.template },
    { op: "replace", path: "/spec/template", value: revision.template },
    { op: "add", path: "/metadata/annotations", value: { ...metadata.annotations, [CHANGE_CAUSE]: revision.cause } },
  ];
  await clientFor(client, target).patch(metadata.name, { type: "json", body });
  return "rolled back";
}

/** Starts a rolling replacement of all pods. */
export async function restartRollout(client: ApiClient, target: Target): Promise<string> {
  rejectPaused(target);
  const body = { spec: { template: { metadata: { annotations: { [RESTARTED_AT]: new Date().toISOString() } } } } };
  await clientFor(client, target).patch(target.object.metadata.name, { type: "merge", body });
  return "restarted";
}

/** Pauses or resumes a Deployment. Idempotent. */
export async function setPaused(client: ApiClient, target: Target, paused: boolean): Promise<string> {
  if (target.resource.kind !== "Deployment") {
    throw new TriremeError("BadRequest", `${nameOf(target)}: only Deployments can be paused and resumed`);
  }
  await clientFor(client, target).patch(target.object.metadata.name, { type: "merge", body: { spec: { paused } } });
  return paused ? "paused" : "resumed";
}

function rejectPaused(target: Target): void {
  if ((target.object as Deployment).spec?.paused !== true) return;
  throw new TriremeError("BadRequest", `${nameOf(target)} is paused; run tri rollout resume first`);
}
