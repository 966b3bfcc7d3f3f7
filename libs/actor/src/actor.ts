import type { Clock } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import { Mailbox } from "./mailbox.ts";
import type { ActorMetrics } from "./metrics.ts";
import { decideSupervision, isBug, supervisionOf } from "./supervision.ts";
import type { ActorRef, ActorSpec, ActorStatus, Escalation } from "./types.ts";

/** The services that an actor system provides to its actors. */
export interface ActorRuntime {
  readonly clock: Clock;
  readonly log: Logger;
  readonly metrics: ActorMetrics;
  /** Queues the actor for a later turn. */
  enqueue(actor: Runnable): void;
  onEscalate(escalation: Escalation): void;
  onStopped(id: string): void;
}

/** An actor, as its system sees it. */
export interface Runnable {
  /** Handles up to `budget` messages. Returns how many it handled and whether more are queued. */
  run(budget: number): { handled: number; more: boolean };
  describe(): Omit<ActorStatus, "component">;
}

/** Default mailbox capacity. A healthy actor stays far below it. */
const DEFAULT_CAPACITY = 1024;

/** A running actor and its supervision. The system schedules it in turns and never re-enters it. */
export class Actor<S, M, E> implements Runnable, ActorRef<M> {
  readonly id: string;
  private readonly spec: ActorSpec<S, M, E>;
  private readonly runtime: ActorRuntime;
  private readonly mailbox: Mailbox<M>;
  private readonly labels: { readonly behaviour: string };
  private readonly inFlight = new Set<Promise<void>>();
  private state: S;
  private incarnation = 0;
  private status: "running" | "paused" | "stopped" = "running";
  private queued = false;
  /** Messages handled ahead of the mailbox: the `started` message after each start or restart. */
  private systemMessages: M[] = [];
  private reportedDepth = 0;
  private restarts = 0;
  /** Times of the restarts within the supervision policy's window. */
  private recentRestarts: readonly number[] = [];
  private cancelRestart: (() => void) | undefined;

  constructor(spec: ActorSpec<S, M, E>, runtime: ActorRuntime) {
    this.id = spec.id;
    this.spec = spec;
    this.runtime = runtime;
    this.mailbox = new Mailbox(spec.mailbox ?? { capacity: DEFAULT_CAPACITY, overflow: "rejectNewest" });
    this.state = spec.behaviour.initial();
    this.labels = { behaviour: spec.behaviour.name };
    // Create the series now: a counter that first appears with the value 1 shows no increase.
    runtime.metrics.restarts.inc(this.labels, 0);
    runtime.metrics.depth.inc(this.labels, 0);
    this.begin();
  }

  get depth(): number {
    return this.stopped ? 0 : this.mailbox.depth + (this.spec.behaviour.backlog?.(this.state) ?? 0);
  }

  describe(): Omit<ActorStatus, "component"> {
    return { ...this.labels, id: this.id, mailboxDepth: this.depth, restarts: this.restarts };
  }

  send(message: M): boolean {
    return this.enqueue(message, undefined);
  }

  async stop(): Promise<void> {
    this.terminate();
    while (this.inFlight.size > 0) await Promise.all(this.inFlight);
  }

  run(budget: number): { handled: number; more: boolean } {
    let handled = 0;
    while (this.status === "running" && handled < budget) {
      const system = this.systemMessages.shift();
      const next = system === undefined ? this.mailbox.shift() : { message: system, from: undefined };
      if (next === undefined) break;
      // Drop replies from effects that were started before the last restart.
      if (next.from !== undefined && next.from !== this.incarnation) {
        this.runtime.metrics.deadLetters.inc(this.labels);
        continue;
      }
      handled += 1;
      this.handle(next.message);
    }
    this.reportDepth();
    this.queued = this.status === "running" && this.mailbox.depth + this.systemMessages.length > 0;
    return { handled, more: this.queued };
  }

  /** Updates the gauge. Called once per turn, since that costs more than handling a message. */
  private reportDepth(): void {
    const change = this.depth - this.reportedDepth;
    this.reportedDepth += change;
    if (change !== 0) this.runtime.metrics.depth.inc(this.labels, change);
  }

  private begin(): void {
    this.systemMessages = this.spec.started === undefined ? [] : [this.spec.started()];
    this.status = "running";
    if (this.systemMessages.length + this.mailbox.depth > 0) this.schedule();
  }

  private enqueue(message: M, from: number | undefined): boolean {
    const isLate = from !== undefined && from !== this.incarnation;
    if (this.status === "stopped" || isLate || !this.mailbox.push(message, from)) {
      this.runtime.metrics.deadLetters.inc(this.labels);
      return false;
    }
    if (this.status === "paused") this.reportDepth();
    this.schedule();
    return true;
  }

  private schedule(): void {
    if (this.queued || this.status !== "running") return;
    this.queued = true;
    this.runtime.enqueue(this);
  }

  private handle(message: M): void {
    const { behaviour } = this.spec;
    const { incarnation } = this;
    try {
      const { state, effects } = behaviour.receive(this.state, message);
      this.state = state;
      for (const effect of effects) {
        this.execute(effect, incarnation);
        // An effect may have stopped or restarted the actor.
        if (this.stopped || this.incarnation !== incarnation) return;
      }
    } catch (error) {
      this.fail(error);
    }
  }

  private get stopped(): boolean {
    return this.status === "stopped";
  }

  private execute(effect: E, incarnation: number): void {
    const self: ActorRef<M> = {
      id: this.id,
      send: (message) => this.enqueue(message, incarnation),
      stop: () => this.stop(),
      depth: this.depth,
    };
    const result = this.spec.execute(effect, self);
    if (result === undefined) return;
    const done: Promise<void> = result
      .catch((error: unknown) => {
        if (this.incarnation === incarnation || isBug(error)) this.fail(error);
        else this.runtime.log.debug("effect of a restarted actor failed", { actor: this.id, err: error });
      })
      .finally(() => this.inFlight.delete(done));
    this.inFlight.add(done);
  }

  /** Restarts the actor after a delay, or stops it and escalates. */
  private fail(error: unknown): void {
    const { clock, log, metrics } = this.runtime;
    const keys = { ...this.labels, actor: this.id, err: error };
    if (this.stopped) return log.debug("stopped actor failed", keys);
    this.incarnation += 1;
    this.status = "paused";
    const supervision = supervisionOf(this.spec.supervision);
    const { directive, restarts, delayMs } = decideSupervision(
      supervision,
      error,
      this.recentRestarts,
      clock.monotonic(),
    );
    this.recentRestarts = restarts;
    metrics.decisions.inc({ ...this.labels, directive });
    if (directive === "escalate") {
      log.error("actor failure escalated", { ...keys, restarts: restarts.length });
      this.terminate();
      return this.runtime.onEscalate({ actor: this.id, error });
    }
    this.restarts += 1;
    metrics.restarts.inc(this.labels);
    log.warn("actor restarted", { ...keys, restarts: restarts.length, delayMs });
    this.cancelRestart = clock.after(delayMs, () => {
      if (this.spec.supervision?.awaitsEffects === true) void Promise.all(this.inFlight).then(() => this.restart());
      else this.restart();
    });
  }

  private restart(): void {
    if (this.stopped) return;
    try {
      this.state = this.spec.behaviour.initial();
      this.begin();
    } catch (error) {
      this.fail(error);
    }
  }

  private terminate(): void {
    if (this.stopped) return;
    this.status = "stopped";
    const lost = this.mailbox.clear();
    if (lost > 0) this.runtime.metrics.deadLetters.inc(this.labels, lost);
    this.systemMessages = [];
    this.cancelRestart?.();
    this.reportDepth();
    this.runtime.onStopped(this.id);
  }
}
