import { type KubeObject, type ManagedFieldsEntry, apiGroupOf } from "@trireme/api";
import type { ClientCommand } from "@trireme/contracts";

/** GET with a {@link HistoryQuery} returns a {@link HistoryPage} of the entries whose objects the caller may read. */
export const HISTORY_PATH = "/trireme/v1/history";

/** GET with `id` returns {@link ChangeObjects}, if the caller may read the object. Audited as a read of the object. */
export const CHANGE_PATH = `${HISTORY_PATH}/change`;

/** Identifies an object, and the path at which the API serves it. */
export interface ObjectRef {
  readonly apiVersion: string;
  readonly kind: string;
  /** The plural name in paths, such as `deployments`. */
  readonly resource: string;
  readonly namespace?: string | undefined;
  readonly name: string;
  readonly uid: string;
}

/** Returns `deployments.apps`, or `configmaps` in the core group. */
export function qualifiedResource({ apiVersion, resource }: Pick<ObjectRef, "apiVersion" | "resource">): string {
  const group = apiGroupOf(apiVersion);
  return group === "" ? resource : `${resource}.${group}`;
}

interface Entry {
  /** The same at every server. Starts with the revision, and is short enough to type. */
  readonly id: string;
  /** The store's revision, which orders entries. Several entries may share one. */
  readonly revision: number;
  readonly time: number;
  /** The changed object, or the object that an event is about. */
  readonly object: ObjectRef;
}

/** A change of desired state. A deletion is recorded when it is requested, even if finalizers delay the removal. */
export interface Change extends Entry {
  readonly type: "change";
  readonly verb: "create" | "update" | "delete";
  /** The user of the request, after impersonation, or the author of the release. "" if unknown. */
  readonly user: string;
  /** Whether one of Trireme's own components made the change, such as a controller or the garbage collector. */
  readonly bySystem: boolean;
  readonly command?: ClientCommand | undefined;
  /** `UID/GENERATION` of a Project: on the change of its spec, and on the changes by its controller that follow. */
  readonly release?: string | undefined;
  /** Paths of the first changed fields of an update, such as `spec.template.spec.containers[0].image`. No values. */
  readonly fields: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
  /** The uids of the object's owners. */
  readonly owners: readonly string[];
}

/** An occurrence of an Event. */
export interface EventEntry extends Entry {
  readonly type: "event";
  readonly severity: "Normal" | "Warning";
  readonly reason: string;
  readonly message: string;
  readonly count: number;
  /** The component that reported it. */
  readonly source: string;
}

export type HistoryEntry = Change | EventEntry;

export interface HistoryQuery {
  /** Both types if unset. */
  readonly type?: HistoryEntry["type"] | undefined;
  /** Objects in this namespace, and the Namespace itself. */
  readonly namespace?: string | undefined;
  /** `deployments.apps`, or `configmaps` in the core group. */
  readonly resource?: string | undefined;
  readonly name?: string | undefined;
  /** The id of a {@link Change.command}, or a {@link Change.release}. */
  readonly command?: string | undefined;
  /** `false` leaves out the changes with {@link Change.bySystem}. */
  readonly system?: boolean | undefined;
  readonly since?: number | undefined;
  readonly until?: number | undefined;
  /** 100 by default, at most 5,000. */
  readonly limit?: number | undefined;
  /** {@link HistoryPage.continue} of the previous page. */
  readonly continue?: string | undefined;
}

export interface HistoryPage {
  /** Newest first. */
  readonly entries: readonly HistoryEntry[];
  /** Set if older entries may match. */
  readonly continue?: string | undefined;
  /** The time since which the history has been kept. */
  readonly keptSince: number;
  /** Reasons why entries may be missing, such as a period in which no server recorded. */
  readonly problems: readonly string[];
}

/** A change with its objects, without `managedFields`. A create has no `before`, and a deletion no `after`. */
export interface ChangeObjects {
  readonly change: Change;
  readonly before?: KubeObject | undefined;
  readonly after?: KubeObject | undefined;
  /** The `managedFields` of `before`, which an undo restores. */
  readonly managedFields?: readonly ManagedFieldsEntry[] | undefined;
}

/** Groups changes by the name of their object, keeping their order. */
export function byObject(changes: readonly Change[]): Change[][] {
  const key = ({ object: { apiVersion, resource, namespace, name } }: Change): string =>
    [apiVersion.replace(/[^/]*$/, ""), resource, namespace, name].join(" ");
  return [...Map.groupBy(changes, key).values()];
}

/** The changes of one command, and of the releases that it started. */
export interface CommandEntry {
  /** The id of its only change, or that of one of its changes followed by `c`. */
  readonly id: string;
  readonly time: number;
  readonly user: string;
  /** Such as `tri apply`. "" if the client has sent none. */
  readonly name: string;
  /** Oldest first, without bookkeeping. */
  readonly changes: readonly Change[];
}
