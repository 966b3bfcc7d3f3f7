import { splitKey } from "@trireme/api";
import { Exposition } from "@trireme/telemetry";
import type { Counts } from "../../traffic/ingress/counters.ts";

/** Renders the requests through the node's ingress proxy. The keys of `totals` are `<namespace>/<service>`. */
export function renderTraffic(totals: ReadonlyMap<string, Counts>): string {
  const out = new Exposition();
  const each = (name: string, help: string, value: (counts: Counts) => number): void => {
    const family = out.family(name, "counter", help);
    for (const [key, counts] of totals) {
      const { name: service, namespace } = splitKey(key);
      family.add({ namespace, service }, value(counts));
    }
  };
  each("tri_ingress_requests_total", "Requests for a Service through Ingresses.", (one) => one.requests);
  each("tri_ingress_errors_total", "Responses with a status from 500, except 501 and 505.", (one) => one.errors);
  each("tri_ingress_latency_seconds_total", "Time until the responses began.", (one) => one.micros / 1e6);
  return out.text();
}
