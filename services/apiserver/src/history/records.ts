/** Decides which writes the history keeps, and describes them. */
import {
  type Event,
  type KubeObject,
  type Pod,
  type Project,
  type ResourceCatalog,
  ownAnnotations,
  stringifyObject,
} from "@trireme/api";
import { isRecord } from "@trireme/base";
import type { Change, EventEntry, HistoryEntry } from "@trireme/history";
import { deepEqual } from "../registry/equality.ts";
import type { StoredEvent, StoredObject } from "../request/stored-object.ts";
import { isComponent } from "../request/user.ts";
import { type Author, UNRECORDED } from "../storage/authors.ts";

/** Limits for the parts of an entry that a user chooses. They keep an entry below 8 KiB. */
const MAX_FIELDS = 16;
const MAX_OWNERS = 8;
const MAX_NAME_CHARACTERS = 253;
const MAX_TEXT_CHARACTERS = 2048;

const LARGE_BYTES = 32 * 1024;

/** Fields that change without a change of the desired state. */
const BOOKKEEPING: ReadonlySet<string> = new Set([
  "status",
  "metadata.resourceVersion",
  "metadata.generation",
  "metadata.managedFields",
  "metadata.deletionTimestamp",
  "metadata.deletionGracePeriodSeconds",
  "metadata.annotations[kubectl.kubernetes.io/last-applied-configuration]",
  "metadata.annotations[deployment.kubernetes.io/revision]",
  "metadata.annotations[control-plane.alpha.kubernetes.io/leader]",
  ...ownAnnotations(({ history }) => history === "omits").map((key) => `metadata.annotations[${key}]`),
]);

/** An entry, and the namespace whose permissions apply to it. */
export interface Row {
  readonly entry: HistoryEntry;
  /** The namespace of the object or Event, the name of a Namespace, or "". */
  readonly namespace: string;
  /** Distinguishes namespaces with the same name over time. */
  readonly namespaceUid: string;
}

export interface HistoryRecord {
  readonly row: Row;
  /** The JSON members `before`, `after` and `managedFields`, without braces or line breaks. Empty for events. */
  readonly objects: string;
}

/** A record that is not stored yet. Its text may be in parts, which share the JSON of large objects with the cache. */
export interface NewRecord {
  readonly row: Row;
  readonly objects: string | readonly Part[];
}

export type Part = string | Buffer;

export function lengthOf(text: NewRecord["objects"]): number {
  return typeof text === "string" ? text.length : text.reduce((sum, { length }) => sum + length, 0);
}

/** A write of one object, as the watch cache has reported it. */
export interface Write extends Omit<Row, "entry"> {
  readonly resourceId: string;
  readonly event: StoredEvent;
  /** Position among the writes of its revision. All but the first are side effects, such as a default ServiceAccount. */
  readonly ordinal: number;
  readonly author: Author;
  /** Set if its controller has made the write. */
  readonly project?: Project | undefined;
}

/** Whether a write may have a record. Rejects the most frequent ones without comparing objects. */
export function mayBeRecorded(resourceId: string, event: StoredEvent, author: Author | undefined): boolean {
  if (resourceId === "core/events") return event.current !== undefined;
  if (resourceId !== "core/pods") return !UNRECORDED.has(resourceId);
  if (author?.bySystem === false) return true;
  // Owners replace their pods all the time. The desired state is in the owner's template.
  const { ownerReferences = [] } = (event.current ?? event.previous)!.object.metadata;
  return !ownerReferences.some(({ controller }) => controller === true);
}

/** Returns the record of a write, or undefined if it is neither a change of desired state nor an event. */
export function recordOf(write: Write, catalog: () => ResourceCatalog): NewRecord | undefined {
  const { resourceId, event, namespace, namespaceUid } = write;
  const before = event.previous?.object;
  const after = event.current?.object;
  const entry =
    resourceId === "core/events"
      ? occurrenceOf(write, before as Event | undefined, after as Event, catalog())
      : changeOf(write, before, after);
  if (entry === undefined) return undefined;
  const row = { entry, namespace, namespaceUid };
  if (entry.type === "event") return { row, objects: "" };
  const objects = before === undefined ? [] : ['"before":', ...jsonOf(event.previous!)];
  if (entry.verb !== "delete") objects.push(`${before ? "," : ""}"after":`, ...jsonOf(event.current!));
  const managedFields = before?.metadata.managedFields;
  if (managedFields !== undefined) objects.push(`,"managedFields":${JSON.stringify(managedFields)}`);
  return { row, objects };
}

/** The order of entries: by revision, then by position in the transaction. */
export type Position = readonly [revision: number, ordinal: number];

/** Returns the position of an entry's id, or undefined if it is malformed. */
export function positionOf(id: string): Position | undefined {
  const match = /^(\d{1,15})(?:-(\d{1,4}))?$/.exec(id);
  return match === null ? undefined : [Number(match[1]), Number(match[2] ?? 0)];
}

function idOf({ event, ordinal }: Write): string {
  return ordinal === 0 ? String(event.revision) : `${event.revision}-${ordinal}`;
}

function changeOf(write: Write, before: KubeObject | undefined, after: KubeObject | undefined): Change | undefined {
  const { resourceId, event, ordinal, author, project } = write;
  const verb = verbOf(write, before, after);
  const fields: string[] = [];
  if (verb === "update") addChangedFields(fields, "", before, after);
  if (verb === undefined || (verb === "update" && fields.length === 0)) return undefined;
  const { apiVersion = "", kind = "", metadata } = (verb === "delete" ? before : after)!;
  const { namespace, name, uid = "", labels = {}, ownerReferences = [] } = metadata;
  const isNewSpec = resourceId === "trireme.dev/projects" && metadata.generation !== before?.metadata.generation;
  const released = isNewSpec ? metadata : project?.metadata;
  const user = project?.spec?.author || author.user;
  return {
    type: "change",
    id: idOf(write),
    revision: event.revision,
    time: author.time,
    object: { apiVersion, kind, resource: resourceId.slice(resourceId.indexOf("/") + 1), namespace, name, uid },
    verb,
    user,
    bySystem: (project ? isComponent({ name: user, groups: [] }) : author.bySystem) || ordinal > 0,
    command: author.command,
    release: released && `${released.uid}/${released.generation}`,
    fields,
    labels: firstLabels(labels),
    owners: ownerReferences.slice(0, MAX_OWNERS).map((owner) => clip(owner.uid)),
  };
}

function verbOf(
  { resourceId, author }: Write,
  before: KubeObject | undefined,
  after: KubeObject | undefined,
): Change["verb"] | undefined {
  if (before === undefined) return "create";
  // The deletion was recorded when it was requested.
  if (isTerminating(before)) return after === undefined || author.bySystem ? undefined : "update";
  if (after === undefined || isTerminating(after)) return "delete";
  const isBinding = resourceId === "core/pods" && (before as Pod).spec?.nodeName !== (after as Pod).spec?.nodeName;
  return isBinding ? undefined : "update";
}

function isTerminating({ metadata }: KubeObject): boolean {
  return metadata.deletionTimestamp !== undefined;
}

/** Adds the paths of the innermost fields that differ. An added or removed item of a list is one field. */
function addChangedFields(fields: string[], path: string, before: unknown, after: unknown): void {
  if (fields.length === MAX_FIELDS || BOOKKEEPING.has(path)) return;
  // The first annotation adds the whole map, and may be bookkeeping.
  const [left, right] = path === "metadata.annotations" ? [before ?? {}, after ?? {}] : [before, after];
  const isShort = path.length < MAX_NAME_CHARACTERS;
  if (isShort && Array.isArray(left) && Array.isArray(right)) {
    for (let i = 0; i < Math.max(left.length, right.length); i++) {
      if (left[i] !== right[i]) addChangedFields(fields, `${path}[${i}]`, left[i], right[i]);
    }
  } else if (isShort && isRecord(left) && isRecord(right)) {
    for (const key of Object.keys({ ...left, ...right })) {
      if (left[key] === right[key]) continue;
      // Most writes are status updates, so compare the spec without building paths.
      if (path === "" && key === "spec" && deepEqual(left[key], right[key])) continue;
      const inner = /^[\w-]+$/.test(key) ? `${path}${path === "" ? "" : "."}${key}` : `${path}[${key}]`;
      addChangedFields(fields, inner, left[key], right[key]);
    }
  } else if (!deepEqual(left, right)) fields.push(clip(path));
}

function firstLabels(labels: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  let left = MAX_TEXT_CHARACTERS;
  const kept = Object.entries(labels).filter(([key, value]) => (left -= key.length + value.length + 6) >= 0);
  return left >= 0 ? labels : Object.fromEntries(kept);
}

function occurrenceOf(
  write: Write,
  before: Event | undefined,
  after: Event,
  catalog: ResourceCatalog,
): EventEntry | undefined {
  if (before !== undefined && countOf(before) === countOf(after) && before.message === after.message) return undefined;
  const { involvedObject: about } = after;
  const apiVersion = clip(about?.apiVersion || "v1");
  const kind = clip(about?.kind);
  const resource = catalog.resourceForKind(apiVersion, kind)?.resource ?? `${kind.toLowerCase()}s`;
  // The author of an Event may name any namespace, but is authorized only for that of the Event.
  const namespace = about?.namespace ? write.namespace : undefined;
  return {
    type: "event",
    id: idOf(write),
    revision: write.event.revision,
    time: write.author.time,
    object: { apiVersion, kind, resource, namespace, name: clip(about?.name), uid: clip(about?.uid) },
    severity: after.type === "Warning" ? "Warning" : "Normal",
    reason: clip(after.reason),
    message: clip(after.message, MAX_TEXT_CHARACTERS),
    count: countOf(after),
    source: clip(after.source?.component || after.reportingComponent),
  };
}

function countOf({ series, count }: Event): number {
  return series?.count || count || 1;
}

function jsonOf(state: StoredObject): readonly Part[] {
  // The JSON replaces the encoded form in the cache. A copy would wait in the queue until it is old garbage.
  if (state.isEncoded && state.size > LARGE_BYTES) return state.jsonWithoutManagedFields();
  const { object } = state;
  const { managedFields: _, ...metadata } = object.metadata;
  const kept: KubeObject = { ...object, metadata };
  return [stringifyObject(kept)];
}

function clip(text = "", characters = MAX_NAME_CHARACTERS): string {
  return text.slice(0, characters);
}
