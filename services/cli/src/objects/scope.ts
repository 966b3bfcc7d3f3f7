import { type KubeObject, NAMESPACES, PART_OF_LABEL } from "@trireme/api";
import { hasCode } from "@trireme/base";
import type { ListOptions, ResourceRef } from "@trireme/client";
import type { Access } from "../access/access.ts";

/** The part of a cluster that a command works on. */
export interface Scope {
  readonly client: Access["client"];
  /** The namespace that kubectl would use. Undefined for all namespaces. */
  readonly namespace: string | undefined;
  /** Whether `-n` or the compose file in the working directory selects the namespace. */
  readonly isExplicit: boolean;
  readonly selectors: Pick<ListOptions, "labelSelector" | "fieldSelector">;
  /** Returns the compose projects that are searched too. Empty if an option or the context selects a namespace. */
  projects(): Promise<readonly string[]>;
}

interface Selection {
  readonly namespace?: string | undefined;
  readonly allNamespaces?: boolean | undefined;
  readonly selector?: string | undefined;
  readonly fieldSelector?: string | undefined;
}

export function createScope(access: Access, selection: Selection): Scope {
  const { namespace, allNamespaces = false, selector, fieldSelector } = selection;
  const isSelected = allNamespaces || namespace !== undefined || access.namespace !== "default";
  let projects: Promise<string[]> | undefined;
  return {
    client: access.client,
    namespace: allNamespaces ? undefined : (namespace ?? access.namespace),
    isExplicit: namespace !== undefined,
    selectors: { ...(selector ? { labelSelector: selector } : {}), ...(fieldSelector ? { fieldSelector } : {}) },
    projects: async () => (isSelected ? [] : (projects ??= listProjects(access))),
  };
}

async function listProjects({ client }: Access): Promise<string[]> {
  const list = await ignoreForbidden(client.resource<KubeObject>(NAMESPACES).list({ labelSelector: PART_OF_LABEL }));
  return (list?.items ?? []).flatMap(({ metadata: { name, labels, deletionTimestamp } }) =>
    name === labels?.[PART_OF_LABEL] && name !== "default" && deletionTimestamp === undefined ? [name] : [],
  );
}

/** Returns a scope of exactly one namespace. */
export function narrowed(scope: Scope, namespace: string | undefined): Scope {
  return { ...scope, namespace, projects: async () => [] };
}

/** Returns the scope's namespace and its projects. */
export async function namespacesOf(scope: Scope): Promise<(string | undefined)[]> {
  return [scope.namespace, ...(await scope.projects())];
}

export function needsNamespaceColumn(scope: Scope, objects: readonly KubeObject[]): boolean {
  return scope.namespace === undefined || new Set(objects.map(({ metadata }) => metadata.namespace)).size > 1;
}

/** Lists objects in the scope's namespace and in those of its projects that the user may read. */
export async function listIn<T extends KubeObject>(
  scope: Scope,
  resource: ResourceRef,
  options: ListOptions = scope.selectors,
): Promise<T[]> {
  const list = (namespace: string | undefined) => scope.client.resource<T>(resource, namespace).list(options);
  const projects = resource.namespaced ? await scope.projects() : [];
  const lists = await Promise.all([list(scope.namespace), ...projects.map((name) => ignoreForbidden(list(name)))]);
  return lists.flatMap((one) => one?.items ?? []);
}

/** Returns undefined instead of throwing Forbidden, for lookups that the user did not request. */
export async function ignoreForbidden<T>(request: Promise<T>): Promise<T | undefined> {
  try {
    return await request;
  } catch (thrown) {
    if (hasCode(thrown, "Forbidden")) return undefined;
    throw thrown;
  }
}
