import type { ManagedFieldsEntry } from "@trireme/api";
import { type FieldTree, LEAF, difference, isEmpty, sorted, treeOf, union } from "./field-tree.ts";

/** A parsed managedFields entry: the fields that a manager owns for one operation and subresource. */
export interface Manager {
  readonly manager: string;
  readonly operation: "Apply" | "Update";
  readonly apiVersion: string;
  readonly subresource: string;
  readonly time: string | undefined;
  readonly fields: FieldTree;
}

/** Maximum number of Update entries in managedFields, as in Kubernetes. Beyond that, the oldest entries are merged. */
const MAX_UPDATE_MANAGERS = 10;
/** Manager name given to the merged oldest entries, as in Kubernetes. */
const ANCIENT = "ancient-changes";

/** Maximum length of a manager's name, as in Kubernetes. */
export const MAX_MANAGER_LENGTH = 128;

/** Whether entries that a client has sent can replace the stored ones. */
export function areWellFormed(entries: readonly ManagedFieldsEntry[]): boolean {
  return entries.every(
    ({ manager = "", operation, apiVersion, fieldsType }) =>
      manager.length <= MAX_MANAGER_LENGTH &&
      (operation === "Apply" || operation === "Update") &&
      Boolean(apiVersion) &&
      fieldsType === "FieldsV1",
  );
}

export function readManagers(entries: readonly ManagedFieldsEntry[] | undefined): Manager[] {
  return (entries ?? []).map((entry) => ({
    manager: entry.manager ?? "",
    operation: entry.operation === "Apply" ? "Apply" : "Update",
    apiVersion: entry.apiVersion ?? "",
    subresource: entry.subresource ?? "",
    time: entry.time,
    fields: treeOf(entry.fieldsV1),
  }));
}

/** Returns metadata.managedFields. Omits managers without fields and limits the number of update managers. */
export function writeManagers(managers: readonly Manager[]): ManagedFieldsEntry[] {
  const kept = capUpdates(managers.filter(({ fields }) => !isEmpty(fields)));
  return kept.toSorted(byOperationThenTime).map(({ manager, operation, apiVersion, subresource, time, fields }) => ({
    manager,
    operation,
    apiVersion,
    ...(time === undefined ? {} : { time }),
    fieldsType: "FieldsV1",
    fieldsV1: sorted(fields),
    ...(subresource === "" ? {} : { subresource }),
  }));
}

function byOperationThenTime(a: Manager, b: Manager): number {
  if (a.operation !== b.operation) return a.operation < b.operation ? -1 : 1;
  if (a.time !== b.time) return (a.time ?? "") < (b.time ?? "") ? -1 : 1;
  return a.manager < b.manager ? -1 : a.manager > b.manager ? 1 : 0;
}

/** Removes fields from all managers. */
export function withoutFields(managers: readonly Manager[], lost: FieldTree): Manager[] {
  return managers.map((manager) => ({ ...manager, fields: difference(manager.fields, lost) }));
}

/** Adds the fields of `owner` to its entry, or creates the entry. */
export function withOwner(managers: readonly Manager[], owner: Manager): Manager[] {
  const previous = managers.find((other) => sameManager(other, owner));
  const fields = union(previous?.fields ?? LEAF, owner.fields);
  return [...managers.filter((other) => !sameManager(other, owner)), { ...owner, fields }];
}

function capUpdates(managers: readonly Manager[]): readonly Manager[] {
  const updates = managers.filter(({ operation }) => operation === "Update").toSorted(byOperationThenTime);
  const surplus = updates.slice(0, Math.max(0, updates.length - MAX_UPDATE_MANAGERS + 1));
  if (surplus.length < 2) return managers;
  const newest = surplus.at(-1)!;
  const fields = surplus.reduce((all, manager) => union(all, manager.fields), LEAF);
  const ancient: Manager = { ...newest, manager: ANCIENT, subresource: "", fields };
  return [...managers.filter((manager) => !surplus.includes(manager)), ancient];
}

/** Returns whether two entries identify the same field manager. apiVersion is ignored for Apply entries. */
export function sameManager(a: Manager, b: Omit<Manager, "fields" | "time">): boolean {
  return (
    a.manager === b.manager &&
    a.operation === b.operation &&
    (a.apiVersion === b.apiVersion || a.operation === "Apply") &&
    a.subresource === b.subresource
  );
}
