import { type Clock, ignoring, repeat } from "@trireme/base";
import { EVENTS, type KubeObject, type ObjectMeta, PODS, type Resource } from "@trireme/api";
import type { Logger } from "@trireme/telemetry";
import { APISERVER } from "../request/user.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

/** Events expire this long after their last write, as in Kubernetes. */
const EVENT_LIFE_MS = 60 * 60 * 1000;

/**
 * A namespace keeps this many Events, and {@link EVENTS_PER_POD} more for each of its pods. A release writes about eight,
 * so a burst of releases would otherwise fill the memory of each server. The history still has the older Events.
 */
const EVENTS_PER_NAMESPACE = 300;
const EVENTS_PER_POD = 10;

const SWEEP_EVERY_MS = 60_000;

/** Maximum number of deletions per sweep, which bounds the load on the store. Namespaces take turns. */
const MAX_PER_SWEEP = 1000;

/** Maps a revision to a time: all Events at or below `revision` were written before `at`. */
interface Sample {
  readonly revision: number;
  readonly at: number;
}

/**
 * Deletes expired Events, and the oldest ones of a namespace that has too many. Runs on every server. Age is measured by
 * revision, since an Event's timestamps come from its author's clock and updates keep its creation time. No Event
 * therefore expires during the first hour of a server's uptime.
 */
export class EventExpiry {
  private readonly pipeline: RequestPipeline;
  private readonly cache: WatchCache;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly stopping = new AbortController();
  /** One sample per sweep, covering roughly the last hour. */
  private samples: readonly Sample[] = [];

  constructor(pipeline: RequestPipeline, cache: WatchCache, clock: Clock, log: Logger) {
    this.pipeline = pipeline;
    this.cache = cache;
    this.clock = clock;
    this.log = log;
  }

  start(): void {
    const sweep = () => this.sweep().catch((err: unknown) => this.log.warn("failed to delete expired events", { err }));
    repeat(this.clock, this.stopping.signal, () => SWEEP_EVERY_MS, sweep);
  }

  stop(): void {
    this.stopping.abort();
  }

  private async sweep(): Promise<void> {
    const resource = EVENTS as Resource;
    const now = this.clock.monotonic();
    const expired = this.samples.findLast(({ at }) => at <= now - EVENT_LIFE_MS);
    const events = [...this.cache.of(resource).range("")].toSorted((a, b) => a.revision - b.revision);
    const old = Array.from(Map.groupBy(events, namespaceOf), ([namespace, own]) => {
      const excess = own.length - this.limitOf(namespace);
      const due = own.filter(({ revision }, rank) => rank < excess || revision <= (expired?.revision ?? 0));
      return firstDeletable(due);
    });
    const newest = events.at(-1)?.revision ?? 0;
    const kept = this.samples.filter(({ at }) => at >= (expired?.at ?? 0));
    this.samples = [...kept, { revision: newest, at: now }];
    const errors: unknown[] = [];
    for (const { namespace, name, uid } of interleave(old).slice(0, MAX_PER_SWEEP)) {
      if (this.stopping.signal.aborted) return;
      const deletion = this.pipeline.delete({ user: APISERVER }, { resource, namespace, name }, { uid });
      await ignoring(["NotFound", "Conflict"], deletion).catch((thrown: unknown) => errors.push(thrown));
    }
    if (errors.length > 0) throw errors[0];
  }

  private limitOf(namespace: string): number {
    const pods = [...this.cache.of(PODS as Resource).range(`${namespace}/`)];
    return EVENTS_PER_NAMESPACE + EVENTS_PER_POD * pods.length;
  }
}

const namespaceOf = ({ path }: { readonly path: string }): string => path.slice(0, path.indexOf("/"));

/** Decodes no more Events than one sweep deletes. A terminating Event waits for its finalizers, and is left out. */
function firstDeletable(events: readonly { readonly object: KubeObject }[]): ObjectMeta[] {
  const all = events.values().map(({ object }) => object.metadata);
  return [...all.filter(({ deletionTimestamp }) => deletionTimestamp === undefined).take(MAX_PER_SWEEP)];
}

/** Returns the first item of each list, then the second of each, and so on. */
function interleave<T>(lists: readonly (readonly T[])[]): T[] {
  const ranked = lists.flatMap((list) => list.map((item, rank) => ({ item, rank })));
  return ranked.toSorted((a, b) => a.rank - b.rank).map(({ item }) => item);
}
