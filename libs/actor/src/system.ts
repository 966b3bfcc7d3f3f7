import { type Clock, assert, systemClock } from "@trireme/base";
import { type Logger, type Registry, silentLogger } from "@trireme/telemetry";
import { Actor, type ActorRuntime, type Runnable } from "./actor.ts";
import { actorMetrics } from "./metrics.ts";
import { exposeActors } from "./page.ts";
import type { ActorRef, ActorSpec, ActorStatus, Escalation } from "./types.ts";

export interface ActorSystemOptions {
  /** The component that the actors belong to, e.g. `agent`. */
  readonly component: string;
  readonly clock?: Clock;
  readonly log?: Logger;
  readonly registry?: Registry;
  /** Called with a failure that no supervisor handles. Default: exit with code 1, so that the process is restarted. */
  readonly onEscalate?: (escalation: Escalation) => void;
  /** Runs `turn` later. Default: `setImmediate`, which lets I/O proceed between turns. */
  readonly schedule?: (turn: () => void) => void;
}

/** Maximum number of messages that an actor handles before yielding to the next actor. */
const MESSAGES_PER_TURN = 64;

/** Maximum number of messages handled before yielding to the event loop: a few milliseconds of CPU time. */
const MESSAGES_PER_TICK = 512;

/** Maximum number of actors per system. An agent needs one per pod and a few more. */
const MAX_ACTORS = 100_000;

/** Runs actors that share a clock, a log and a run queue. */
export class ActorSystem {
  private readonly component: string;
  private readonly schedule: (turn: () => void) => void;
  private readonly runtime: ActorRuntime;
  private readonly actors = new Map<string, Runnable>();
  private queue: Runnable[] = [];
  private scheduled = false;

  constructor(options: ActorSystemOptions) {
    this.component = options.component;
    const log = options.log ?? silentLogger;
    this.schedule = options.schedule ?? options.clock?.defer ?? ((turn) => void setImmediate(turn));
    const escalate =
      options.onEscalate ??
      (({ actor, error }: Escalation) => {
        log.error("exiting after an escalated failure", { actor, err: error });
        process.exit(1);
      });
    this.runtime = {
      clock: options.clock ?? systemClock,
      log,
      metrics: actorMetrics(options.registry),
      enqueue: (actor) => this.enqueue(actor),
      onEscalate: escalate,
      onStopped: (id) => this.actors.delete(id),
    };
    if (options.registry !== undefined) exposeActors(this.component, () => this.status());
  }

  status(): ActorStatus[] {
    return [...this.actors.values()].map((one) => ({ component: this.component, ...one.describe() }));
  }

  /** Number of running actors. */
  get size(): number {
    return this.actors.size;
  }

  /** Starts an actor. Its id must be unique in the system. */
  spawn<S, M, E>(spec: ActorSpec<S, M, E>): ActorRef<M> {
    assert(!this.actors.has(spec.id), `actor id ${spec.id} is already in use`);
    assert(this.actors.size < MAX_ACTORS, `a system must not have more than ${MAX_ACTORS} actors`);
    const actor = new Actor(spec, this.runtime);
    this.actors.set(spec.id, actor);
    return actor;
  }

  private enqueue(actor: Runnable): void {
    this.queue.push(actor);
    this.scheduleTurn();
  }

  private scheduleTurn(): void {
    if (this.scheduled) return;
    this.scheduled = true;
    this.schedule(() => this.turn());
  }

  private turn(): void {
    this.scheduled = false;
    let budget = MESSAGES_PER_TICK;
    while (budget > 0 && this.queue.length > 0) {
      // Round-robin: an actor with more messages goes to the end of the queue.
      const round = this.queue;
      this.queue = [];
      for (const [i, actor] of round.entries()) {
        if (budget <= 0) {
          this.queue = [...round.slice(i), ...this.queue];
          break;
        }
        const { handled, more } = actor.run(Math.min(MESSAGES_PER_TURN, budget));
        budget -= handled;
        if (more) this.queue.push(actor);
      }
    }
    if (this.queue.length > 0) this.scheduleTurn();
  }
}
