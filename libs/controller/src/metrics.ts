import { type Counter, type Gauge, type Histogram, type Registry, noopMetric as none } from "@trireme/telemetry";

export interface InformerMetrics {
  readonly objects: Gauge<"resource">;
  /** 1 while following the stream, 0 while using API watches. */
  readonly streaming: Gauge<"resource">;
  readonly lists: Counter<"resource" | "result">;
  readonly watches: Counter<"resource" | "result">;
  readonly leaves: Counter<"resource" | "reason">;
}

/** Registers the metrics of informers. Without a registry they are no-ops. */
export function informerMetrics(registry: Registry | undefined): InformerMetrics {
  if (registry === undefined) return { objects: none, streaming: none, lists: none, watches: none, leaves: none };
  return {
    objects: registry.gauge("tri_informer_objects", "Cached objects.", ["resource"]),
    streaming: registry.gauge("tri_informer_streaming", "Whether the cache follows the stream (1) or the API (0).", [
      "resource",
    ]),
    lists: registry.counter("tri_informer_lists_total", "List requests to the API.", ["resource", "result"]),
    watches: registry.counter("tri_informer_watches_total", "Completed watch requests to the API.", [
      "resource",
      "result",
    ]),
    leaves: registry.counter("tri_informer_stream_leaves_total", "Switches from the stream to the API, by reason.", [
      "resource",
      "reason",
    ]),
  };
}

/** Controller metrics. The workqueue metrics use the same names as in Kubernetes. */
export interface ControllerMetrics {
  readonly reconciles: Counter<"controller" | "result">;
  readonly seconds: Histogram<"controller">;
  readonly depth: Gauge<"name">;
  readonly adds: Counter<"name">;
  readonly retries: Counter<"name">;
  readonly waited: Histogram<"name">;
}

/** Registers the metrics of controllers. Without a registry they are no-ops. */
export function controllerMetrics(registry: Registry | undefined): ControllerMetrics {
  if (registry === undefined) {
    return { reconciles: none, seconds: none, depth: none, adds: none, retries: none, waited: none };
  }
  return {
    reconciles: registry.counter("tri_controller_reconcile_total", "Reconciliations.", ["controller", "result"]),
    seconds: registry.histogram("tri_controller_reconcile_seconds", "Duration of reconciliations.", ["controller"]),
    depth: registry.gauge("workqueue_depth", "Current depth of the work queue.", ["name"]),
    adds: registry.counter("workqueue_adds_total", "Keys added to the work queue.", ["name"]),
    retries: registry.counter("workqueue_retries_total", "Keys requeued with backoff.", ["name"]),
    waited: registry.histogram("workqueue_queue_duration_seconds", "Time that keys spent in the work queue.", ["name"]),
  };
}

export interface ElectionMetrics {
  readonly leader: Gauge<"election">;
  readonly transitions: Counter<"election" | "to">;
}

/** Registers the metrics of leader elections. Without a registry they are no-ops. */
export function electionMetrics(registry: Registry | undefined): ElectionMetrics {
  if (registry === undefined) return { leader: none, transitions: none };
  return {
    leader: registry.gauge("tri_election_leader", "Whether this process is the leader.", ["election"]),
    transitions: registry.counter("tri_election_transitions_total", "Leadership gained and lost.", ["election", "to"]),
  };
}
