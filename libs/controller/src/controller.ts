import { type ActorRef, type ActorSystem, isBug } from "@trireme/actor";
import { type Clock, assert, errorFrom, systemClock } from "@trireme/base";
import { type Logger, type Registry, silentLogger } from "@trireme/telemetry";
import { type Effect, type Message, controllerBehaviour } from "./controller-behaviour.ts";
import { type ControllerMetrics, controllerMetrics } from "./metrics.ts";

/** Source of keys to reconcile. */
export interface KeySource {
  readonly synced: Promise<void>;
  /** Calls `add` with the keys for all existing objects, then for every change. Returns an unsubscribe function. */
  subscribe(add: (key: string) => void): () => void;
}

/** Result of a successful reconciliation. */
export interface ReconcileResult {
  /** Reconcile the key again after this time, even without a change. */
  readonly requeueAfterMs?: number;
}

export interface ControllerOptions {
  /** Controller name, e.g. `deployment`. */
  readonly name: string;
  readonly sources: readonly KeySource[];
  /**
   * Reconciles one key, which may no longer exist. Level triggered: it receives the key, not the event. A thrown error
   * requeues the key with backoff, except `Fenced`.
   */
  readonly reconcile: (key: string, signal: AbortSignal) => Promise<ReconcileResult | void>;
  /** Number of keys reconciled concurrently. Defaults to 4, since reconcilers mostly wait on the API. */
  readonly workers?: number;
  /** Runs the controller's actor, whose id is `name`. */
  readonly system: ActorSystem;
  readonly clock?: Clock;
  readonly log?: Logger;
  readonly registry?: Registry;
}

/** A controller. May be started again after `stop`, since leadership may be lost and regained. */
export interface Controller {
  /** Starts reconciling once all sources have synced. */
  start(): void;
  /** Stops taking keys, aborts the signal and waits for reconciliations in flight. */
  stop(): Promise<void>;
}

/** Interval at which all keys are reconciled, to repair missed events. */
const RESYNC_MS = 600_000;

/** Changes are coalesced by key, and the store's quota allows far fewer objects than this. */
const MAILBOX_CAPACITY = 10_000_000;

/** Creates a controller. Call `start` to run it. */
export function createController(options: ControllerOptions): Controller {
  const { name, workers = 4, clock = systemClock, registry } = options;
  assert(workers > 0, "a controller must have at least one worker");
  const log = (options.log ?? silentLogger).child({ controller: name });
  const parts = { ...options, workers, clock, log, metrics: controllerMetrics(registry) };
  /** Identifies the latest call of `start`, until `stop`. */
  let term: symbol | undefined;
  let actor: ControllerActor | undefined;
  return {
    start() {
      if (term !== undefined) return;
      const own = (term = Symbol());
      void Promise.all([actor?.stop(), ...options.sources.map((source) => source.synced)]).then(() => {
        if (term === own) actor = new ControllerActor(parts);
      });
    },
    async stop() {
      term = undefined;
      await actor?.stop();
    },
  };
}

interface Parts extends Required<Omit<ControllerOptions, "registry">> {
  readonly metrics: ControllerMetrics;
}

/** Runs a controller's actor for one term, and executes its effects. */
class ControllerActor {
  private readonly parts: Parts;
  private readonly ref: ActorRef<Message>;
  private readonly abort = new AbortController();
  /** Cancel the subscriptions and the next resync. */
  private readonly subscriptions: (() => void)[] = [];
  private cancelTimer: (() => void) | undefined;

  constructor(parts: Parts) {
    this.parts = parts;
    this.ref = parts.system.spawn({
      id: parts.name,
      behaviour: controllerBehaviour(parts.workers),
      execute: (effect, self) => this.execute(effect, self),
      started: (): Message => ({ type: "resync" }),
      mailbox: {
        capacity: MAILBOX_CAPACITY,
        overflow: "coalesceByKey",
        keyOf: (message) => (message.type === "changed" ? message.key : undefined),
      },
      // A restart loses the set of keys that are being reconciled.
      supervision: { awaitsEffects: true },
    });
  }

  /** Idempotent. */
  stop(): Promise<void> {
    this.abort.abort();
    this.unsubscribe();
    this.cancelTimer?.();
    return this.ref.stop();
  }

  private execute(effect: Effect, self: ActorRef<Message>): void | Promise<void> {
    const { clock, metrics, name } = this.parts;
    switch (effect.type) {
      case "subscribe":
        return this.subscribe(self);
      case "dispatch":
        return void self.send({ type: "dispatch", now: clock.monotonic() });
      case "reconcile":
        metrics.waited.observe((clock.monotonic() - effect.queuedAt) / 1000, { name });
        return this.reconcile(effect.key, self);
      case "timer":
        this.cancelTimer?.();
        this.cancelTimer = clock.after(Math.max(0, effect.at - clock.monotonic()), () => self.send({ type: "timer" }));
        return;
      case "report":
        metrics.depth.set(effect.depth, { name });
        if (effect.adds > 0) metrics.adds.inc({ name }, effect.adds);
    }
  }

  /** Subscribes to the sources again, which sends `changed` for all keys. */
  private subscribe(self: ActorRef<Message>): void {
    const { clock, sources } = this.parts;
    const changed = (key: string): void => {
      if (this.abort.signal.aborted) return;
      assert(this.ref.send({ type: "changed", key, now: clock.monotonic() }), "a controller must not miss a change");
    };
    this.unsubscribe();
    for (const source of sources) this.subscriptions.push(source.subscribe(changed));
    this.subscriptions.push(clock.after(RESYNC_MS, () => self.send({ type: "resync" })));
  }

  private unsubscribe(): void {
    for (const unsubscribe of this.subscriptions.splice(0)) unsubscribe();
  }

  private async reconcile(key: string, self: ActorRef<Message>): Promise<void> {
    const { clock, log, metrics, name, reconcile } = this.parts;
    const { signal } = this.abort;
    const startedAt = clock.monotonic();
    let requeueAfterMs: number | undefined;
    let result: string;
    try {
      requeueAfterMs = (await reconcile(key, signal))?.requeueAfterMs;
      result = requeueAfterMs === undefined ? "ok" : "requeue";
    } catch (thrown) {
      // Rethrow failed assertions: they end the process. Only expected failures are retried.
      if (isBug(thrown)) throw thrown;
      const { code } = errorFrom(thrown);
      result = code === "Fenced" ? "terminal" : "error";
      if (result === "error") metrics.retries.inc({ name });
      // Conflicts are normal: they come from a stale cache, and the event that updates it also requeues the key.
      log[code === "Conflict" || signal.aborted ? "debug" : "warn"]("reconcile failed", { key, err: thrown });
    }
    const now = clock.monotonic();
    metrics.reconciles.inc({ controller: name, result });
    metrics.seconds.observe((now - startedAt) / 1000, { controller: name });
    self.send(result === "error" ? { type: "failed", key, now } : { type: "done", key, now, requeueAfterMs });
  }
}
