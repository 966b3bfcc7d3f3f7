import { isDeepStrictEqual } from "node:util";
import {
  CONTROLLERREVISIONS,
  type Deployment,
  type KubeObject,
  REPLICASETS,
  type WorkloadRevision,
  formatLabelSelector,
  restartPatch,
  revisionsAmong,
  rollbackPatch,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { isReleased } from "@trireme/contracts";
import { cliError } from "../../shared/errors/problem.ts";
import { type Target, clientFor, nameOf, subjectOf } from "./resolve.ts";

export function hasRollouts({ resource }: Target): boolean {
  return resource.group === "apps" && ["Deployment", "StatefulSet", "DaemonSet"].includes(resource.kind);
}

/** Returns the targets that have rollouts. A project may contain Jobs, which are an error only if `words` name them. */
export function withRollouts(found: readonly Target[], words: readonly string[]): Target[] {
  if (found.length === 0) throw cliError("not-found", "no services found");
  const isNamed = ({ object }: Target): boolean =>
    words.some((word) => word.split("/").at(-1) === object.metadata.name);
  const other = found.find((target) => !hasRollouts(target) && (isNamed(target) || !found.some(hasRollouts)));
  if (other === undefined) return found.filter(hasRollouts);
  if (other.resource.group === "batch") {
    throw cliError("invalid-request", `${subjectOf(other)} is a task, whose pods are not replaced`, {
      fix: `\`tri run ${other.object.metadata.name}\` runs a task once more`,
    });
  }
  throw cliError("invalid-request", `${nameOf(other)} has no rollouts`, { fix: "name a service, as `tri ps` does" });
}

/** Returns the revisions of a workload, oldest first. */
export async function revisionsOf(client: ApiClient, { resource, object }: Target): Promise<WorkloadRevision[]> {
  const { items } = await client
    .resource<KubeObject>(resource.kind === "Deployment" ? REPLICASETS : CONTROLLERREVISIONS, object.metadata.namespace)
    .list({ labelSelector: formatLabelSelector((object as Deployment).spec?.selector) });
  return revisionsAmong(items, object);
}

/** Returns the revision with the given number. Throws NotFound. */
export function findRevision(target: Target, revisions: readonly WorkloadRevision[], wanted: number): WorkloadRevision {
  const found = revisions.find(({ number }) => number === BigInt(wanted));
  if (found !== undefined) return found;
  const known = revisions.map(({ number }) => number).join(", ");
  throw new TriremeError("NotFound", `${nameOf(target)} has no revision ${wanted}; revisions: ${known}`);
}

/** Restores the pod template of a revision, by default the previous one. Returns the outcome in kubectl's words. */
export async function undoRollout(client: ApiClient, target: Target, toRevision = 0): Promise<string> {
  rejectPaused(target);
  const { metadata, spec } = target.object as Deployment;
  if (isReleased(target.object))
    throw new TriremeError("Conflict", `${nameOf(target)} is part of a project`, {
      fix: `use tri rollback ${metadata.namespace}`,
    });
  const isCurrent = ({ template }: WorkloadRevision): boolean => isDeepStrictEqual(template, spec?.template);
  const revisions = await revisionsOf(client, target);
  // The controller may not have recorded the current template yet, so the previous one is not always the second newest.
  const revision =
    toRevision === 0 ? revisions.findLast((it) => !isCurrent(it)) : findRevision(target, revisions, toRevision);
  if (revision === undefined) throw new TriremeError("NotFound", `${nameOf(target)} has no previous revision`);
  if (isCurrent(revision)) return `skipped rollback (current template already matches revision ${revision.number})`;
  await clientFor(client, target).patch(metadata.name, { type: "json", body: rollbackPatch(target.object, revision) });
  return "rolled back";
}

/** Starts a rolling replacement of all pods. */
export async function restartRollout(client: ApiClient, target: Target): Promise<string> {
  rejectPaused(target);
  await clientFor(client, target).patch(target.object.metadata.name, { type: "merge", body: restartPatch(Date.now()) });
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

export function rejectPaused(target: Target): void {
  if ((target.object as Deployment).spec?.paused !== true) return;
  throw new TriremeError("BadRequest", `${subjectOf(target)} is paused`, { fix: "run tri rollout resume first" });
}
