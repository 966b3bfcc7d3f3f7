import { type Counter, type Gauge, type Registry, noopMetric } from "@trireme/telemetry";

export interface ActorMetrics {
  readonly restarts: Counter<"behaviour">;
  readonly decisions: Counter<"behaviour" | "directive">;
  readonly depth: Gauge<"behaviour">;
  readonly deadLetters: Counter<"behaviour">;
}

/** Registers the metrics of an actor system. Without a registry they are no-ops. */
export function actorMetrics(registry: Registry | undefined): ActorMetrics {
  if (registry === undefined) {
    return { restarts: noopMetric, decisions: noopMetric, depth: noopMetric, deadLetters: noopMetric };
  }
  return {
    restarts: registry.counter("tri_actor_restarts_total", "Actor restarts after a failure.", ["behaviour"]),
    decisions: registry.counter("tri_actor_decisions_total", "Supervision decisions.", ["behaviour", "directive"]),
    depth: registry.gauge("tri_actor_mailbox_depth", "Queued messages of all actors of a behaviour.", ["behaviour"]),
    deadLetters: registry.counter("tri_actor_dead_letters_total", "Messages dropped without being handled.", [
      "behaviour",
    ]),
  };
}
