/**
 * Parses request options from query parameters, validating them like Kubernetes' `meta/v1` and `meta/internalversion`.
 */
import { DeleteOptions, type FieldValidation, Problems, decodeStrict, invalidObject } from "@trireme/api";
import { toDeletionOptions } from "../pipeline/deletion-options.ts";
import { booleanOf, integerOf, isTrue } from "../request/query.ts";
import type { DeletionOptions, ListOptions, PatchType, WatchOptions, WriteOptions } from "../request/request.ts";

export function selectorsOf(query: URLSearchParams): Pick<ListOptions, "fieldSelector" | "labelSelector"> {
  return { labelSelector: textOf(query, "labelSelector"), fieldSelector: textOf(query, "fieldSelector") };
}

export function listOptions(query: URLSearchParams): ListOptions {
  integerOf(query, "timeoutSeconds");
  const match = textOf(query, "resourceVersionMatch");
  const resourceVersion = textOf(query, "resourceVersion");
  const continueToken = textOf(query, "continue");
  const problems = new Problems();
  if (match !== undefined) {
    const field = "resourceVersionMatch";
    if (resourceVersion === undefined)
      problems.forbidden(field, `${field} is forbidden unless resourceVersion is provided`);
    if (continueToken !== undefined) problems.forbidden(field, `${field} is forbidden when continue is provided`);
    if (match !== "Exact" && match !== "NotOlderThan")
      problems.notSupported(field, match, ["Exact", "NotOlderThan", ""]);
    if (match === "Exact" && resourceVersion === "0") {
      problems.forbidden(field, `${field} "exact" is forbidden for resourceVersion "0"`);
    }
  }
  if (query.has("sendInitialEvents")) {
    problems.forbidden("sendInitialEvents", "sendInitialEvents is forbidden for list");
  }
  mustBeValid("ListOptions", problems);
  return {
    ...selectorsOf(query),
    resourceVersion,
    resourceVersionMatch: match,
    continueToken,
    limit: integerOf(query, "limit"),
  };
}

/** Parses watch options. If `name` is set, the watch is restricted to that object. */
export function watchOptions(query: URLSearchParams, name: string | undefined): WatchOptions {
  integerOf(query, "timeoutSeconds");
  integerOf(query, "limit");
  const sendInitialEvents = booleanOf(query, "sendInitialEvents");
  const match = textOf(query, "resourceVersionMatch");
  const field = "resourceVersionMatch";
  const problems = new Problems();
  if (sendInitialEvents !== undefined && match !== "NotOlderThan") {
    problems.forbidden(field, "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan");
  }
  if (match !== undefined) {
    if (sendInitialEvents === undefined) {
      problems.forbidden(field, `${field} is forbidden for watch unless sendInitialEvents is provided`);
    }
    if (match !== "NotOlderThan") problems.notSupported(field, match, ["NotOlderThan"]);
    if (textOf(query, "continue") !== undefined) {
      problems.forbidden(field, `${field} is forbidden when continue is provided`);
    }
  }
  mustBeValid("ListOptions", problems);
  // A watch of one object is a watch of its collection with a field selector.
  const fields = [textOf(query, "fieldSelector"), name === undefined ? undefined : `metadata.name=${name}`];
  return {
    labelSelector: textOf(query, "labelSelector"),
    fieldSelector: fields.filter((one) => one !== undefined).join(",") || undefined,
    resourceVersion: textOf(query, "resourceVersion"),
    resourceVersionMatch: match,
    allowBookmarks: isTrue(query, "allowWatchBookmarks"),
    sendInitialEvents,
  };
}

/** Maximum length of a field manager's name, as in Kubernetes. */
const MAX_MANAGER_BYTES = 128;

/** Parses the options of a create, update or patch. `kind` names the options type in error messages. */
export function writeOptions(
  query: URLSearchParams,
  kind: "CreateOptions" | "UpdateOptions" | "PatchOptions",
  patch?: PatchType,
): WriteOptions {
  const fieldManager = textOf(query, "fieldManager");
  const fieldValidation = textOf(query, "fieldValidation") ?? "Warn";
  const dryRun = query.getAll("dryRun");
  const problems = new Problems();
  if (patch === "apply" && fieldManager === undefined) problems.required("fieldManager", "is required for apply patch");
  if (patch !== undefined && patch !== "apply" && query.has("force")) {
    problems.forbidden("force", "may not be specified for non-apply patch");
  }
  checkManager(problems, fieldManager ?? "");
  const unknown = dryRun.find((value) => value !== "All");
  if (unknown !== undefined) problems.notSupported("dryRun", unknown, ["All"]);
  if (!isFieldValidation(fieldValidation)) {
    problems.notSupported("fieldValidation", fieldValidation, ["", "Ignore", "Strict", "Warn"]);
  }
  mustBeValid(kind, problems);
  return { dryRun: dryRun.length > 0, fieldManager, fieldValidation: fieldValidation as FieldValidation };
}

function checkManager(problems: Problems, manager: string): void {
  if (Buffer.byteLength(manager) > MAX_MANAGER_BYTES) problems.tooLong("fieldManager", MAX_MANAGER_BYTES);
  const invalid = /[^\p{L}\p{M}\p{N}\p{P}\p{S} ]/u.exec(manager);
  if (invalid === null) return;
  const code = invalid[0].codePointAt(0)!.toString(16).toUpperCase().padStart(4, "0");
  const at = Buffer.byteLength(manager.slice(0, invalid.index));
  problems.invalid("fieldManager", manager, `invalid character U+${code} (at position ${at})`);
}

function isFieldValidation(text: string): boolean {
  return text === "Strict" || text === "Warn" || text === "Ignore";
}

/** Reads DeleteOptions from the body, falling back to query parameters for omitted fields. */
export function deletionOptions(body: unknown, query: URLSearchParams): DeletionOptions {
  const given = body === undefined ? {} : (decodeStrict(DeleteOptions, body, "Ignore").object as DeleteOptions);
  const options: Record<string, unknown> = {
    gracePeriodSeconds: integerOf(query, "gracePeriodSeconds"),
    propagationPolicy: textOf(query, "propagationPolicy"),
    orphanDependents: booleanOf(query, "orphanDependents"),
    dryRun: query.has("dryRun") ? query.getAll("dryRun") : undefined,
  };
  const fromQuery = Object.entries(options).filter(([, value]) => value !== undefined);
  return toDeletionOptions({ ...Object.fromEntries(fromQuery), ...given });
}

/** Returns a parameter, or undefined if it is missing or empty. */
function textOf(query: URLSearchParams, name: string): string | undefined {
  return query.get(name) || undefined;
}

function mustBeValid(kind: string, problems: Problems): void {
  if (problems.list.length > 0) throw invalidObject({ group: "meta.k8s.io", kind }, "", problems.list);
}
