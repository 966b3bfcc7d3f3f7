import { type Clock, errorFrom } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import { Mailbox } from "./mailbox.ts";
import type { ActorMetrics } from "./metrics.ts";
import type { FaultInjector } from "./fault-injector.ts";
import { type Supervision, decideSupervision, supervisionOf } from "./supervision.ts";
import type { ActorRef, ActorSpec, ActorStatus, SupervisionDecision } from "./types.ts";

/** The services that an actor system provides to its actors. */
export interface ActorRuntime {
  readonly clock: Clock;
  readonly log: Logger;
  readonly metrics: ActorMetrics;
  readonly faults: FaultInjector;
  /** Queues the actor for a later turn. */
  enqueue(actor: Runnable): void;
  onDecision(decision: SupervisionDecision): void;
  onStopped(id: string): void;
}

/** A run queue entry. */
export interface Runnable {
  /** Handles up to `budget` messages. Returns how many it handled and whether more are queued. */
  run(budget: number): { handled: number; more: boolean };
}

/** Default mailbox capacity. A healthy actor stays far below it. */
const DEFAULT_CAPACITY = 1024;

/** A running actor. The system schedules it in turns and never re-enters it. */
export class Actor<S, M, E> implements Runnable, ActorRef<M> {
  readonly id: string;
  private readonly spec: ActorSpec<S, M, E>;
  private readonly runtime: ActorRuntime;
  private readonly mailbox: Mailbox<M>;
  private readonly supervision: Supervision;
  private readonly inFlight = new Set<Promise<void>>();
  private state: S;
  private incarnation = 0;
  private restarts: readonly number[] = [];
  private status: "running" | "paused" | "stopped" = "running";
  private queued = false;
  /** Messages handled ahead of the mailbox: the `started` message after each start or restart. */
  private systemMessages: M[] = [];
  private cancelRestart: (() => void) | undefined;

  constructor(spec: ActorSpec<S, M, E>, runtime: ActorRuntime) {
    this.id = spec.id;
    this.spec = spec;
    this.runtime = runtime;
    this.mailbox = new Mailbox(spec.mailbox ?? { capacity: DEFAULT_CAPACITY, overflow: "rejectNewest" });
    this.supervision = supervisionOf(spec.supervision);
    this.state = spec.behaviour.initial();
    // Create the series now: a counter that first appears with the value 1 shows no increase.
    runtime.metrics.restarts.inc({ behaviour: spec.behaviour.name }, 0);
    runtime.metrics.depth.inc({ behaviour: spec.behaviour.name }, 0);
    this.begin();
  }

  describe(): Omit<ActorStatus, "component"> {
    return { behaviour: this.spec.behaviour.name, id: this.id, mailboxDepth: this.depth, restarts: this.incarnation };
  }

  get depth(): number {
    return this.mailbox.depth;
  }

  send(message: M): boolean {
    return this.enqueue(message, undefined);
  }

  async stop(): Promise<void> {
    this.terminate();
    while (this.inFlight.size > 0) await Promise.all(this.inFlight);
  }

  run(budget: number): { handled: number; more: boolean } {
    this.queued = false;
    let handled = 0;
    while (this.status === "running" && handled < budget) {
      const system = this.systemMessages.shift();
      const next = system === undefined ? this.mailbox.shift() : { message: system, from: undefined };
      if (next === undefined) break;
      if (system === undefined) this.changeDepth(-1);
      // Drop replies from effects that were started before the last restart.
      if (next.from !== undefined && next.from !== this.incarnation) {
        this.runtime.metrics.deadLetters.inc({ behaviour: this.spec.behaviour.name });
        continue;
      }
      handled += 1;
      this.handle(next.message);
    }
    const more = this.status === "running" && this.mailbox.depth + this.systemMessages.length > 0;
    if (more) this.queued = true;
    return { handled, more };
  }

  private begin(): void {
    this.systemMessages = this.spec.started === undefined ? [] : [this.spec.started()];
    if (this.systemMessages.length + this.mailbox.depth > 0) this.schedule();
  }

  private enqueue(message: M, from: number | undefined): boolean {
    const before = this.mailbox.depth;
    const isLate = from !== undefined && from !== this.incarnation;
    if (this.status === "stopped" || isLate || !this.mailbox.push(message, from)) {
      this.runtime.metrics.deadLetters.inc({ behaviour: this.spec.behaviour.name });
      return false;
    }
    this.changeDepth(this.mailbox.depth - before);
    this.schedule();
    return true;
  }

  private schedule(): void {
    if (this.queued || this.status !== "running") return;
    this.queued = true;
    this.runtime.enqueue(this);
  }

  private changeDepth(change: number): void {
    if (change > 0) this.runtime.metrics.depth.inc({ behaviour: this.spec.behaviour.name }, change);
    if (change < 0) this.runtime.metrics.depth.dec({ behaviour: this.spec.behaviour.name }, -change);
  }

  private handle(message: M): void {
    const { behaviour } = this.spec;
    const { incarnation } = this;
    try {
      this.runtime.faults.check(behaviour.name, this.id);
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
        if (this.incarnation === incarnation && this.status === "running") this.fail(error);
        else this.runtime.log.debug("effect of a stopped actor failed", { actor: this.id, err: error });
      })
      .finally(() => this.inFlight.delete(done));
    this.inFlight.add(done);
  }

  private fail(error: unknown): void {
    const { clock, log, metrics } = this.runtime;
    const behaviour = this.spec.behaviour.name;
    const outcome = decideSupervision(this.supervision, error, this.restarts, clock.monotonic());
    this.restarts = outcome.restarts;
    const { directive } = outcome;
    metrics.decisions.inc({ behaviour, directive });
    const keys = { behaviour, actor: this.id, restarts: this.restarts.length, err: error };
    if (directive === "restart") {
      metrics.restarts.inc({ behaviour });
      log.warn("actor restarted", { ...keys, delayMs: outcome.delayMs });
      this.restart(outcome.delayMs);
    } else if (directive === "resume") {
      log.warn("actor resumed", keys);
    } else {
      log.error(directive === "stop" ? "actor stopped by its supervisor" : "actor failure escalated", keys);
      this.terminate();
    }
    this.runtime.onDecision({ behaviour, actor: this.id, directive, error, restarts: this.restarts.length });
  }

  private restart(delayMs: number): void {
    this.incarnation += 1;
    this.status = "paused";
    this.cancelRestart = this.runtime.clock.after(delayMs, () => {
      this.cancelRestart = undefined;
      if (this.stopped) return;
      this.status = "running";
      try {
        this.state = this.spec.behaviour.initial();
        this.begin();
      } catch (error) {
        this.fail(errorFrom(error));
      }
    });
  }

  private terminate(): void {
    if (this.stopped) return;
    this.status = "stopped";
    this.cancelRestart?.();
    const lost = this.mailbox.clear();
    this.changeDepth(-lost);
    if (lost > 0) this.runtime.metrics.deadLetters.inc({ behaviour: this.spec.behaviour.name }, lost);
    this.systemMessages = [];
    this.runtime.onStopped(this.id);
  }
}
