import { HOST_IP, LOOPBACK, type Service, boundPortsOf, isLoopback, isUnavailable, parseIpv4 } from "@trireme/api";
import { isOnNodes } from "./ipv6-ports.ts";
import type { Route } from "./relay.ts";
import { byAge } from "./service-rules.ts";

/**
 * Returns the ports that Services with {@link HOST_IP} publish on loopback, older Services first. As in Docker, a port
 * on 0.0.0.0 is also on 127.0.0.1. A socket serves them, because address translation would need `route_localnet`, which
 * exposes all loopback ports to the neighbours (CVE-2020-8558), and would take the traffic of other programs. Pure.
 */
export function loopbackRoutes(services: readonly Service[]): Route[] {
  return byAge(services.filter(({ metadata }) => metadata.annotations?.[HOST_IP])).flatMap((service) => {
    const { spec } = service;
    const host = parseIpv4(spec.clusterIP);
    if (host === undefined || (spec.type === "LoadBalancer" && !isOnNodes(service))) return [];
    return boundPortsOf(service).flatMap(({ address: bound, index, port, protocol }) => {
      const address = spec.type === "ClusterIP" ? bound : LOOPBACK;
      const route = { protocol, address, port, target: { host, port: spec.ports![index]!.port } };
      return isLoopback(address) && protocol !== "sctp" && !isUnavailable(route) ? route : [];
    });
  });
}
