import type { Resource } from "@trireme/api";

/** Prefix of every store key that the apiserver writes. */
export const REGISTRY_PREFIX = "/registry/";

export type GroupResource = Pick<Resource, "group" | "resource">;

/** The keys of `auth/credential-records.ts`. They are cached like a resource, but not served. */
export const CREDENTIALS: GroupResource = { group: "trireme", resource: "credentials" };

/** The parts of a key such as `/registry/apps/deployments/default/web`. */
export interface ParsedKey {
  readonly resourceId: string;
  /** `<namespace>/<name>`, or `<name>` for cluster-scoped objects. */
  readonly path: string;
}

/** Returns the key segment that identifies a resource, e.g. `core/pods`. It is the same for all API versions. */
export function resourceId(resource: GroupResource): string {
  let id = resourceIds.get(resource);
  if (id === undefined) {
    id = `${resource.group === "" ? "core" : resource.group}/${resource.resource}`;
    resourceIds.set(resource, id);
  }
  return id;
}

/** A write looks up dozens of caches by ID, and a new string would be hashed each time. */
const resourceIds = new WeakMap<GroupResource, string>();

/** Whether a resource ID could be that of a custom resource, i.e. its group contains a dot (as some built-ins do). */
export function isCustomId(id: string): boolean {
  const dot = id.indexOf(".");
  return dot !== -1 && dot < id.indexOf("/");
}

/** Returns the key prefix for a resource, optionally narrowed to one namespace. */
export function prefixOf(resource: GroupResource, namespace?: string): string {
  const all = `${REGISTRY_PREFIX}${resourceId(resource)}/`;
  return namespace === undefined || namespace === "" ? all : `${all}${namespace}/`;
}

/** Returns an object's key relative to its resource prefix. */
export function pathOf(namespace: string | undefined, name: string): string {
  return namespace === undefined || namespace === "" ? name : `${namespace}/${name}`;
}

export function keyOfObject(resource: GroupResource, namespace: string | undefined, name: string): string {
  return `${REGISTRY_PREFIX}${resourceId(resource)}/${pathOf(namespace, name)}`;
}

/** Parses a key. Returns undefined for keys outside of the registry. */
export function parseKey(key: string): ParsedKey | undefined {
  if (!key.startsWith(REGISTRY_PREFIX)) return undefined;
  const group = key.indexOf("/", REGISTRY_PREFIX.length);
  if (group === -1) return undefined;
  const resource = key.indexOf("/", group + 1);
  if (resource === -1) return undefined;
  return { resourceId: key.slice(REGISTRY_PREFIX.length, resource), path: key.slice(resource + 1) };
}

/** Returns the key of an election's fence. Its mod revision is the fencing token. */
export function fenceKey(election: string): string {
  return `${REGISTRY_PREFIX}fences/${election}`;
}

/** Every join writes this key and compares its revision, so concurrent joins conflict. */
export const JOINS_KEY = `${REGISTRY_PREFIX}joins`;

/** Kinds of cluster-wide allocations. */
export type RangeKind = "serviceips" | "nodeports" | "podcidrs" | "externalports";

export function rangePrefix(kind: RangeKind): string {
  return `${REGISTRY_PREFIX}ranges/${kind}/`;
}

/** Returns the allocation key for an address, port or CIDR. The slash in a CIDR is replaced by a dash. */
export function rangeKey(kind: RangeKind, value: string): string {
  return `${rangePrefix(kind)}${value.replace("/", "-")}`;
}
