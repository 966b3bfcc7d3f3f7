import { EVENTS, LEASES, NAMESPACES, type Resource, isQuantity, parseQuantity } from "@trireme/api";
import { QUOTA_PERCENT, STORE_BUDGET, copyMarkOf, grantsOf, projectOfNamespace } from "@trireme/contracts";
import { resourceId } from "../storage/keys.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

const DEFAULT_BUDGET = "64Mi";

/** The index of copies by their project. No label can have this key. */
const SOURCE_INDEX = "(source)";

/** An update that adds at most this many bytes is small. */
const SMALL_BYTES = 16 * 1024;

/** Small updates, such as those of Leases and endpoints, may use this multiple of the budget. */
const HEADROOM = 1.25;

/** `status` is a status update by a node, a controller or an administrator. */
export type WriteKind = "create" | "update" | "status" | "delete";

/**
 * Returns the percentage of the store's quota up to which a write that adds `bytes` is accepted, or undefined for the
 * whole quota. Users can make controllers create objects, so these end before the writes that running pods depend on.
 */
export function quotaPercentOf(
  resource: Resource,
  kind: WriteKind,
  bytes: number,
  bySystem: boolean,
): number | undefined {
  if (bytes === 0 || kind === "delete") return undefined;
  const id = resourceId(resource);
  const isSmall = kind !== "create" && bytes <= SMALL_BYTES;
  if (!bySystem || id === resourceId(EVENTS)) return isSmall ? QUOTA_PERCENT.smallUpdates : QUOTA_PERCENT.users;
  return isSmall || id === resourceId(LEASES) ? undefined : QUOTA_PERCENT.components;
}

/** Limits the bytes of a tenant's project and its copies. Writes in flight at other servers are not counted. */
export class StoreBudget {
  private readonly cache: WatchCache;
  private readonly inFlight = new Map<string, number>();

  constructor(cache: WatchCache) {
    this.cache = cache;
  }

  /** Returns why a write may not add `bytes` to a namespace, or undefined. */
  problemOf(name: string, kind: WriteKind, bytes: number): { message: string; fix: string } | undefined {
    const isSmall = kind !== "create" && bytes <= SMALL_BYTES;
    if (bytes === 0 || kind === "delete" || (kind === "status" && isSmall)) return undefined;
    const namespaces = this.cache.of(NAMESPACES);
    const namespace = projectOfNamespace(name, namespaces.get(name)?.object);
    const object = namespaces.get(namespace)?.object;
    if (grantsOf(object) === undefined) return undefined;
    const annotated = object?.metadata.annotations?.[STORE_BUDGET] ?? "";
    const budget = isQuantity(annotated) ? annotated : DEFAULT_BUDGET;
    const copies = namespaces.withLabel("", SOURCE_INDEX, [namespace], (one) => copyMarkOf(one.object)?.source);
    const names = [namespace, ...copies.map((one) => one.object.metadata.name)];
    const needed = names.reduce(
      (sum, one) => sum + this.cache.usage.bytesIn(one) + (this.inFlight.get(one) ?? 0),
      bytes,
    );
    if (needed <= parseQuantity(budget).value * (isSmall ? HEADROOM : 1)) return undefined;
    const mebibytes = Math.ceil(needed / 2 ** 20);
    const raise = `kubectl annotate --overwrite namespace ${namespace} ${STORE_BUDGET}=${2 * mebibytes}Mi`;
    const message = `the objects of namespace ${namespace} would take ${mebibytes}Mi, and its store budget is ${budget}`;
    return { message, fix: `delete objects, or have an administrator run: ${raise}` };
  }

  /** Counts the bytes of a write in flight. A negative number releases them. */
  reserve(namespace: string, bytes: number): void {
    const sum = (this.inFlight.get(namespace) ?? 0) + bytes;
    if (sum === 0) this.inFlight.delete(namespace);
    else this.inFlight.set(namespace, sum);
  }
}
