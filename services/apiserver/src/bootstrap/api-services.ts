import { APISERVICES, type APIService, BUILT_IN, type Resource } from "@trireme/api";
import { hasCode } from "@trireme/base";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { Caller } from "../request/request.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

const RESOURCE = APISERVICES as Resource;
const MANAGED = "kube-aggregator.kubernetes.io/automanaged";
/** `groupPriorityMinimum` of built-in groups, as in Kubernetes. Aggregated APIs use lower values. */
const CORE_PRIORITY = 18_000;
const GROUP_PRIORITY = 17_000;

/** No APIService is created for this group, as in Kubernetes, so that metrics-server can register its own. */
const REPLACEABLE = "metrics.k8s.io";

/** Creates an APIService per built-in group and version, and deletes stale auto-managed APIServices. Idempotent. */
export async function ensureApiServices(pipeline: RequestPipeline, cache: WatchCache, caller: Caller): Promise<void> {
  const versions = [...BUILT_IN.groups.values()].flat().filter(({ group }) => group !== REPLACEABLE);
  const wanted = new Map(versions.map((one) => [`${one.version}.${one.group}`, one]));
  const present = new Map([...cache.of(RESOURCE).range("")].map(({ path, object }) => [path, object.metadata]));
  const missing = [...wanted].filter(([name]) => !present.has(name));
  // Create them in parallel so that the store can batch the writes.
  await Promise.all(
    missing.map(async ([name, { group, version }]) => {
      const groupPriorityMinimum = group === "" ? CORE_PRIORITY : GROUP_PRIORITY;
      const spec = { group, version, groupPriorityMinimum, versionPriority: 1 };
      const object: APIService = { metadata: { name, labels: { [MANAGED]: "onstart" } }, spec };
      // Another server may have created it concurrently.
      await pipeline.create(caller, { resource: RESOURCE }, object, {}).catch(ignore("AlreadyExists"));
    }),
  );
  for (const [name, { labels, uid }] of present) {
    if (wanted.has(name) || labels?.[MANAGED] !== "onstart") continue;
    await pipeline.delete(caller, { resource: RESOURCE, name }, { uid }).catch(ignore("NotFound"));
  }
}

const ignore =
  (code: Parameters<typeof hasCode>[1]) =>
  (thrown: unknown): void => {
    if (!hasCode(thrown, code)) throw thrown;
  };
