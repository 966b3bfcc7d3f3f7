import { type ActorRef, ActorSystem } from "@trireme/actor";
import { type Backoff, type Clock, assert, errorFrom, systemClock } from "@trireme/base";
import type { ApiObject } from "@trireme/client";
import { type Logger, type Registry, silentLogger } from "@trireme/telemetry";
import { type ControllerEffect, type ControllerMessage, type Outcome, controllerBehaviour } from "./controller-core.ts";
import type { Change, Informer } from "./informer-types.ts";
import { type ControllerMetrics, controllerMetrics } from "./metrics.ts";
import { DEFAULT_BACKOFF } from "./work-queue.ts";

/** Source of keys to reconcile, created by {@link keysFrom}. */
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
   * requeues the key with backoff, except {@link TerminalError} and `Fenced`.
   */
  readonly reconcile: (key: string, signal: AbortSignal) => Promise<ReconcileResult | void>;
  /** Number of keys reconciled concurrently. Defaults to 4, since reconcilers mostly wait on the API. */
  readonly workers?: number;
  readonly backoff?: Backoff;
  readonly system?: ActorSystem;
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
  enqueue(key: string): void;
  enqueueAfter(key: string, delayMs: number): void;
}

/** An error that a retry cannot fix, e.g. a contradictory spec. The reconciler reports it in the object's status. */
export class TerminalError extends Error {
  override readonly name = "TerminalError";
}

/** Interval at which all keys are reconciled, to repair missed events. */
const RESYNC_MS = 600_000;

/**
 * Maximum number of queued keys, ten times the object count of a large cluster. Excess keys are dropped and picked up
 * by the next resync.
 */
const MAX_KEYS = 200_000;

/** Returns a source that maps an informer's changes to keys. Defaults to the key of the changed object. */
export function keysFrom<T extends ApiObject>(
  informer: Informer<T>,
  keysOf: (change: Change<T>) => readonly string[] = (change) => [change.key],
): KeySource {
  return {
    synced: informer.synced,
    subscribe: (add) => informer.onChange((change) => keysOf(change).forEach(add)),
  };
}

/** Creates a controller. Call `start` to run it. */
export function createController(options: ControllerOptions): Controller {
  return new ActorController(options);
}

interface Run {
  readonly abort: AbortController;
  readonly cleanups: (() => void)[];
  ref: ActorRef<ControllerMessage> | undefined;
}

class ActorController implements Controller {
  private readonly options: ControllerOptions;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly metrics: ControllerMetrics;
  private readonly system: ActorSystem;
  private run: Run | undefined;
  private ending: Promise<void> = Promise.resolve();
  /** In-flight reconciles. Kept across actor restarts, so that a key is never reconciled concurrently. */
  private readonly inFlight = new Map<string, Promise<void>>();

  constructor(options: ControllerOptions) {
    assert((options.workers ?? 1) > 0, "a controller must have at least one worker");
    this.options = options;
    this.clock = options.clock ?? systemClock;
    this.log = (options.log ?? silentLogger).child({ controller: options.name });
    this.metrics = controllerMetrics(options.registry);
    this.system =
      options.system ??
      new ActorSystem({
        component: options.name,
        clock: this.clock,
        log: this.log,
        ...(options.registry === undefined ? {} : { registry: options.registry }),
      });
  }

  start(): void {
    if (this.run !== undefined) return;
    const run: Run = { abort: new AbortController(), cleanups: [], ref: undefined };
    this.run = run;
    const ready = Promise.all([this.ending, ...this.options.sources.map((source) => source.synced)]);
    void ready.then(() => {
      if (!run.abort.signal.aborted) this.startActor(run);
    });
  }

  async stop(): Promise<void> {
    const run = this.run;
    this.run = undefined;
    if (run !== undefined) {
      run.abort.abort();
      for (const cleanup of run.cleanups) cleanup();
      this.ending = run.ref === undefined ? this.ending : run.ref.stop();
    }
    await this.ending;
  }

  enqueue(key: string): void {
    this.run?.ref?.send({ type: "add", key, now: this.clock.monotonic() });
  }

  enqueueAfter(key: string, delayMs: number): void {
    this.run?.ref?.send({ type: "addAfter", key, delayMs, now: this.clock.monotonic() });
  }

  private startActor(run: Run): void {
    let cancelWake: () => void = () => {};
    let unsubscribe: () => void = () => {};
    const execute = (effect: ControllerEffect, self: ActorRef<ControllerMessage>): void | Promise<void> => {
      switch (effect.type) {
        case "resync":
          // Send through run.ref so that the mailbox limit applies. Messages sent through `self` bypass it.
          unsubscribe();
          unsubscribe = this.subscribe(run.ref ?? self);
          return;
        case "reconcile":
          return this.process(effect.key, effect.waitedMs, run.abort.signal, self);
        case "wake":
          cancelWake();
          cancelWake = this.clock.after(effect.afterMs, () => self.send({ type: "due", now: this.clock.monotonic() }));
          return;
        case "backoff":
          this.metrics.retries.inc({ name: this.options.name });
          return;
        case "metrics":
          this.metrics.depth.set(effect.depth, { name: this.options.name });
          if (effect.added) this.metrics.adds.inc({ name: this.options.name });
      }
    };
    run.ref = this.system.spawn<unknown, ControllerMessage, ControllerEffect>({
      id: this.options.name,
      behaviour: controllerBehaviour(this.options.workers ?? 4, this.options.backoff ?? DEFAULT_BACKOFF) as never,
      execute,
      mailbox: {
        capacity: MAX_KEYS,
        overflow: "coalesceByKey",
        keyOf: (message) => (message.type === "add" ? message.key : undefined),
      },
      started: () => ({ type: "started" }),
    });
    let cancelResync: () => void = () => {};
    const scheduleResync = (): void => {
      cancelResync = this.clock.after(RESYNC_MS, () => {
        this.log.debug("resyncing all keys");
        unsubscribe();
        if (run.ref !== undefined) unsubscribe = this.subscribe(run.ref);
        scheduleResync();
      });
    };
    scheduleResync();
    run.cleanups.push(
      () => cancelWake(),
      () => unsubscribe(),
      () => cancelResync(),
    );
  }

  private subscribe(ref: ActorRef<ControllerMessage>): () => void {
    const add = (key: string): void => void ref.send({ type: "add", key, now: this.clock.monotonic() });
    const stops = this.options.sources.map((source) => source.subscribe(add));
    return () => {
      for (const stop of stops) stop();
    };
  }

  private async process(
    key: string,
    waitedMs: number,
    signal: AbortSignal,
    self: ActorRef<ControllerMessage>,
  ): Promise<void> {
    this.metrics.waited.observe(waitedMs / 1000, { name: this.options.name });
    const previous = this.inFlight.get(key) ?? Promise.resolve();
    const current = previous.then(async () => {
      if (signal.aborted) return;
      const outcome = await this.reconcile(key, signal);
      self.send({ type: "done", key, outcome, now: this.clock.monotonic() });
    });
    this.inFlight.set(key, current);
    await current;
    if (this.inFlight.get(key) === current) this.inFlight.delete(key);
  }

  private async reconcile(key: string, signal: AbortSignal): Promise<Outcome> {
    const controller = this.options.name;
    const startedAt = this.clock.monotonic();
    let outcome: Outcome;
    let label: string;
    try {
      const result = await this.options.reconcile(key, signal);
      const requeueAfterMs = result === undefined ? undefined : result.requeueAfterMs;
      outcome = { result: "ok", ...(requeueAfterMs === undefined ? {} : { requeueAfterMs }) };
      label = requeueAfterMs === undefined ? "ok" : "requeue";
    } catch (thrown) {
      // Rethrow failed assertions: they end the process. Only expected failures are retried.
      if (thrown instanceof Error && thrown.name === "AssertionError") throw thrown;
      const error = errorFrom(thrown);
      const terminal = error.code === "Fenced" || (thrown instanceof Error && thrown.name === "TerminalError");
      outcome = { result: terminal ? "terminal" : "error" };
      label = outcome.result;
      // Conflicts are normal: they come from a stale cache, and the event that updates it also requeues the key.
      const level = error.code === "Conflict" || signal.aborted ? "debug" : "warn";
      this.log[level]("reconcile failed", { key, err: thrown });
    }
    this.metrics.reconciles.inc({ controller, result: label });
    this.metrics.seconds.observe((this.clock.monotonic() - startedAt) / 1000, { controller });
    return outcome;
  }
}
