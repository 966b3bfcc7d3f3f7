import { type Service, parseIpv4 } from "@trireme/api";
import { loopbackPortsOf } from "@trireme/extensions";
import { isOnNodes } from "./ipv6-ports.ts";
import type { Route } from "./relay.ts";
import { byAge } from "./service-rules.ts";

/**
 * Returns the ports that Services publish on loopback, older Services first. A socket serves them, because address
 * translation would need `route_localnet`, which exposes all loopback ports to the neighbours (CVE-2020-8558), and would
 * take the traffic of other programs. Pure.
 */
export function loopbackRoutes(services: readonly Service[]): Route[] {
  return byAge(services.filter((service) => loopbackPortsOf(service).length > 0)).flatMap((service) => {
    const { spec } = service;
    const host = parseIpv4(spec.clusterIP);
    if (host === undefined || (spec.type === "LoadBalancer" && !isOnNodes(service))) return [];
    return loopbackPortsOf(service).map(({ index, ...bound }) => ({
      ...bound,
      target: { host, port: spec.ports![index]!.port },
    }));
  });
}
