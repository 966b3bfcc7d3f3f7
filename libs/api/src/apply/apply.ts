import { TriremeError } from "@trireme/base";
import type { ManagedFieldsEntry } from "../kinds.ts";
import { COMPOSE_MANAGER, isConvertedOver } from "../converted.ts";
import { type KubeObject, type Resource, apiVersionOf } from "../resources.ts";
import { compare } from "./compare.ts";
import { type Shape, checkDistinct, fieldElement, fieldsWithin, formatPath, objectShape } from "./field-set.ts";
import { type FieldTree, LEAF, difference, intersection, isEmpty, pathsIn, sameTree, union } from "./field-tree.ts";
import { type Manager, readManagers, sameManager, writeManagers } from "./ownership.ts";
import { mergeApplied, prune } from "./merge.ts";

/** A server-side apply request. `now` is an RFC 3339 timestamp. `live` is undefined if the object does not exist. */
export interface ApplyRequest<T extends KubeObject> {
  readonly resource: Resource<T>;
  readonly live: T | undefined;
  readonly applied: T;
  readonly manager: string;
  readonly force: boolean;
  readonly now: string;
  readonly subresource?: string;
}

/** Any write request other than server-side apply. */
export interface UpdateRequest<T extends KubeObject> {
  readonly resource: Resource<T>;
  readonly live: T | undefined;
  readonly updated: T;
  readonly manager: string;
  readonly now: string;
  readonly subresource?: string;
}

/** The managers whose fields converted output takes over without a conflict. */
const YIELDING = [COMPOSE_MANAGER, "kubectl-client-side-apply"];

/** Metadata fields that managedFields does not track, because they identify the object or are set by the server. */
const UNOWNED_METADATA: ReadonlySet<string> = new Set([
  "name",
  "generateName",
  "namespace",
  "creationTimestamp",
  "selfLink",
  "uid",
  "generation",
  "managedFields",
  "resourceVersion",
  "deletionTimestamp",
  "deletionGracePeriodSeconds",
]);

/**
 * Server-side apply (kubernetes.io `server-side-apply`): merges the applied configuration into the live object and
 * updates managedFields. Removes fields that the manager previously applied and now omits, unless another manager owns
 * them. Unless forced, throws Conflict with a cause for each changed field owned by another manager. The result is not
 * defaulted. If nothing changes, it equals `live`, including managedFields.
 */
export function serverSideApply<T extends KubeObject>(request: ApplyRequest<T>): T {
  const { resource, live, manager, subresource = "" } = request;
  if ((request.applied.metadata.managedFields?.length ?? 0) > 0) {
    throw new TriremeError("BadRequest", "metadata.managedFields must be nil in an applied configuration");
  }
  const shape = shapeOf(resource);
  const applied = ownPart(request.applied, resource, subresource);
  checkDistinct(shape, applied);
  const self = { manager, operation: "Apply", apiVersion: apiVersionOf(resource), subresource } as const;
  const managers = readManagers(live?.metadata.managedFields);
  const previous = managers.find((other) => sameManager(other, self));
  const others = managers.filter((other) => other !== previous);
  const fields = fieldsWithin(shape, ownable(applied));

  let merged = (live === undefined ? applied : mergeApplied(shape, live, applied)) as T;
  if (previous !== undefined) {
    const kept = [...others.map((other) => other.fields), fields, NEVER_PRUNED];
    merged = prune(shape, merged, previous.fields, kept) as T;
  }
  const { changed, removed } = compare(shape, live === undefined ? undefined : ownable(live), ownable(merged));
  // `tri apply` and converted output are two forms of one compose file, so the latter may take over its fields.
  const conflicts = others
    .filter((other) => !YIELDING.includes(other.manager) || !isConvertedOver(applied as T, live))
    .map((other) => ({ other, fields: intersection(other.fields, changed) }))
    .filter((conflict) => !isEmpty(conflict.fields));
  if (conflicts.length > 0 && !request.force) throw conflictError(conflicts);

  const lost = union(changed, removed);
  const rest = others.map((other) => ({ ...other, fields: difference(other.fields, lost) }));
  const unchanged = previous !== undefined && isEmpty(lost) && sameTree(previous.fields, fields);
  const time = unchanged ? previous.time : request.now;
  return withManagers(merged, [...rest, { ...self, time, fields }]);
}

/** Updates managedFields after a write: `manager` owns the fields that changed. Returns the object to store. */
export function trackUpdate<T extends KubeObject>(request: UpdateRequest<T>): T {
  const { resource, live, updated, manager, subresource = "" } = request;
  const shape = shapeOf(resource);
  // As in Kubernetes, an explicitly empty list resets managedFields.
  const reset = updated.metadata.managedFields?.length === 0;
  const managers = reset ? [] : readManagers(live?.metadata.managedFields);
  const part = (object: KubeObject): object => writablePart(object, resource, subresource);
  const { changed, removed } = compare(shape, live === undefined ? undefined : part(live), part(updated));
  const lost = union(changed, removed);
  if (live !== undefined && isEmpty(lost)) {
    return reset ? withManagers(updated, []) : withEntries(updated, live.metadata.managedFields);
  }
  const self = { manager, operation: "Update", apiVersion: apiVersionOf(resource), subresource } as const;
  const previous = managers.find((other) => sameManager(other, self));
  const rest = managers
    .filter((other) => other !== previous)
    .map((other) => ({ ...other, fields: difference(other.fields, lost) }));
  const fields = union(difference(previous?.fields ?? LEAF, removed), changed);
  return withManagers(updated, [...rest, { ...self, time: request.now, fields }]);
}

function shapeOf(resource: Resource): Shape {
  return resource.custom?.shape() ?? objectShape(resource.schema);
}

/**
 * Returns the part of the applied configuration that takes effect. A request to the status subresource keeps only
 * status and metadata. Other requests drop status if the resource has a status subresource.
 */
function ownPart<T extends KubeObject>(applied: T, resource: Resource, subresource: string): T {
  const { status, ...rest } = applied as T & { status?: unknown };
  if (subresource === "status") {
    const { apiVersion, kind, metadata } = applied;
    return { apiVersion, kind, metadata, ...(status === undefined ? {} : { status }) } as unknown as T;
  }
  return (hasStatus(resource) ? rest : applied) as T;
}

/** Returns the fields that a write can take ownership of. Status is owned only through the status subresource. */
function writablePart(object: KubeObject, resource: Resource, subresource: string): object {
  const { status: _, ...rest } = ownable(object) as { status?: unknown };
  return subresource === "status" || !hasStatus(resource) ? ownable(object) : rest;
}

function hasStatus(resource: Resource): boolean {
  return resource.subresources.some(({ name }) => name === "status");
}

/** Strips the fields that managedFields does not track. */
function ownable(object: KubeObject): object {
  const { apiVersion: _a, kind: _k, metadata, ...rest } = object;
  const owned = Object.entries(metadata).filter(([key]) => !UNOWNED_METADATA.has(key));
  return owned.length === 0 ? rest : { metadata: Object.fromEntries(owned), ...rest };
}

/** Metadata is never pruned, since it contains the object's name. */
const NEVER_PRUNED: FieldTree = { [fieldElement("metadata")]: LEAF };

/** Maximum number of fields listed in a conflict error. */
const MAX_LISTED_FIELDS = 100;

function conflictError(conflicts: readonly { other: Manager; fields: FieldTree }[]): TriremeError {
  let count = 0;
  const named = conflicts.map(({ other, fields }) => {
    const subresource = other.subresource === "" ? "" : ` with subresource "${other.subresource}"`;
    const using = other.operation === "Update" ? ` using ${other.apiVersion}` : "";
    const paths: string[] = [];
    for (const path of pathsIn(fields)) if (count++ < MAX_LISTED_FIELDS) paths.push(formatPath(path));
    return { manager: `"${other.manager}"${subresource}${using}`, paths: paths.toSorted() };
  });
  const parts = named
    .filter(({ paths }) => paths.length > 0)
    .map(({ manager, paths }) =>
      paths.length === 1
        ? `conflict with ${manager}: ${paths[0]}`
        : `conflicts with ${manager}:\n${paths.map((path) => `- ${path}`).join("\n")}`,
    );
  if (count > MAX_LISTED_FIELDS) parts.push(`and ${count - MAX_LISTED_FIELDS} more`);
  const message = `Apply failed with ${count} ${count === 1 ? "conflict" : "conflicts"}: ${parts.join("\n")}`;
  const causes = named.flatMap(({ manager, paths }) =>
    paths.map((field) => ({ reason: "FieldManagerConflict", message: `conflict with ${manager}`, field })),
  );
  return new TriremeError("Conflict", message, { details: { causes } });
}

function withManagers<T extends KubeObject>(object: T, managers: readonly Manager[]): T {
  return withEntries(object, writeManagers(managers));
}

function withEntries<T extends KubeObject>(object: T, entries: ManagedFieldsEntry[] | undefined): T {
  const { managedFields: _, ...metadata } = object.metadata;
  return { ...object, metadata: { ...metadata, ...(entries?.length ? { managedFields: entries } : {}) } };
}
