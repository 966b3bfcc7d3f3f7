import { type Clock, hasCode, systemClock, untilNextPeriod } from "@trireme/base";
import { type Bus, type StreamMessage, listen, streamCodec } from "@trireme/bus";
import type { ApiObject, WatchEvent } from "@trireme/client";
import { type Logger, type Registry, silentLogger } from "@trireme/telemetry";
import { type InformerCommand, InformerCore, type InformerOutput, TICK_MS } from "./informer-core.ts";
import type { Change, Informer, ListWatch } from "./informer-types.ts";
import { type InformerMetrics, informerMetrics } from "./metrics.ts";
import { shareEqualParts } from "./share.ts";
import type { StreamVerifier } from "./stream-verifier.ts";

export interface InformerOptions<T extends ApiObject> {
  /** Resource name in logs and metrics. */
  readonly name: string;
  readonly listWatch: ListWatch<T>;
  readonly fieldSelector?: string;
  /** A relay stream that carries exactly the objects to cache. If unset, the informer uses only the API watch. */
  readonly stream?: { readonly bus: Bus; readonly subject: string; readonly verify: StreamVerifier };
  /** Whether an object belongs in the cache. Required with a field selector, which streams and GETs do not apply. */
  readonly matches?: (object: T) => boolean;
  /** Returns how long to wait for the stream to resume before falling back to a watch. Default: not at all. */
  readonly fallbackDelayMs?: () => number;
  readonly clock?: Clock;
  readonly log?: Logger;
  readonly registry?: Registry;
  /** Called after each list and each watch. `ok` is false if it failed. */
  readonly onRead?: (kind: "list" | "watch", ok: boolean) => void;
}

/** Interval between relists, which correct any undetected cache drift. */
const RELIST_MS = 600_000;
/** Lengthens the interval of large caches. Otherwise the relists of all nodes cost the square of the cluster's size. */
const RELIST_MS_PER_OBJECT = 3000;

/** Jitter factor for the relist interval, so that informers do not all list at once. */
const RELIST_SPREAD = 0.2;

const tickListeners = new WeakMap<Bus, Set<() => void>>();

/** Calls `listener` at each tick, until the returned function is called. The informers of a bus share one timer. */
function onTick(bus: Bus, clock: Clock, listener: () => void): () => void {
  const listeners = tickListeners.get(bus) ?? new Set();
  const tick = (): void => {
    if (listeners.size === 0) return void tickListeners.delete(bus);
    clock.after(untilNextPeriod(clock, TICK_MS), tick);
    for (const one of listeners) one();
  };
  if (!tickListeners.has(bus)) clock.after(untilNextPeriod(clock, TICK_MS), tick);
  tickListeners.set(bus, listeners.add(listener));
  return () => void listeners.delete(listener);
}

/** Creates an informer. Call `start` to run it. */
export function createInformer<T extends ApiObject>(options: InformerOptions<T>): Informer<T> {
  return new CachingInformer(options);
}

class CachingInformer<T extends ApiObject> implements Informer<T> {
  private readonly options: InformerOptions<T>;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly metrics: InformerMetrics;
  private readonly core: InformerCore<T>;
  private readonly listeners = new Set<(change: Change<T>) => void>();
  private readonly cleanups = new Set<() => void>();
  private request: AbortController | undefined;
  private cancelDelay: (() => void) | undefined;
  /** A new object usually resembles the one before it. */
  private lastStreamed: object | undefined;
  private listed = Promise.withResolvers<void>();

  constructor(options: InformerOptions<T>) {
    this.options = options;
    this.clock = options.clock ?? systemClock;
    this.log = (options.log ?? silentLogger).child({ resource: options.name });
    this.metrics = informerMetrics(options.registry);
    this.core = new InformerCore(options.matches);
  }

  get synced(): Promise<void> {
    return this.listed.promise;
  }

  get hasSynced(): boolean {
    return this.core.hasSynced;
  }

  get revision(): number {
    return this.core.complete;
  }

  get mode(): "idle" | "listing" | "watch" | "stream" {
    return this.core.mode;
  }

  get(namespace: string, name: string): T | undefined {
    return this.core.store.get(`${namespace}/${name}`);
  }

  list(namespace?: string): readonly T[] {
    return namespace === undefined ? this.core.store.all() : this.core.store.inNamespace(namespace);
  }

  byIndex(indexName: string, value: string): readonly T[] {
    return this.core.store.byIndex(indexName, value);
  }

  addIndex(name: string, indexOf: (object: T) => readonly string[]): void {
    this.core.store.addIndex(name, indexOf);
  }

  onChange(listener: (change: Change<T>) => void): () => void {
    this.listeners.add(listener);
    for (const key of this.core.store.keys())
      this.notify(listener, { type: "added", key, object: this.core.store.get(key)! });
    return () => this.listeners.delete(listener);
  }

  start(): void {
    if (this.core.mode !== "idle") return;
    // The cache of a stopped informer may be hours old.
    if (this.core.hasSynced) this.listed = Promise.withResolvers();
    const { stream, registry, name } = this.options;
    if (stream !== undefined) {
      const onMessage = (message: StreamMessage): void => {
        if (message.kind === "event") {
          shareEqualParts(message.object, this.core.store.get(message.key) ?? this.lastStreamed);
          this.lastStreamed = message.object;
        } else {
          stream.bus.expectPause?.(message.pauseMs ?? 0);
        }
        this.handle(this.core.onStream(message));
      };
      const subscription = listen(stream.bus, stream.subject, streamCodec, onMessage, {
        ...(registry === undefined ? {} : { registry }),
        verify: stream.verify,
        onInvalid: (err) => this.log.warn("dropped invalid stream message", { err }),
        onPermissionViolation: () =>
          this.log.warn("stream subscription denied, using api watch", { subject: stream.subject }),
      });
      this.cleanups.add(() => subscription.unsubscribe());
      this.cleanups.add(
        stream.bus.onStatus((status) => status === "disconnected" && this.handle(this.core.onBusDown())),
      );
      this.cleanups.add(onTick(stream.bus, this.clock, () => this.handle(this.core.onTick())));
    }
    this.every(
      () =>
        Math.max(RELIST_MS, RELIST_MS_PER_OBJECT * this.core.store.size) * (1 + RELIST_SPREAD * (Math.random() - 0.5)),
      () => this.handle(this.core.relist()),
    );
    this.metrics.streaming.set(0, { resource: name });
    this.handle(this.core.start());
  }

  stop(): void {
    if (this.core.mode === "idle") return;
    for (const cleanup of this.cleanups) cleanup();
    this.cleanups.clear();
    this.handle(this.core.stop());
  }

  private every(delayMs: () => number, run: () => void): void {
    let cancel: () => void = () => {};
    const arm = (): void => {
      cancel = this.clock.after(delayMs(), () => {
        run();
        arm();
      });
    };
    arm();
    this.cleanups.add(() => cancel());
  }

  /** Executes the core's output. Commands come first, since a listener may call back into this informer. */
  private handle(output: InformerOutput<T>): void {
    for (const command of output.commands) this.execute(command);
    if (this.core.mode === "watch" || this.core.mode === "stream") this.listed.resolve();
    if (output.changes.length > 0) this.metrics.objects.set(this.core.store.size, { resource: this.options.name });
    for (const change of output.changes) for (const listener of [...this.listeners]) this.notify(listener, change);
  }

  private notify(listener: (change: Change<T>) => void, change: Change<T>): void {
    try {
      listener(change);
    } catch (err) {
      // A failing listener must not affect the cache. Its controller's resync repairs what it missed.
      this.log.error("informer listener failed", { key: change.key, err });
    }
  }

  private execute(command: InformerCommand): void {
    const resource = this.options.name;
    if (command.type === "fetch") {
      void this.fetch(command.session, command.key, command.revision);
      return;
    }
    this.abortRequest();
    const streaming = this.core.mode === "stream";
    this.metrics.streaming.set(streaming ? 1 : 0, { resource });
    if (command.type === "closeWatch") {
      if (streaming) this.log.debug("watch closed, following event stream", { revision: this.core.complete });
      return;
    }
    const reason = this.core.lastLeave;
    if (reason !== undefined) {
      this.core.lastLeave = undefined;
      this.metrics.leaves.inc({ resource, reason });
      this.log.debug("left event stream, using api watch", { reason, revision: this.core.complete });
    }
    const request = new AbortController();
    this.request = request;
    const begin = (): void => {
      this.cancelDelay = undefined;
      if (command.type === "list") void this.readList(command.session, request.signal);
      else void this.watch(command.session, command.from, request.signal);
    };
    const isFallback = command.type === "watch" && reason !== undefined;
    const delayMs = command.delayMs + (isFallback ? (this.options.fallbackDelayMs?.() ?? 0) : 0);
    if (delayMs === 0) begin();
    else this.cancelDelay = this.clock.after(delayMs, begin);
  }

  private abortRequest(): void {
    this.cancelDelay?.();
    this.cancelDelay = undefined;
    this.request?.abort();
    this.request = undefined;
  }

  private selector(): { fieldSelector?: string } {
    const { fieldSelector } = this.options;
    return fieldSelector === undefined ? {} : { fieldSelector };
  }

  private async readList(session: number, signal: AbortSignal): Promise<void> {
    const resource = this.options.name;
    try {
      const { items, resourceVersion } = await this.options.listWatch.list({ ...this.selector(), signal });
      this.metrics.lists.inc({ resource, result: "ok" });
      this.options.onRead?.("list", true);
      this.handle(this.core.onListed(session, items, Number(resourceVersion)));
    } catch (err) {
      if (signal.aborted) return;
      this.metrics.lists.inc({ resource, result: "error" });
      this.options.onRead?.("list", false);
      this.log.warn("failed to list", { err });
      this.handle(this.core.onListFailed(session));
    }
  }

  private async watch(session: number, from: number, signal: AbortSignal): Promise<void> {
    const resource = this.options.name;
    const onEvent = (event: WatchEvent<T>): void => this.handle(this.core.onWatchEvent(session, event));
    try {
      const options = { resourceVersion: String(from), ...this.selector(), allowBookmarks: true, signal };
      await this.options.listWatch.watch(options, onEvent);
      if (signal.aborted) return;
      this.metrics.watches.inc({ resource, result: "ended" });
      this.options.onRead?.("watch", true);
      this.handle(this.core.onWatchEnded(session, "ended"));
    } catch (err) {
      if (signal.aborted) return;
      const expired = hasCode(err, "Expired") || hasCode(err, "Gone");
      this.metrics.watches.inc({ resource, result: expired ? "expired" : "failed" });
      this.options.onRead?.("watch", expired);
      if (!expired) this.log.info("watch failed", { revision: from, err });
      this.handle(this.core.onWatchEnded(session, expired ? "expired" : "failed"));
    }
  }

  private async fetch(session: number, key: string, revision: number): Promise<void> {
    const slash = key.indexOf("/");
    try {
      const object = await this.options.listWatch.get(key.slice(0, slash), key.slice(slash + 1));
      this.handle(this.core.onFetched(session, key, revision, object));
    } catch (err) {
      if (hasCode(err, "NotFound")) this.handle(this.core.onFetched(session, key, revision, undefined));
      else this.handle(this.core.onFetchFailed(session, key, revision));
    }
  }
}
