import { type Clock, ignoring, repeat } from "@trireme/base";
import { EVENTS, type ObjectMeta, type Resource } from "@trireme/api";
import type { Logger } from "@trireme/telemetry";
import { APISERVER } from "../request/user.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

/** Events expire this long after their last write, as in Kubernetes. */
const EVENT_LIFE_MS = 60 * 60 * 1000;

const SWEEP_EVERY_MS = 60_000;

/** Maximum number of deletions per sweep, which bounds the load on the store. Namespaces take turns. */
const MAX_PER_SWEEP = 500;

/** Maps a revision to a time: all Events at or below `revision` were written before `at`. */
interface Sample {
  readonly revision: number;
  readonly at: number;
}

/**
 * Deletes expired Events. Runs on every server. Age is measured by revision, since an Event's timestamps come from its
 * author's clock and updates keep its creation time. A server therefore deletes no Events during its first hour of
 * uptime.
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
    const old = new Map<string, ObjectMeta[]>();
    let newest = 0;
    for (const state of this.cache.of(resource).range("")) {
      const { path, revision } = state;
      newest = Math.max(newest, revision);
      if (expired === undefined || revision > expired.revision) continue;
      const namespace = path.slice(0, path.indexOf("/"));
      const own = old.get(namespace) ?? [];
      old.set(namespace, own);
      if (own.length === MAX_PER_SWEEP) continue;
      // A terminating Event waits for its finalizers, so another deletion would change nothing.
      if (state.object.metadata.deletionTimestamp === undefined) own.push(state.object.metadata);
    }
    const kept = this.samples.filter(({ at }) => at >= (expired?.at ?? 0));
    this.samples = [...kept, { revision: newest, at: now }];
    const errors: unknown[] = [];
    for (const { namespace, name, uid } of interleave([...old.values()]).slice(0, MAX_PER_SWEEP)) {
      if (this.stopping.signal.aborted) return;
      const deletion = this.pipeline.delete({ user: APISERVER }, { resource, namespace, name }, { uid });
      await ignoring(["NotFound", "Conflict"], deletion).catch((thrown: unknown) => errors.push(thrown));
    }
    if (errors.length > 0) throw errors[0];
  }
}

/** Returns the first item of each list, then the second of each, and so on. */
function interleave<T>(lists: readonly (readonly T[])[]): T[] {
  const ranked = lists.flatMap((list) => list.map((item, rank) => ({ item, rank })));
  return ranked.toSorted((a, b) => a.rank - b.rank).map(({ item }) => item);
}
