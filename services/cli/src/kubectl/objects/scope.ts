import { type KubeObject, NAMESPACES, SERVICES } from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { ListOptions, ResourceRef } from "@trireme/client";
import { PART_OF_LABEL } from "@trireme/contracts";
import type { Access } from "../../shared/access/access.ts";
import { currentProject } from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";

/** The part of a cluster that a command works on. */
export interface Scope {
  readonly client: Access["client"];
  /** The namespace that kubectl would use. Undefined for all namespaces. */
  readonly namespace: string | undefined;
  /** Whether an option selects the namespace. */
  readonly isExplicit: boolean;
  readonly selectors: Pick<ListOptions, "labelSelector" | "fieldSelector">;
  /** Returns the compose projects to search as well. Empty if an option or the context selects a namespace. */
  projects(): Promise<readonly string[]>;
  /** Returns the project of the compose file in the working directory. If there is one, no other is searched. */
  currentProject(): Promise<string | undefined>;
}

export interface Selection {
  readonly namespace?: string | undefined;
  readonly allNamespaces?: boolean | undefined;
  readonly selector?: string | undefined;
  readonly fieldSelector?: string | undefined;
}

interface Projects {
  readonly names: readonly string[];
  readonly current?: string;
}

/** Returns the namespace that `-n` names, or else the context. A context with `default` names none. */
export function namedNamespace(access: Access, { namespace }: Selection): string | undefined {
  return namespace ?? (access.namespace === "default" ? undefined : access.namespace);
}

/** Returns the {@link namedNamespace}, or else the project of the working directory, or else `default`. */
export function selectedNamespace(access: Access, selection: Selection): string {
  return namedNamespace(access, selection) ?? currentProject() ?? "default";
}

export function createScope(access: Access, selection: Selection): Scope {
  const { namespace, allNamespaces = false, selector, fieldSelector } = selection;
  const isSelected = allNamespaces || namedNamespace(access, selection) !== undefined;
  const isOfContext = isSelected && !allNamespaces && namespace === undefined;
  let found: Promise<Projects> | undefined;
  const lookUp = async (): Promise<Projects> => (isSelected ? { names: [] } : (found ??= findProjects(access)));
  return {
    client: access.client,
    namespace: allNamespaces ? undefined : (namespace ?? access.namespace),
    isExplicit: namespace !== undefined,
    selectors: { ...(selector ? { labelSelector: selector } : {}), ...(fieldSelector ? { fieldSelector } : {}) },
    projects: async () => (await lookUp()).names,
    currentProject: async () => (isOfContext ? ownProject(access) : (await lookUp()).current),
  };
}

/** Returns the project of the working directory if the context selects its namespace. */
function ownProject({ namespace }: Access): string | undefined {
  return currentProject() === namespace ? namespace : undefined;
}

/** Returns the compose projects of the cluster, or undefined if the caller may not list namespaces. */
async function listProjects({ client }: Access): Promise<string[] | undefined> {
  const namespaces = await ignoreForbidden(client.resource<KubeObject>(NAMESPACES).list());
  if (namespaces === undefined) return undefined;
  const candidates = namespaces.items.filter(
    ({ metadata: { name, deletionTimestamp } }) => !/^default$|^kube-/.test(name) && deletionTimestamp === undefined,
  );
  // A namespace that existed before its project has no label. The project's Services have one.
  const request = candidates.every(isLabelled)
    ? undefined
    : ignoreForbidden(client.metadataOnly().resource<KubeObject>(SERVICES).list({ labelSelector: PART_OF_LABEL }));
  const services = ((await request)?.items ?? []).filter(isLabelled).map(({ metadata }) => metadata.namespace);
  return candidates
    .filter((one) => isLabelled(one) || services.includes(one.metadata.name))
    .map(({ metadata }) => metadata.name);
}

function isLabelled({ metadata: { name, namespace = name, labels } }: KubeObject): boolean {
  return labels?.[PART_OF_LABEL] === namespace;
}

async function findProjects(access: Access): Promise<Projects> {
  const names = await listProjects(access);
  const current = names?.length === 0 ? undefined : currentProject();
  if (current === undefined) return { names: names ?? [] };
  if (names === undefined || names.includes(current)) return { names: [current], current };
  // Do not fall back to a service of the same name in another project.
  process.stderr.write(
    `The compose project "${current}" of this folder is not deployed. For another one, add -p ${names.join(" or -p ")}\n`,
  );
  return { names: [] };
}

/** Throws if an option names a project that does not exist. The API lists such a namespace as empty. */
export async function requireProject({ client, isExplicit, namespace }: Scope): Promise<void> {
  if (!isExplicit || namespace === undefined) return;
  const list = await ignoreForbidden(client.resource<KubeObject>(NAMESPACES).list());
  if (list === undefined || list.items.some(({ metadata }) => metadata.name === namespace)) return;
  throw cliError("not-found", `there is no project ${namespace}`, {
    fix: "check the name; `tri ps -A` lists all projects",
  });
}

/** Returns a scope of exactly one namespace. */
export function narrowed(scope: Scope, namespace: string | undefined): Scope {
  return { ...scope, namespace, projects: async () => [], currentProject: async () => undefined };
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
  const own = list(scope.namespace);
  const lists = await Promise.all([own, ...projects.map(list)].map(ignoreForbidden));
  // A user may have access to the project alone. Without any access, this throws the error of the namespace.
  if (!lists.some(Boolean)) await own;
  return lists.flatMap((one) => one?.items ?? []);
}

/** Returns undefined instead of throwing Forbidden, for lookups that the user did not request. */
export const ignoreForbidden = <T>(request: Promise<T>): Promise<T | undefined> => ignoring("Forbidden", request);
