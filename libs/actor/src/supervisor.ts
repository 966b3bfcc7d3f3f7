import type { Clock } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import type { ActorMetrics } from "./metrics.ts";
import { decideSupervision, supervisionOf } from "./supervision.ts";
import type { ActorStatus, Escalation, Supervised } from "./types.ts";

/** The services that an actor system provides to its supervisors. */
export interface SupervisorRuntime {
  readonly clock: Clock;
  readonly log: Logger;
  readonly metrics: ActorMetrics;
  onEscalate(escalation: Escalation): void;
  onClosed(id: string): void;
}

/** Restarts one child after a failure or escalates, and reports the child's restarts and queue depth. */
export class Supervisor {
  readonly child: Supervised;
  private readonly runtime: SupervisorRuntime;
  private depth = 0;
  private restarts = 0;
  /** Times of the restarts within the policy's window. */
  private recent: readonly number[] = [];
  private cancelRestart: (() => void) | undefined;
  private isClosed = false;

  constructor(child: Supervised, runtime: SupervisorRuntime) {
    this.child = child;
    this.runtime = runtime;
    // Create the series now: a counter that first appears with the value 1 shows no increase.
    runtime.metrics.restarts.inc({ behaviour: child.behaviour }, 0);
    runtime.metrics.depth.inc({ behaviour: child.behaviour }, 0);
  }

  describe(): Omit<ActorStatus, "component"> {
    return { behaviour: this.child.behaviour, id: this.child.id, mailboxDepth: this.depth, restarts: this.restarts };
  }

  /** Records the number of items in the child's queue. */
  setDepth(depth: number): void {
    const change = depth - this.depth;
    this.depth = depth;
    if (change > 0) this.runtime.metrics.depth.inc({ behaviour: this.child.behaviour }, change);
    if (change < 0) this.runtime.metrics.depth.dec({ behaviour: this.child.behaviour }, -change);
  }

  /** Restarts the child after a delay, or stops it and escalates. */
  fail(error: unknown): void {
    const { clock, log, metrics } = this.runtime;
    const { behaviour, id: actor, supervision } = this.child;
    if (this.isClosed) return log.debug("stopped actor failed", { behaviour, actor, err: error });
    const outcome = decideSupervision(supervisionOf(supervision), error, this.recent, clock.monotonic());
    this.recent = outcome.restarts;
    metrics.decisions.inc({ behaviour, directive: outcome.directive });
    const keys = { behaviour, actor, restarts: this.recent.length, err: error };
    if (outcome.directive === "escalate") {
      log.error("actor failure escalated", keys);
      void this.child.stop();
      return this.runtime.onEscalate({ actor, error });
    }
    this.restarts += 1;
    metrics.restarts.inc({ behaviour });
    log.warn("actor restarted", { ...keys, delayMs: outcome.delayMs });
    this.cancelRestart?.();
    this.cancelRestart = clock.after(outcome.delayMs, () => {
      try {
        this.child.restart();
      } catch (thrown) {
        this.fail(thrown);
      }
    });
  }

  /** Ends the supervision and cancels a pending restart. The child calls it when it stops. Idempotent. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.cancelRestart?.();
    this.setDepth(0);
    this.runtime.onClosed(this.child.id);
  }
}
