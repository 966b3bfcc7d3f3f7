/** Maintains the template history of DaemonSets and StatefulSets as ControllerRevisions, which kubectl reads. */
import {
  CONTROLLERREVISIONS,
  type ControllerRevision,
  type KubeObject,
  type LabelSelector,
  PodTemplateSpec,
  type Resource,
  asGoMap,
  templatesEqual,
} from "@trireme/api";
import { assert, cloneJson, hasCode } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { templateHash } from "./deployment/template.ts";
import { controllerOf, controllerReference } from "../shared/ownership.ts";

/** Pod label that identifies the revision the pod was created from. */
export const REVISION_LABEL = "controller-revision-hash";

/** An object with a template history. */
export interface Revised extends KubeObject {
  spec: { selector: LabelSelector; template: PodTemplateSpec; revisionHistoryLimit?: number };
}

export type RevisionAction =
  | { readonly type: "create"; readonly name: string; readonly revision: number }
  | { readonly type: "renumber"; readonly existing: ControllerRevision; readonly revision: number }
  | { readonly type: "delete"; readonly existing: ControllerRevision };

/**
 * Returns the hash of the current template's revision. An undo restores a template from a revision's data, which omits
 * zero values and so has another hash. Such a template keeps the hash of that revision, and its pods keep running.
 */
export function revisionHash(owner: Revised, existing: readonly ControllerRevision[]): string {
  const { metadata, spec } = owner;
  const hash = templateHash(spec.template, undefined);
  const prefix = `${metadata.name}-`;
  const own = historyOf(owner, existing).filter((one) => one.metadata.name.startsWith(prefix));
  if (own.some((one) => one.metadata.name === prefix + hash)) return hash;
  const template = asGoMap(PodTemplateSpec, spec.template) as unknown as PodTemplateSpec;
  const same = own.findLast((one) => patchOf(one) !== undefined && templatesEqual(templateOf(one), template));
  return same?.metadata.name.slice(prefix.length) ?? hash;
}

/** Returns the name of the current template's revision. */
export function revisionName(owner: Revised, existing: readonly ControllerRevision[]): string {
  return `${owner.metadata.name}-${revisionHash(owner, existing)}`;
}

/** Returns the revisions of `owner`, the oldest first. */
function historyOf(owner: Revised, existing: readonly ControllerRevision[]): ControllerRevision[] {
  return existing
    .filter((one) => controllerOf(one)?.uid === owner.metadata.uid)
    .toSorted((a, b) => Number(BigInt(a.revision) - BigInt(b.revision)));
}

/**
 * Returns the data of a revision: a strategic merge patch that replaces the template. kubectl applies it for an undo,
 * and compares it byte for byte with its own encoding of the template.
 */
export function revisionData(template: PodTemplateSpec): Record<string, unknown> {
  return { spec: { template: { $patch: "replace", ...asGoMap(PodTemplateSpec, template) } } };
}

function patchOf({ data }: ControllerRevision): PodTemplateSpec | undefined {
  return (data as { spec?: { template?: PodTemplateSpec } } | undefined)?.spec?.template;
}

/** Returns the template stored in a revision. */
export function templateOf(revision: ControllerRevision): PodTemplateSpec {
  const template = patchOf(revision);
  assert(template !== undefined, "a revision must contain a template");
  const { $patch: _, ...rest } = cloneJson(template) as PodTemplateSpec & { $patch?: string };
  return rest;
}

/**
 * Decides how to update the history: the current template must be the newest revision, and revisions beyond the limit
 * are deleted unless a pod uses them (`used` contains their names).
 */
export function decideRevisions(
  owner: Revised,
  existing: readonly ControllerRevision[],
  used: ReadonlySet<string>,
): RevisionAction[] {
  const name = revisionName(owner, existing);
  const own = historyOf(owner, existing);
  const newest = own.at(-1)?.revision ?? 0;
  // Cap the revision: a larger number would be rounded.
  const revision = Math.min(Number(newest) + 1, Number.MAX_SAFE_INTEGER);
  const same = own.find(({ metadata }) => metadata.name === name);
  const actions: RevisionAction[] = [];
  if (same === undefined) actions.push({ type: "create", name, revision });
  // A template that is used again, e.g. after an undo, becomes the newest revision.
  else if (same.revision < newest && same.revision < revision)
    actions.push({ type: "renumber", existing: same, revision });
  const idle = own.filter(({ metadata }) => metadata.name !== name && !used.has(metadata.name));
  const excess = idle.slice(0, Math.max(0, idle.length - (owner.spec.revisionHistoryLimit ?? 10)));
  return [...actions, ...excess.map((one) => ({ type: "delete" as const, existing: one }))];
}

/** Executes the actions of {@link decideRevisions}. `labels` are added to new revisions. */
export async function applyRevisions(
  client: ApiClient,
  resource: Resource,
  owner: Revised,
  labels: Readonly<Record<string, string>>,
  actions: readonly RevisionAction[],
): Promise<void> {
  const api = client.resource<ControllerRevision>(CONTROLLERREVISIONS, owner.metadata.namespace);
  for (const action of actions) {
    try {
      switch (action.type) {
        case "create":
          await api.create(revisionOf(resource, owner, labels, action.name, action.revision));
          break;
        case "renumber": {
          const { name, resourceVersion } = action.existing.metadata;
          await api.patch(name, { type: "merge", body: { metadata: { resourceVersion }, revision: action.revision } });
          break;
        }
        case "delete":
          await api.delete(action.existing.metadata.name);
          break;
      }
    } catch (thrown) {
      // The cache was stale: the revision has already been created or deleted.
      if (action.type === "create" ? !hasCode(thrown, "AlreadyExists") : !hasCode(thrown, "NotFound")) throw thrown;
    }
  }
}

function revisionOf(
  resource: Resource,
  owner: Revised,
  own: Readonly<Record<string, string>>,
  name: string,
  revision: number,
): ControllerRevision {
  const { namespace = "", annotations } = owner.metadata;
  return {
    apiVersion: "apps/v1",
    kind: "ControllerRevision",
    metadata: {
      name,
      namespace,
      labels: { ...owner.spec.template.metadata?.labels, ...own },
      // Copy the annotations so that `kubectl rollout history` can show the change cause.
      ...(annotations === undefined ? {} : { annotations }),
      ownerReferences: [controllerReference(resource, owner)],
    },
    data: revisionData(owner.spec.template),
    revision,
  };
}
