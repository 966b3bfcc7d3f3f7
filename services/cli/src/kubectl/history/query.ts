import { NAMESPACES, PERSISTENTVOLUMECLAIMS, PROJECTRESTORES, type ProjectRestore } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import {
  type Change,
  type HistoryEntry,
  type HistoryQuery,
  type Send,
  readChange,
  readHistory,
} from "@trireme/history";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { parseResponse } from "../../lab/local/api.ts";
import { printNote } from "../objects/output.ts";
import { type Reference, parseReferences } from "../objects/resolve.ts";
import type { Scope } from "../objects/scope.ts";

export function sender(client: ApiClient, headers: Record<string, string> = {}): Send {
  return async (method, path, body) => parseResponse(await client.raw(method, path, { body, headers }));
}

/** Whether the arguments are the id of a change. An object whose name starts with a digit needs its kind. */
export function isChangeId(words: readonly string[]): boolean {
  return words.length === 1 && /^\d[^/]*$/.test(words[0]!);
}

/** Returns the matching entries, newest first. Prints why some may be missing. */
export async function search<T extends HistoryEntry = Change>(client: ApiClient, query: HistoryQuery): Promise<T[]> {
  const page = await readHistory(sender(client), { type: "change", ...query });
  for (const problem of page.problems) printNote(`Entries may be missing: ${problem}`);
  if (query.since !== undefined && query.since < page.keptSince) {
    printNote(`The history starts at ${new Date(page.keptSince).toISOString().replace(/\.\d+/, "")}.`);
  }
  if (page.continue !== undefined && query.limit === undefined)
    printNote("Too many entries match: older ones are left out.");
  return page.entries as T[];
}

/** Returns the selected namespace or project, or undefined for all: a deleted project is in no list of projects. */
export async function searchedNamespace(scope: Scope): Promise<string | undefined> {
  return scope.isExplicit || scope.namespace !== "default" ? scope.namespace : scope.currentProject();
}

export function queryFor({ resource, name }: Reference, namespace: string | undefined): HistoryQuery {
  const qualified = resource.group === "" ? resource.resource : `${resource.resource}.${resource.group}`;
  const own = qualified === NAMESPACES.resource ? name : undefined;
  return { resource: qualified, name, namespace: resource.namespaced ? namespace : own };
}

/** Returns the changes of the objects that the arguments name, newest first. The objects need not exist. */
export async function changesOf(scope: Scope, words: readonly string[], query: HistoryQuery): Promise<Change[]> {
  const { client } = scope;
  const namespace = await searchedNamespace(scope);
  const isBare = words.length === 1 && !words[0]!.includes("/");
  if (words.length === 0 || isBare) {
    const named = await search(client, { ...query, namespace, name: words[0] });
    if (named.length > 0 || !isBare) return named;
  }
  const request = parseReferences(client, words);
  const references = (await (isBare ? ignoreNotFound(request) : request)) ?? [];
  const found = await Promise.all(references.map((one) => search(client, { ...query, ...queryFor(one, namespace) })));
  return found
    .flat()
    .toSorted((a, b) => b.revision - a.revision)
    .slice(0, query.limit);
}

/** Adds the restores that users have requested for the claims among `changes`, each as an update of its claim. */
export async function withRestores(client: ApiClient, changes: readonly Change[]): Promise<Change[]> {
  const claims = changes.filter(({ object }) => object.resource === PERSISTENTVOLUMECLAIMS.resource);
  const all = [...changes];
  for (const [namespace, own] of Map.groupBy(claims, ({ object }) => object.namespace)) {
    const query = { resource: `${PROJECTRESTORES.resource}.${PROJECTRESTORES.group}`, namespace, system: false };
    for (const restore of await search(client, query)) {
      if (restore.verb !== "create") continue;
      const { volumes = [] } = ((await readChange(sender(client), restore.id)).after as ProjectRestore).spec;
      const claim = own.find(({ object }) => volumes.length === 0 || volumes.includes(object.name));
      if (claim !== undefined) all.push({ ...restore, verb: "update", object: claim.object });
    }
  }
  return all.toSorted((a, b) => b.revision - a.revision);
}
