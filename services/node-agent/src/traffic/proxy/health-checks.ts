import { type Server, createServer } from "node:http";
import { type Port, type Service, isClusterPort, keyOf, parsePort } from "@trireme/api";
import type { Logger } from "@trireme/telemetry";
import type { PortRule } from "./service-rules.ts";

/** Health of a Service on this node, for external load balancers. */
interface Health {
  readonly service: { readonly namespace: string; readonly name: string };
  readonly localEndpoints: number;
}

/** Limits on request time and connections, since the port is open to any client. */
const TIMEOUT_MS = 5_000;
const MAX_CONNECTIONS = 100;

/** Returns Service health keyed by `healthCheckNodePort`. On a port conflict the first Service wins. Pure. */
export function serviceHealth(services: readonly Service[], rules: readonly PortRule[]): Map<Port, Health> {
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
    const { externalTrafficPolicy, healthCheckNodePort, type } = service.spec;
    const port = parsePort(healthCheckNodePort);
    if (type !== "LoadBalancer" || externalTrafficPolicy !== "Local" || port === undefined) continue;
    if (isClusterPort("tcp", port) || out.has(port)) continue;
    const { name, namespace = "" } = service.metadata;
    out.set(port, { service: { namespace, name }, localEndpoints: endpoints.get(keyOf(service))?.size ?? 0 });
  }
  return out;
}

/** Serves each Service's `healthCheckNodePort`, returning 200 if this node has endpoints and 503 otherwise. */
export class HealthChecks {
  private readonly log: Logger;
  private readonly servers = new Map<Port, Server>();
  private health: ReadonlyMap<Port, Health> = new Map();

  constructor(log: Logger) {
    this.log = log;
  }

  update(health: ReadonlyMap<Port, Health>): void {
    this.health = health;
    for (const [port, server] of this.servers) if (!health.has(port)) this.close(port, server);
    for (const port of health.keys()) if (!this.servers.has(port)) this.listen(port);
  }

  private listen(port: Port): void {
    const server = createServer({ requestTimeout: TIMEOUT_MS, keepAlive: false }, (request, response) => {
      request.resume();
      const health = this.health.get(port);
      const count = health?.localEndpoints ?? 0;
      response.writeHead(count > 0 ? 200 : 503, {
        "content-type": "application/json",
        "x-load-balancing-endpoint-weight": String(count),
        connection: "close",
      });
      response.end(JSON.stringify({ ...health, serviceProxyHealthy: true }));
    });
    server.maxConnections = MAX_CONNECTIONS;
    // If listening fails, the next update retries.
    server.on("error", (error) => {
      this.log.warn("failed to serve health checks", { port, err: error });
      this.close(port, server);
    });
    this.servers.set(port, server);
    server.listen(port);
  }

  private close(port: Port, server: Server): void {
    this.servers.delete(port);
    server.close();
  }

  stop(): void {
    this.update(new Map());
  }
}
