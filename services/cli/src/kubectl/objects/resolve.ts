import {
  CRONJOBS,
  DAEMONSETS,
  DEPLOYMENTS,
  type Deployment,
  JOBS,
  type KubeObject,
  PERSISTENTVOLUMECLAIMS,
  PODS,
  type Pod,
  type PodTemplateSpec,
  RESOURCES,
  type Resource,
  SERVICES,
  STATEFULSETS,
  type Service,
  closest,
  cronJobOfRun,
  labelSelectorMatches,
  podTemplateOf,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type ApiClient, type ResourceClient, discoverResources } from "@trireme/client";
import { REPLACED_PROXY, serviceName } from "@trireme/compose";
import { INGRESS_PROXY_HOST, JOINED_SERVICES, NAME_LABEL, PART_OF_LABEL, isComposeService } from "@trireme/contracts";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { checkLeftOutHere, leftOutError } from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { type Scope, ignoreForbidden, listIn, namespacesOf, narrowed } from "./scope.ts";

/** A built-in or custom resource. */
export type ResourceType = Pick<Resource, "group" | "version" | "resource" | "kind" | "namespaced" | "singular">;

/** An object that a command works on. */
export interface Target<T extends KubeObject = KubeObject> {
  readonly resource: ResourceType;
  readonly object: T;
  /** The container of the named compose service, if several services share its pods. */
  readonly container?: string;
  /** The workload whose pods the named service has joined. `object` is then its Service, which changes no pod. */
  readonly owner?: Target;
}

/** An argument in one of kubectl's forms. Without a name it refers to all objects of the resource. */
export interface Reference {
  readonly resource: ResourceType;
  readonly name?: string;
}

/** The kinds that count as services. */
const WORKLOADS: readonly ResourceType[] = [DEPLOYMENTS, STATEFULSETS, DAEMONSETS, CRONJOBS, JOBS];

/** Maximum number of names that an error suggests. */
const MAX_SUGGESTIONS = 20;

/**
 * Finds a resource by one of its names, as kubectl does: `backups`, `bk`, `backups.example.com`. `volume` means a
 * claim, unless a custom resource has that name. Throws NotFound.
 */
export async function findResource(client: ApiClient, word: string): Promise<ResourceType> {
  const [name = "", ...rest] = word.toLowerCase().split(".");
  const isWanted = (it: ResourceType & Pick<Resource, "shortNames">): boolean =>
    [it.resource, it.singular, it.kind.toLowerCase(), ...it.shortNames].includes(name) &&
    ["", it.group, `${it.version}.${it.group}`].includes(rest.join("."));
  const found = RESOURCES.find(isWanted) ?? (await discoverResources(client)).find(isWanted);
  if (found !== undefined) return found;
  if (/^volumes?$/i.test(word)) return PERSISTENTVOLUMECLAIMS;
  const similar = closest(
    word,
    RESOURCES.flatMap(({ resource, singular }) => [resource, singular]),
  );
  throw cliError("unknown-kind", `the server doesn't have a resource type "${word}"`, {
    fix: similar && `did you mean "${similar}"?`,
  });
}

/** Parses `KIND[,KIND...] [NAME...]` or `KIND/NAME...`. Throws NotFound for an unknown kind. */
export async function parseReferences(client: ApiClient, words: readonly string[]): Promise<Reference[]> {
  if (words.some((word) => word.includes("/"))) {
    return Promise.all(
      words.map(async (word) => {
        const [kind, name, ...rest] = word.split("/");
        if (kind && name && rest.length === 0) return { resource: await findResource(client, kind), name };
        throw cliError("usage", `"${word}" must have the form KIND/NAME`);
      }),
    );
  }
  const [kinds = "", ...names] = words;
  const resources: ResourceType[] = [];
  for (const kind of kinds.split(",")) {
    if (kind === "all") resources.push(...RESOURCES.filter(({ categories }) => categories.includes(kind)));
    else resources.push(await findResource(client, kind));
  }
  return resources.flatMap((resource) =>
    names.length === 0 ? [{ resource }] : names.map((name) => ({ resource, name })),
  );
}

/**
 * Resolves kubectl's forms and the names of services. A service takes precedence over a kind of the same name,
 * because `node`, `jobs` and `events` are common names of compose services. Throws NotFound, or BadRequest if a name is
 * ambiguous. With `wholeKinds`, a kind without names selects all its objects.
 */
export async function resolveAll(
  scope: Scope,
  words: readonly string[],
  { wholeKinds = false } = {},
): Promise<Target[]> {
  const known = words.every((word) => word.includes("/")) ? [] : await listWorkloads(scope);
  const isByName =
    (words.length === 1 && !wholeKinds) ||
    words.some((word) => word.includes("/")) ||
    words.every((word) => named(known, word).length > 0);
  const references = isByName ? undefined : await ignoreNotFound(parseReferences(scope.client, words));
  const found = await Promise.all(
    references?.map((one) => resolveReference(scope, one)) ?? words.map((word) => resolveWord(scope, known, word)),
  );
  return [...new Map(found.flat().map((target) => [target.object.metadata.uid, target])).values()];
}

/** Like {@link resolveAll}, but throws unless there is exactly one object. */
export async function resolveOne(scope: Scope, words: readonly string[]): Promise<Target> {
  const found = await resolveAll(scope, words);
  if (found.length > 1) throw ambiguous(words.join(" "), found);
  if (found[0] === undefined) throw new TriremeError("NotFound", `no ${words.join(" ")} found`);
  return found[0];
}

/** Returns the referenced objects. Searches compose projects only if the name is not found in the scope's namespace. */
export async function resolveReference(scope: Scope, { resource, name }: Reference): Promise<Target[]> {
  const targets = (objects: readonly KubeObject[]): Target[] => objects.map((object) => ({ resource, object }));
  if (name === undefined) return targets(await listIn(narrowed(scope, scope.namespace), resource));
  if (scope.selectors.labelSelector !== undefined) {
    throw cliError("usage", "name cannot be provided when a selector is specified");
  }
  if (scope.namespace !== undefined || !resource.namespaced) {
    const request = scope.client.resource<KubeObject>(resource, scope.namespace).get(name);
    const isFinal =
      (await ignoreForbidden(ignoreNotFound(request))) !== undefined || (await scope.projects()).length === 0;
    if (isFinal) return targets([await request]);
  }
  const found = targets(await listIn(scope, resource, { fieldSelector: `metadata.name=${name}` }));
  if (found.length > 1) throw ambiguous(`${resource.singular}/${name}`, found);
  if (found.length === 0)
    throw new TriremeError("NotFound", `${qualified(resource.resource, resource)} "${name}" not found`);
  return found;
}

/** Lists the workloads in a scope, except for the Jobs of CronJobs. */
export async function listWorkloads(scope: Scope): Promise<Target[]> {
  const lists = await Promise.all(
    WORKLOADS.map(async (resource) =>
      ((await ignoreForbidden(listIn(scope, resource))) ?? []).map((object) => ({ resource, object })),
    ),
  );
  return lists.flat().filter(({ object }) => !object.metadata.ownerReferences?.some(({ kind }) => kind === "CronJob"));
}

/** Returns the workloads of the selected project or namespace. Throws if that is ambiguous. */
export async function wholeProject(scope: Scope): Promise<Target[]> {
  const project = await scope.currentProject();
  if (project !== undefined) return listWorkloads(narrowed(scope, project));
  const found = await listWorkloads(scope);
  const namespaces = [...new Set(found.map(({ object }) => `-p ${object.metadata.namespace}`))];
  if (scope.isExplicit || found.length === 0 || (scope.selectors.labelSelector && namespaces.length === 1))
    return found;
  throw cliError("ambiguous-name", "no service or project is selected", {
    fix: `name the services, or select all with ${namespaces.join(" or ")}`,
  });
}

/** Returns the workloads that run the named service, or else those labelled with that name. */
function named(known: readonly Target[], word: string): Target[] {
  // Compose allows names such as `my_api`, which the conversion has changed.
  const exists = known.some(({ object }) => object.metadata.name === word);
  const name = exists || word.includes("/") ? word : serviceName(word);
  const labelled = (label: string) => known.filter(({ object }) => object.metadata.labels?.[label] === name);
  const exact = known.filter(({ object }) => object.metadata.name === name);
  const elsewhere = labelled(NAME_LABEL).filter(
    ({ object }) => !exact.some((it) => it.object.metadata.namespace === object.metadata.namespace),
  );
  return (
    [
      [...exact.map(withOwnContainer), ...elsewhere, ...known.filter((one) => hasJoined(name, one))],
      labelled(PART_OF_LABEL),
      labelled("app"),
    ].find(({ length }) => length > 0) ?? []
  );
}

/** Returns the services that have joined a pod of a compose service. Each is a container of its name. */
export function joinedServices(pod: PodTemplateSpec | undefined): string[] {
  return pod?.metadata?.annotations?.[JOINED_SERVICES]?.split(",") ?? [];
}

const hasJoined = (service: string, { object }: Target): boolean =>
  joinedServices(podTemplateOf(object)).includes(service);

function withOwnContainer(target: Target): Target {
  const isShared = joinedServices(podTemplateOf(target.object)).length > 0;
  return isShared ? { ...target, container: target.object.metadata.name } : target;
}

async function resolveWord(scope: Scope, known: readonly Target[], word: string): Promise<Target[]> {
  if (word.includes("/")) return resolveReference(scope, (await parseReferences(scope.client, [word]))[0]!);
  const project = await scope.currentProject();
  const own = named(
    known.filter(({ object }) => object.metadata.namespace === project),
    word,
  );
  const found = own.length > 0 ? own : named(known, word);
  const namespaces = new Set(found.map(({ object }) => object.metadata.namespace));
  if (namespaces.size > 1 || found.filter(({ object }) => object.metadata.name === word).length > 1) {
    throw ambiguous(word, found);
  }
  const container = serviceName(word);
  const owner = found.find((one) => hasJoined(container, one));
  if (owner !== undefined) {
    const object = await scope.client.resource<Service>(SERVICES, owner.object.metadata.namespace).get(container);
    return [{ resource: SERVICES, object, container, owner }];
  }
  if (found.length > 0) return found;
  for (const resource of [PODS, SERVICES]) {
    const other = await ignoreNotFound(resolveReference(scope, { resource, name: word }));
    if (other?.some(({ object }) => (object as Service).spec.externalName === INGRESS_PROXY_HOST))
      throw leftOutError(word, REPLACED_PROXY);
    if (other !== undefined) return other;
  }
  if (project !== undefined) checkLeftOutHere(word);
  const names = [...new Set(known.map(({ object }) => object.metadata.name))].toSorted().slice(0, MAX_SUGGESTIONS);
  const searched = (await namespacesOf(scope)).filter((one) => one !== undefined && one !== "default");
  const where = searched.length === 0 ? "" : ` in project ${searched.join(", ")}`;
  const hint = names.length === 0 ? "`tri ps -A` lists the pods of all projects" : `use one of: ${names.join(", ")}`;
  throw cliError("not-found", `no service or pod "${word}"${where}`, { fix: hint });
}

function ambiguous(word: string, candidates: readonly Target[]): TriremeError {
  const projects = new Set(candidates.filter(isService).map(({ object }) => `-p ${object.metadata.namespace}`));
  if (projects.size === candidates.length) {
    const fix = `add ${[...projects].toSorted().slice(0, MAX_SUGGESTIONS).join(" or ")}`;
    return cliError("ambiguous-name", `several projects have a service "${word}"`, { fix });
  }
  return cliError("ambiguous-name", `"${word}" matches several objects`, {
    fix: `use ${formatCandidates(candidates)}`,
  });
}

/** Formats each object as the arguments that select it. */
export function formatCandidates(candidates: readonly Target[]): string {
  const lines = candidates.map(
    ({ resource, object: { metadata } }) =>
      `${resource.singular}/${metadata.name}${resource.namespaced ? ` -n ${metadata.namespace}` : ""}`,
  );
  return lines.toSorted().slice(0, MAX_SUGGESTIONS).join(", or ");
}

/** Appends a resource's group to one of its names. */
export function qualified(name: string, { group }: ResourceType): string {
  return group === "" ? name : `${name}.${group}`;
}

/** Formats an object's name like kubectl: `deployment.apps/hello`. */
export function nameOf({ resource, object }: Target): string {
  return `${qualified(resource.singular, resource)}/${object.metadata.name}`;
}

/** Names a compose service as its file does, and any other object like kubectl. */
export function subjectOf(target: Target): string {
  return isService(target) ? target.object.metadata.name : nameOf(target);
}

const isService = ({ object, owner, resource }: Target): boolean =>
  owner !== undefined || (resource.kind !== "Pod" && isComposeService(object));

/** Returns the client for an object's resource and namespace. */
export function clientFor<T extends KubeObject>(client: ApiClient, { resource, object }: Target<T>): ResourceClient<T> {
  return client.resource<T>(resource, object.metadata.namespace);
}

/** Returns whether a pod belongs to an object. False for kinds without pods. */
export function selects({ resource, object }: Target, pod: Pod): boolean {
  const { name, namespace, labels = {} } = pod.metadata;
  if (resource.kind === "Node") return pod.spec?.nodeName === object.metadata.name;
  if (namespace !== object.metadata.namespace) return false;
  switch (resource.kind) {
    case "Pod":
      return name === object.metadata.name;
    case "CronJob":
      return cronJobOfRun(labels["job-name"] ?? "") === object.metadata.name;
    case "Service":
    case "ReplicationController": {
      const matchLabels = (object as Service).spec?.selector ?? {};
      return Object.keys(matchLabels).length > 0 && labelSelectorMatches({ matchLabels }, labels);
    }
    default:
      // Check the group: other selectors, such as that of a PersistentVolumeClaim, do not select pods.
      return (
        ["apps", "batch", "policy"].includes(resource.group) &&
        labelSelectorMatches((object as Deployment).spec?.selector, labels)
      );
  }
}

/** Returns the pods of a workload, Service or node, or the pod itself. */
export async function podsOf(client: ApiClient, target: Target): Promise<Pod[]> {
  if (target.resource.kind === "Pod") return [target.object as Pod];
  if (!("spec" in target.object)) return [];
  const { items } = await client.resource<Pod>(PODS, target.object.metadata.namespace).list();
  return items.filter((pod) => selects(target, pod));
}

/** Returns the pods of the named objects, or without names all pods in the scope. `matches` also applies to later pods. */
export async function selectPods(scope: Scope, words: readonly string[]) {
  const targets = words.length === 0 ? [] : await resolveAll({ ...scope, selectors: {} }, words);
  const matches = (pod: Pod): boolean => words.length === 0 || targets.some((target) => selects(target, pod));
  return { targets, matches, pods: (await listIn<Pod>(scope, PODS)).filter(matches) };
}
