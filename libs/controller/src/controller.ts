import { ActorSystem, type Supervisor } from "@trireme/actor";
import { type Clock, assert, errorFrom, systemClock } from "@trireme/base";
import { type Logger, type Registry, silentLogger } from "@trireme/telemetry";
import { type ControllerMetrics, controllerMetrics } from "./metrics.ts";
import { WorkQueue } from "./work-queue.ts";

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
   * requeues the key with backoff, except {@link TerminalError} and `Fenced`.
   */
  readonly reconcile: (key: string, signal: AbortSignal) => Promise<ReconcileResult | void>;
  /** Number of keys reconciled concurrently. Defaults to 4, since reconcilers mostly wait on the API. */
  readonly workers?: number;
  /** Supervises the controller. Defaults to a system of its own. */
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
}

/** An error that a retry cannot fix, e.g. a contradictory spec. The reconciler reports it in the object's status. */
export class TerminalError extends Error {
  override readonly name = "TerminalError";
}

/** Interval at which all keys are reconciled, to repair missed events. */
const RESYNC_MS = 600_000;

/** Creates a controller. Call `start` to run it. */
export function createController(options: ControllerOptions): Controller {
  assert((options.workers ?? 1) > 0, "a controller must have at least one worker");
  const { name, clock = systemClock, registry } = options;
  const log = (options.log ?? silentLogger).child({ controller: name });
  const system = options.system ?? new ActorSystem({ component: name, clock, log, ...(registry && { registry }) });
  const parts = { ...options, workers: options.workers ?? 4, clock, log, system, metrics: controllerMetrics(registry) };
  /** Identifies the latest call of `start`, until `stop`. */
  let term: symbol | undefined;
  let loop: ReconcileLoop | undefined;
  return {
    start() {
      if (term !== undefined) return;
      const own = (term = Symbol());
      void Promise.all([loop?.stop(), ...options.sources.map((source) => source.synced)]).then(() => {
        if (term !== own) return;
        loop = new ReconcileLoop(parts);
        loop.start();
      });
    },
    async stop() {
      term = undefined;
      await loop?.stop();
    },
  };
}

interface LoopParts extends Required<Omit<ControllerOptions, "registry">> {
  readonly metrics: ControllerMetrics;
}

/** The work queue and the workers of a controller between one start and stop. */
class ReconcileLoop {
  private readonly parts: LoopParts;
  private readonly queue = new WorkQueue();
  private readonly abort = new AbortController();
  private readonly supervisor: Supervisor;
  private readonly inFlight = new Set<Promise<void>>();
  private readonly subscriptions: (() => void)[] = [];
  private isScheduled = false;
  private wakeAt = Infinity;
  private cancelWake: (() => void) | undefined;
  private cancelResync: (() => void) | undefined;

  constructor(parts: LoopParts) {
    this.parts = parts;
    this.supervisor = parts.system.supervise({
      id: parts.name,
      behaviour: "controller",
      restart: () => this.resync(),
      stop: () => this.stop(),
    });
  }

  start(): void {
    this.resync();
    this.schedule();
  }

  /** Idempotent. */
  async stop(): Promise<void> {
    this.abort.abort();
    this.unsubscribe();
    this.cancelWake?.();
    this.supervisor.close();
    await Promise.all(this.inFlight);
  }

  /** Subscribes to the sources again, which adds all keys. */
  private resync(): void {
    const { clock, sources } = this.parts;
    this.unsubscribe();
    try {
      for (const source of sources) this.subscriptions.push(source.subscribe((key) => this.add(key)));
      this.cancelResync = clock.after(RESYNC_MS, () => this.resync());
    } catch (thrown) {
      this.supervisor.fail(thrown);
    }
  }

  private unsubscribe(): void {
    this.cancelResync?.();
    for (const unsubscribe of this.subscriptions.splice(0)) unsubscribe();
  }

  private add(key: string): void {
    const { clock, metrics, name } = this.parts;
    if (this.abort.signal.aborted) return;
    if (this.queue.add(key, clock.monotonic())) metrics.adds.inc({ name });
    this.schedule();
  }

  /** Dispatches in a later turn, so that a reconciler never runs within an informer's handler or starves I/O. */
  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.parts.system.schedule(() => {
      this.isScheduled = false;
      if (!this.abort.signal.aborted) this.dispatch();
    });
  }

  /** Gives keys to the idle workers, and sets a timer for the next delayed key. */
  private dispatch(): void {
    const { clock, metrics, name, workers } = this.parts;
    const { queue } = this;
    const now = clock.monotonic();
    while (queue.processingCount < workers) {
      const next = queue.take(now);
      if (next === undefined) break;
      metrics.waited.observe(next.waitedMs / 1000, { name });
      const done: Promise<void> = this.process(next.key)
        .catch((thrown: unknown) => this.supervisor.fail(thrown))
        .finally(() => this.inFlight.delete(done));
      this.inFlight.add(done);
    }
    metrics.depth.set(queue.depth, { name });
    this.supervisor.setDepth(queue.depth);
    // While all workers are busy, the next one to finish dispatches.
    const dueAt = queue.processingCount < workers ? queue.nextDueAt() : undefined;
    if (dueAt === undefined || dueAt >= this.wakeAt) return;
    this.wakeAt = dueAt;
    this.cancelWake?.();
    this.cancelWake = clock.after(Math.max(0, dueAt - now), () => {
      this.wakeAt = Infinity;
      this.schedule();
    });
  }

  private async process(key: string): Promise<void> {
    const { clock, log, metrics, name, reconcile } = this.parts;
    const { signal } = this.abort;
    const startedAt = clock.monotonic();
    let result: string;
    try {
      const requeueAfterMs = (await reconcile(key, signal))?.requeueAfterMs;
      this.queue.succeeded(key, clock.monotonic(), requeueAfterMs);
      result = requeueAfterMs === undefined ? "ok" : "requeue";
    } catch (thrown) {
      // Rethrow failed assertions: they end the process. Only expected failures are retried.
      if (thrown instanceof Error && thrown.name === "AssertionError") throw thrown;
      const { code } = errorFrom(thrown);
      result = code === "Fenced" || (thrown instanceof Error && thrown.name === "TerminalError") ? "terminal" : "error";
      if (result === "terminal") this.queue.forget(key, clock.monotonic());
      else {
        this.queue.failed(key, clock.monotonic());
        metrics.retries.inc({ name });
      }
      // Conflicts are normal: they come from a stale cache, and the event that updates it also requeues the key.
      log[code === "Conflict" || signal.aborted ? "debug" : "warn"]("reconcile failed", { key, err: thrown });
    }
    metrics.reconciles.inc({ controller: name, result });
    metrics.seconds.observe((clock.monotonic() - startedAt) / 1000, { controller: name });
    this.schedule();
  }
}
