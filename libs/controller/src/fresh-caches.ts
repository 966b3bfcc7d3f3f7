import { type KubeObject, type LabelSelector, formatLabelSelector, labelSelectorMatches } from "@trireme/api";
import { type Clock, TriremeError, sleepOn } from "@trireme/base";
import type { ApiClient, ApiObject, ResourceRef } from "@trireme/client";
import type { Informer } from "./informer-types.ts";
import { keyOfObject, revisionOf } from "./object-store.ts";

/** A resource and the informer that caches it. The optional fields narrow it to some of the objects. */
export interface CachedResource {
  readonly resource: ResourceRef;
  readonly informer: Informer<ApiObject>;
  readonly namespace?: string | undefined;
  readonly name?: string;
  readonly selector?: LabelSelector | undefined;
}

// Poll interval; the first check usually succeeds.
const POLL_MS = 10;
// If the caches take longer than this to catch up, another server should lead.
const CATCH_UP_TIMEOUT_MS = 10_000;

/**
 * Waits until the informers hold every change that was committed before the call, deletions included. Throws Timeout if
 * an informer is still behind `timeoutMs` after the response to a linearizable list.
 */
export async function waitForFreshCaches(
  client: ApiClient,
  sources: readonly CachedResource[],
  signal: AbortSignal | undefined,
  clock: Clock,
  timeoutMs = CATCH_UP_TIMEOUT_MS,
): Promise<void> {
  const metadata = client.metadataOnly();
  await Promise.all(
    sources.map(async (source) => {
      const { resource, informer, namespace, name, selector } = source;
      const { items, resourceVersion } = await metadata.resource(resource, namespace).list({
        ...(signal === undefined ? {} : { signal }),
        ...(name === undefined ? {} : { fieldSelector: `metadata.name=${name}` }),
        ...(selector === undefined ? {} : { labelSelector: formatLabelSelector(selector) }),
      });
      const revision = Number(resourceVersion);
      const deadline = clock.monotonic() + timeoutMs;
      // Compare the objects too, because the revision of an idle informer advances only with bookmarks.
      while (informer.revision < revision && !holds(source, items, revision)) {
        signal?.throwIfAborted();
        if (clock.monotonic() > deadline) throw new TriremeError("Timeout", `${resource.resource}: cache is too stale`);
        await sleepOn(clock, POLL_MS);
      }
    }),
  );
}

/** Whether the cache is at least as new as a list at `revision`. */
function holds(source: CachedResource, items: readonly ApiObject[], revision: number): boolean {
  const { informer, namespace, name, selector } = source;
  const isCached = (item: ApiObject): boolean => {
    const cached = informer.get(item.metadata.namespace ?? "", item.metadata.name ?? "");
    return cached !== undefined && revisionOf(cached) >= revisionOf(item);
  };
  const listed = new Set(items.map(keyOfObject));
  const isDeleted = (cached: ApiObject | undefined): boolean =>
    cached !== undefined &&
    (selector === undefined || labelSelectorMatches(selector, (cached as KubeObject).metadata.labels)) &&
    revisionOf(cached) <= revision &&
    !listed.has(keyOfObject(cached));
  const candidates = name === undefined ? informer.list(namespace) : [informer.get(namespace ?? "", name)];
  return items.every(isCached) && !candidates.some(isDeleted);
}
