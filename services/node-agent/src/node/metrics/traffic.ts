import { splitKey } from "@trireme/api";
import { Exposition } from "@trireme/telemetry";
import type { Totals } from "../../traffic/ingress/traffic-meter.ts";

/** Renders the requests through the node's ingress proxy. The keys of `totals` are `<namespace>/<service>`. */
export function renderTraffic(totals: ReadonlyMap<string, Totals>): string {
  const out = new Exposition();
  const each = (name: string, help: string, value: (counts: Totals) => number): void => {
    const family = out.family(name, name.endsWith("_total") ? "counter" : "gauge", help);
    for (const [key, counts] of totals) {
      const { name: service, namespace } = splitKey(key);
      family.add({ namespace, service }, value(counts));
    }
  };
  each("tri_ingress_arrivals_total", "Requests for a Service that have arrived.", (one) => one.arrivals);
  each("tri_ingress_open_requests", "Requests that wait in the proxy or are in progress.", (one) => one.open);
  each("tri_ingress_requests_total", "Requests that have been answered or have failed.", (one) => one.requests);
  each("tri_ingress_errors_total", "Server errors, and requests that their visitors abandoned.", (one) => one.errors);
  each("tri_ingress_latency_seconds_total", "Time until the response or the failure.", (one) => one.micros / 1e6);
  return out.text();
}
