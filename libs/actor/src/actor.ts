import type { Logger } from "@trireme/telemetry";
import { Mailbox } from "./mailbox.ts";
import type { ActorMetrics } from "./metrics.ts";
import type { Supervisor } from "./supervisor.ts";
import type { ActorRef, ActorSpec, Supervised } from "./types.ts";

/** The services that an actor system provides to its actors. */
export interface ActorRuntime {
  readonly log: Logger;
  readonly metrics: ActorMetrics;
  /** Queues the actor for a later turn. */
  enqueue(actor: Runnable): void;
  supervise(child: Supervised): Supervisor;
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
  private readonly supervisor: Supervisor;
  private readonly inFlight = new Set<Promise<void>>();
  private state: S;
  private incarnation = 0;
  private status: "running" | "paused" | "stopped" = "running";
  private queued = false;
  /** Messages handled ahead of the mailbox: the `started` message after each start or restart. */
  private systemMessages: M[] = [];

  constructor(spec: ActorSpec<S, M, E>, runtime: ActorRuntime) {
    this.id = spec.id;
    this.spec = spec;
    this.runtime = runtime;
    this.mailbox = new Mailbox(spec.mailbox ?? { capacity: DEFAULT_CAPACITY, overflow: "rejectNewest" });
    this.state = spec.behaviour.initial();
    this.supervisor = runtime.supervise({
      id: spec.id,
      behaviour: spec.behaviour.name,
      supervision: spec.supervision,
      restart: () => this.restart(),
      stop: () => this.stop(),
    });
    this.begin();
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
      if (system === undefined) this.supervisor.setDepth(this.depth);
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
    this.status = "running";
    if (this.systemMessages.length + this.mailbox.depth > 0) this.schedule();
  }

  private enqueue(message: M, from: number | undefined): boolean {
    const isLate = from !== undefined && from !== this.incarnation;
    if (this.status === "stopped" || isLate || !this.mailbox.push(message, from)) {
      this.runtime.metrics.deadLetters.inc({ behaviour: this.spec.behaviour.name });
      return false;
    }
    this.supervisor.setDepth(this.depth);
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
        if (this.incarnation === incarnation && this.status === "running") this.fail(error);
        else this.runtime.log.debug("effect of a stopped actor failed", { actor: this.id, err: error });
      })
      .finally(() => this.inFlight.delete(done));
    this.inFlight.add(done);
  }

  private fail(error: unknown): void {
    this.incarnation += 1;
    if (!this.stopped) this.status = "paused";
    this.supervisor.fail(error);
  }

  /** If this throws, the actor stays paused. */
  private restart(): void {
    this.state = this.spec.behaviour.initial();
    this.begin();
  }

  private terminate(): void {
    if (this.stopped) return;
    this.status = "stopped";
    const lost = this.mailbox.clear();
    if (lost > 0) this.runtime.metrics.deadLetters.inc({ behaviour: this.spec.behaviour.name }, lost);
    this.systemMessages = [];
    this.supervisor.close();
  }
}
