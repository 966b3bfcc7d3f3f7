import { CUSTOMRESOURCEDEFINITIONS, type CustomResourceDefinition, type Resource, isConditionTrue } from "@trireme/api";
import { CLEANUP_FINALIZER, withDefinitionStatus } from "@trireme/api-machinery";
import { type Clock, hasCode } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { StoredObject } from "../request/stored-object.ts";
import { APISERVER } from "../request/user.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

const CRDS = CUSTOMRESOURCEDEFINITIONS as Resource;

/** Poll interval for a terminating CRD whose custom resources still have finalizers. */
const RETRY_MS = 1000;

/** Maximum number of custom resources deleted concurrently per CRD. */
const CONCURRENCY = 16;

/**
 * Deletes the custom resources of terminating CRDs, and accepts a CRD's names once a naming conflict is resolved. Runs
 * on every server; each deletes in random order to spread the work.
 */
export class DefinitionCleanup {
  private readonly pipeline: RequestPipeline;
  private readonly cache: WatchCache;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly running = new Set<string>();
  private readonly stops: (() => void)[] = [];
  private isStopped = false;

  constructor(pipeline: RequestPipeline, cache: WatchCache, clock: Clock, log: Logger) {
    this.pipeline = pipeline;
    this.cache = cache;
    this.clock = clock;
    this.log = log;
  }

  start(): void {
    const checkAll = (): void => {
      for (const definition of this.pipeline.catalog.definitions()) this.check(definition);
    };
    this.stops.push(this.cache.subscribe(CRDS, { onEvent: checkAll, onReset: checkAll }));
    checkAll();
  }

  stop(): void {
    this.isStopped = true;
    for (const stop of this.stops) stop();
  }

  private check(definition: CustomResourceDefinition): void {
    const { name, deletionTimestamp, finalizers = [] } = definition.metadata;
    const isDue = deletionTimestamp !== undefined && finalizers.includes(CLEANUP_FINALIZER);
    if ((!isDue && !hasReleasedNames(definition, this.pipeline.catalog.definitions())) || this.running.has(name))
      return;
    this.running.add(name);
    (isDue ? this.remove(definition) : this.touch(name))
      .catch((thrown: unknown) => {
        if (hasCode(thrown, "NotFound") || hasCode(thrown, "Conflict")) return true;
        this.log.warn("failed to clean up custom resource definition", { err: thrown, name });
        return false;
      })
      .then((isDone) => {
        if (isDone) this.running.delete(name);
        else this.clock.after(RETRY_MS, () => this.retry(name));
      })
      .catch((thrown: unknown) => this.log.error("custom resource cleanup failed", { err: thrown }));
  }

  private retry(name: string): void {
    this.running.delete(name);
    if (this.isStopped) return;
    for (const definition of this.pipeline.catalog.definitions()) {
      if (definition.metadata.name === name) this.check(definition);
    }
  }

  /** Deletes a CRD's custom resources, then the CRD itself. Returns whether the cleanup is complete. */
  private async remove({ metadata, spec }: CustomResourceDefinition): Promise<boolean> {
    const caller = { user: APISERVER };
    const { group, names, scope, versions } = spec;
    const version = versions.find(({ storage }) => storage)!.name;
    const served = this.pipeline.catalog.current.resourceFor(group, version, names.plural);
    const resource = served ?? {
      ...CRDS,
      group,
      version,
      resource: names.plural,
      kind: names.kind,
      namespaced: scope === "Namespaced",
    };
    const { items } = await this.pipeline.list(caller, { resource }, {});
    // Another server may have removed the definition, and the objects may be those of a new one.
    const live = await this.pipeline.get(caller, { resource: CRDS, name: metadata.name });
    if (live.object.metadata.uid !== metadata.uid) return false;
    const queue = shuffled(items.filter(({ object }) => object.metadata.deletionTimestamp === undefined));
    const work = async (): Promise<void> => {
      for (let next = queue.pop(); next !== undefined && !this.isStopped; next = queue.pop()) {
        await this.delete(resource, next);
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    const left = items.length === 0 ? [] : (await this.pipeline.list(caller, { resource }, { limit: 1 })).items;
    if (left.length > 0) return false;
    const current = (await this.pipeline.get(caller, { resource: CRDS, name: metadata.name })).object;
    const finalizers = (current.metadata.finalizers ?? []).filter((one) => one !== CLEANUP_FINALIZER);
    const { uid, resourceVersion } = current.metadata;
    const body = { metadata: { uid, resourceVersion, finalizers: finalizers.length === 0 ? null : finalizers } };
    await this.pipeline.patch(caller, { resource: CRDS, name: metadata.name }, { type: "merge", body });
    return true;
  }

  private async delete(resource: Resource, { object: { metadata } }: StoredObject): Promise<void> {
    const target = { resource, namespace: metadata.namespace, name: metadata.name };
    // Another server may have deleted it.
    if (
      this.cache.of(resource).get(target.namespace ? `${target.namespace}/${target.name}` : target.name) === undefined
    )
      return;
    try {
      await this.pipeline.delete({ user: APISERVER }, target, { uid: metadata.uid });
    } catch (thrown) {
      if (!hasCode(thrown, "NotFound") && !hasCode(thrown, "Conflict")) throw thrown;
    }
  }

  /** Sends an empty patch to a CRD so that its status is recomputed. */
  private async touch(name: string): Promise<boolean> {
    await this.pipeline.patch({ user: APISERVER }, { resource: CRDS, name }, { type: "merge", body: {} });
    return true;
  }
}

/** Whether a CRD's names were rejected because of a conflict that no longer exists. */
function hasReleasedNames(definition: CustomResourceDefinition, all: Iterable<CustomResourceDefinition>): boolean {
  if (isConditionTrue(definition.status, "NamesAccepted")) return false;
  return isConditionTrue(withDefinitionStatus(definition, all, "").status, "NamesAccepted");
}

function shuffled<T>(items: readonly T[]): T[] {
  return items
    .map((item) => ({ item, at: Math.random() }))
    .toSorted((a, b) => a.at - b.at)
    .map(({ item }) => item);
}
