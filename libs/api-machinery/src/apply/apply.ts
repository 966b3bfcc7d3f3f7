import {
  type KubeObject,
  type ManagedFieldsEntry,
  type Message,
  type Resource,
  type Shape,
  apiVersionOf,
  decodeStrict,
  shorten,
  valueAt,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { APPLY_MANAGER, COMPOSE_MANAGER, UNDO_MANAGER, isConvertedOver } from "@trireme/contracts";
import { compare } from "./compare.ts";
import { atomicPaths, checkDistinct, fieldElement, fieldsWithin, formatPath, objectShape } from "./field-set.ts";
import { type FieldTree, LEAF, difference, intersection, isEmpty, pathsIn, sameTree, union } from "./field-tree.ts";
import { mergeApplied, prune } from "./merge.ts";
import {
  type Manager,
  areWellFormed,
  readManagers,
  sameManager,
  withOwner,
  withoutFields,
  writeManagers,
} from "./ownership.ts";

/** A server-side apply request. `now` is an RFC 3339 timestamp. `live` is undefined if the object does not exist. */
export interface ApplyRequest<T extends KubeObject> {
  readonly resource: Resource<T>;
  readonly live: T | undefined;
  readonly applied: T;
  readonly manager: string;
  readonly force: boolean;
  readonly now: string;
  readonly subresource?: string | undefined;
  /** The configuration of the last client-side apply. Its fields cause no conflicts while they have these values. */
  readonly lastApplied?: T | undefined;
}

/** Any write request other than server-side apply. `updated` has defaults, but not the changes of admission. */
export interface UpdateRequest<T extends KubeObject> {
  readonly resource: Resource<T>;
  readonly live: T | undefined;
  readonly updated: T;
  readonly manager: string;
  readonly now: string;
  readonly subresource?: string | undefined;
}

/** A write to the `scale` subresource. `updated` is the object with the new number of replicas. */
export interface ScaleRequest<T extends KubeObject> extends UpdateRequest<T> {
  readonly live: T;
  readonly operation: Manager["operation"];
  readonly force: boolean;
}

/** The manager that receives the fields of an object without managedFields at its first apply, as in Kubernetes. */
const BEFORE_FIRST_APPLY = "before-first-apply";

/** The managers whose fields converted output takes over without a conflict. */
const YIELDING = [COMPOSE_MANAGER, "kubectl-client-side-apply"];

/** Metadata fields that managedFields does not track, because they identify the object or are set by the server. */
const UNOWNED_METADATA: ReadonlySet<string> = new Set([
  "name",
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
  const { resource, live, manager, now, lastApplied, subresource = "" } = request;
  if ((request.applied.metadata.managedFields?.length ?? 0) > 0) {
    throw new TriremeError("BadRequest", "metadata.managedFields must be nil in an applied configuration");
  }
  const shape = shapeOf(resource);
  const applied = ownPart(request.applied, resource, subresource);
  checkDistinct(shape, applied);
  const self = { manager, operation: "Apply", apiVersion: apiVersionOf(resource), subresource } as const;
  const fields = difference(fieldsWithin(shape, ownable(applied)), METADATA);
  if (live === undefined) return withManagers(applied, [{ ...self, time: now, fields }]);

  const managers = readManagers(live.metadata.managedFields);
  // A configuration without fields, such as a bare Namespace, leaves no entry. Applying it again must change nothing.
  if (managers.length === 0 && !isEmpty(fields)) {
    const part = writablePart(live, resource, subresource);
    const existing = compare(shape, emptyObject(resource), part).changed;
    managers.push({ ...self, manager: BEFORE_FIRST_APPLY, operation: "Update", time: now, fields: existing });
  }
  const previous = managers.find((other) => sameManager(other, self));
  const others = managers.filter((other) => !sameManager(other, self));
  let merged = mergeApplied(shape, live, applied) as T;
  if (previous !== undefined) {
    merged = prune(shape, merged, previous.fields, [...others.map((other) => other.fields), fields, METADATA]) as T;
  }
  const { changed, removed } = compare(shape, ownable(live), ownable(merged));
  if (!request.force) {
    // `tri apply` and converted output are two forms of one compose file, so the latter may take over its fields.
    const rivals = others
      .filter((other) => !YIELDING.includes(other.manager) || !isConvertedOver(applied, live))
      // Apply and Deploy are calls of one client. With one manager, Apply would remove the labels of the project.
      .filter((other) => other.manager !== COMPOSE_MANAGER || manager !== APPLY_MANAGER);
    checkConflicts(rivals, lastApplied ? difference(changed, fieldsInEffect(shape, lastApplied, live)) : changed);
  }
  const lost = union(changed, removed);
  const unchanged = previous !== undefined && isEmpty(lost) && sameTree(previous.fields, fields);
  const time = unchanged ? previous.time : now;
  return withManagers(merged, [...withoutFields(others, lost), { ...self, time, fields }]);
}

/**
 * Merges the ApplyConfiguration of an admission policy into an object, and leaves managedFields as it is. Throws
 * BadRequest for unknown fields and wrong types. As in Kubernetes, it also rejects atomic lists, maps and structs, since
 * a merge would remove their other contents.
 */
export function mergeConfiguration(resource: Resource, live: KubeObject, applied: unknown): unknown {
  const shape = shapeOf(resource);
  decodeStrict(resource, applied, "Apply");
  checkDistinct(shape, applied);
  const atomic = shorten(atomicPaths(shape, applied).join(", "));
  if (atomic !== "") throw new TriremeError("BadRequest", `may not mutate atomic arrays, maps or structs: ${atomic}`);
  return mergeApplied(shape, live, applied);
}

/** Returns the fields of a configuration that have the same value in the live object. */
function fieldsInEffect(shape: Shape, configuration: KubeObject, live: KubeObject): FieldTree {
  const { changed, removed } = compare(shape, ownable(configuration), ownable(live));
  return difference(fieldsWithin(shape, ownable(configuration)), union(changed, removed));
}

/**
 * Returns `updated` with the managedFields after a write: `manager` owns the fields that changed. As in Kubernetes, the
 * request may replace or clear the entries, and an existing object without entries is not tracked until it is applied.
 */
export function trackUpdate<T extends KubeObject>(request: UpdateRequest<T>): T {
  const { resource, live, updated, manager, subresource = "" } = request;
  const entries = startingEntries(live, subresource === "" ? updated.metadata.managedFields : undefined);
  if (manager === UNDO_MANAGER || (live !== undefined && entries.length === 0)) return withEntries(updated, entries);
  const before = live === undefined ? emptyObject(resource) : writablePart(live, resource, subresource);
  const { changed, removed } = compare(shapeOf(resource), before, writablePart(updated, resource, subresource));
  const lost = union(changed, removed);
  if (isEmpty(lost) && entries === live?.metadata.managedFields) return withEntries(updated, entries);
  const managers = withoutFields(readManagers(entries), lost);
  const self = { manager, operation: "Update", apiVersion: apiVersionOf(resource), subresource } as const;
  const owner = { ...self, time: request.now, fields: changed };
  return withManagers(updated, isEmpty(changed) ? managers : withOwner(managers, owner));
}

/** Returns the entries to which an update's changes are added. `[]` and `[{}]` clear the stored ones. */
function startingEntries(live: KubeObject | undefined, sent: ManagedFieldsEntry[] | undefined): ManagedFieldsEntry[] {
  if (sent !== undefined && sent.length <= 1 && isEmpty(sent[0] ?? {})) return [];
  return sent !== undefined && areWellFormed(sent) ? sent : (live?.metadata.managedFields ?? []);
}

/**
 * Like {@link trackUpdate}, for the `scale` subresource. Throws Conflict for an apply. Kubernetes tracks the Scale,
 * which omits zero replicas: an update to zero leaves the field without an owner, and an apply of zero is a change.
 */
export function trackScale<T extends KubeObject>(request: ScaleRequest<T>): T {
  const { resource, live, updated, manager, operation, now } = request;
  const path = resource.custom?.scale?.specReplicas ?? ["spec", "replicas"];
  const fields = path.reduceRight((node, name): FieldTree => ({ [fieldElement(name)]: node }), LEAF);
  const before = valueAt(live, path) ?? 0;
  const after = valueAt(updated, path) ?? 0;
  const self = { manager, operation, apiVersion: apiVersionOf(resource), subresource: "scale", time: now, fields };
  const managers = readManagers(live.metadata.managedFields);
  const isOwned = managers.some((other) => !isEmpty(intersection(fields, other.fields)));
  if (operation === "Update") {
    if (!isOwned || before === after) return withEntries(updated, live.metadata.managedFields);
    const rest = withoutFields(managers, fields);
    return withManagers(updated, after === 0 ? rest : withOwner(rest, self));
  }
  if (!isOwned && before !== 0) managers.push({ ...self, manager: BEFORE_FIRST_APPLY, operation: "Update" });
  const others = managers.filter((other) => !sameManager(other, self));
  const changed = before === after && after !== 0 ? LEAF : fields;
  if (!request.force) checkConflicts(others, changed);
  return withManagers(updated, [...withoutFields(others, changed), self]);
}

/** Returns the object with which a new one is compared: the zero value of its Go type. */
function emptyObject({ custom, schema }: Resource): object {
  if (custom !== undefined) return { metadata: {} };
  if (!emptyObjects.has(schema)) emptyObjects.set(schema, { ...zeroValue(schema), status: undefined });
  return emptyObjects.get(schema)!;
}

const emptyObjects = new WeakMap<Message, object>();

/** Fields that are structs rather than pointers in Go. */
const STRUCTS: ReadonlySet<string> = new Set(["metadata", "spec", "template", "jobTemplate", "podSelector"]);
const ZEROS: Readonly<Record<string, unknown>> = { string: "", bool: false, int32: 0, int64: 0 };

/** Returns the fields that Go serializes even if they are unset. They have no owner until they have content. */
function zeroValue(message: Message): object {
  const fields = Object.entries(message.fields).flatMap(([name, { definition, presence }]) => {
    const { of, shape, neverOmitted } = definition;
    const isStruct = shape === "one" && STRUCTS.has(name);
    if (!neverOmitted && !isStruct && presence !== "required") return [];
    if (shape !== "one") return [[name, shape === "list" ? [] : {}]];
    return [[name, typeof of === "string" ? ZEROS[of] : zeroValue(of)]];
  });
  return Object.fromEntries(fields);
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
  return { metadata: Object.fromEntries(owned), ...rest };
}

/** Metadata itself is neither owned nor pruned, since it contains the object's name. */
const METADATA: FieldTree = { [fieldElement("metadata")]: LEAF };

/** Maximum number of fields listed in a conflict error. */
const MAX_LISTED_FIELDS = 100;

/** Throws Conflict if any of the managers owns a changed field. */
function checkConflicts(managers: readonly Manager[], changed: FieldTree): void {
  const conflicts = managers
    .map((other) => ({ other, fields: intersection(other.fields, changed) }))
    .filter((conflict) => !isEmpty(conflict.fields));
  if (conflicts.length > 0) throw conflictError(conflicts);
}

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
