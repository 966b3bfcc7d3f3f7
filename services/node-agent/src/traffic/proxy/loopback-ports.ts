import { type Service, parseIpv4 } from "@trireme/api";
import { type BoundPort, loopbackPortsOf } from "@trireme/contracts";
import { isOnNodes } from "./ipv6-ports.ts";
import { byAge } from "./service-rules.ts";

/** A local port of a namespace, and the IPv4 address to which it is relayed. */
export interface Route extends BoundPort {
  readonly namespace: string;
  readonly target: { readonly host: string; readonly port: number };
}

/**
 * Returns the ports that Services publish on loopback, older Services first. A socket serves them, because address
 * translation would need `route_localnet`, which exposes all loopback ports to the neighbours (CVE-2020-8558), and would
 * take the traffic of other programs. Pure.
 */
export function loopbackRoutes(services: readonly Service[]): Route[] {
  return byAge(services.filter((service) => loopbackPortsOf(service).length > 0)).flatMap((service) => {
    const { spec } = service;
    const host = parseIpv4(spec.clusterIP);
    if (host === undefined) return [];
    return loopbackPortsOf(service)
      .filter(({ index }) => spec.type !== "LoadBalancer" || isOnNodes(service, spec.ports![index]!))
      .map(({ index, ...bound }) => ({
        ...bound,
        namespace: service.metadata.namespace ?? "",
        target: { host, port: spec.ports![index]!.port },
      }));
  });
}
