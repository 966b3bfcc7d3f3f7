import { type Counter, type Gauge, type Registry, noopMetric } from "@trireme/telemetry";

/** Why a message was dropped. `refused`: the server denied permission. */
export type DropReason = "disconnected" | "backpressure" | "too-large" | "invalid" | "unverified" | "refused";

export interface BusMetrics {
  readonly published: Counter;
  readonly received: Counter;
  readonly dropped: Counter<"reason">;
  readonly connected: Gauge;
  readonly connects: Counter<"result">;
}

/** Registers the bus metrics. Without a registry they are no-ops. */
export function busMetrics(registry: Registry | undefined): BusMetrics {
  if (registry === undefined) {
    return {
      published: noopMetric,
      received: noopMetric,
      dropped: noopMetric,
      connected: noopMetric,
      connects: noopMetric,
    };
  }
  return {
    published: registry.counter("tri_bus_published_total", "Messages published."),
    received: registry.counter("tri_bus_received_total", "Messages passed to handlers."),
    dropped: registry.counter("tri_bus_dropped_total", "Messages dropped, by reason.", ["reason"]),
    connected: registry.gauge("tri_bus_connected", "Whether the bus is connected (1) or not (0)."),
    connects: registry.counter("tri_bus_connects_total", "Connection attempts, by result.", ["result"]),
  };
}
