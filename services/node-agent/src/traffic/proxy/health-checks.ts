import { type Port, type Service, isClusterPort, keyOf, parsePort } from "@trireme/api";
import { healthCheckPort } from "../network/published-ports.ts";
import type { PortRule } from "./service-rules.ts";

/** Health of a Service on this node, for external load balancers. */
interface Health {
  readonly service: { readonly namespace: string; readonly name: string };
  readonly localEndpoints: number;
}

export type HealthByPort = ReadonlyMap<Port, Health>;

/** Returns Service health keyed by `healthCheckNodePort`. On a port conflict the first Service wins. Pure. */
export function serviceHealth(services: readonly Service[], rules: readonly PortRule[]): HealthByPort {
  const endpoints = new Map<string, Set<string>>();
  for (const { key, localTargets } of rules) {
    if (localTargets === undefined) continue;
    const service = key.slice(0, key.lastIndexOf(":"));
    const known = endpoints.get(service) ?? new Set();
    for (const { ip, isTerminating } of localTargets) if (!isTerminating) known.add(ip);
    endpoints.set(service, known);
  }
  const out = new Map<Port, Health>();
  for (const service of services) {
    const { externalTrafficPolicy, type } = service.spec;
    const port = parsePort(healthCheckPort(service));
    if (type !== "LoadBalancer" || externalTrafficPolicy !== "Local" || port === undefined) continue;
    if (isClusterPort("tcp", port) || out.has(port)) continue;
    const { name, namespace = "" } = service.metadata;
    out.set(port, { service: { namespace, name }, localEndpoints: endpoints.get(keyOf(service))?.size ?? 0 });
  }
  return out;
}
