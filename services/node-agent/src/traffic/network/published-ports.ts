import { type ProtocolPort, type Service, isClusterPort, parsePort } from "@trireme/api";
import { INGRESS_SERVICE, isAllocated } from "@trireme/contracts";
import type { NodeTraffic } from "@trireme/machine";

/** Returns the ports through which clients outside the cluster reach the Services. Pure. */
export function publishedPorts(services: readonly Service[]): Pick<NodeTraffic, "published" | "listeners"> {
  const balancers = services.filter(({ spec }) => spec.type === "LoadBalancer");
  const external = services.flatMap((service) => {
    const { externalIPs = [], ports = [] } = service.spec;
    return ports.filter((port) => externalIPs.length > 0 || isAllocated(service, port));
  });
  const healthChecks = balancers.map((service) => ({ port: healthCheckPort(service) }));
  const nodePorts = services.flatMap(({ spec }) => spec.ports ?? []).map((one) => ({ ...one, port: one.nodePort }));
  return {
    published: distinct([...external, ...nodePorts]),
    listeners: distinct(healthChecks),
  };
}

/**
 * Returns the port at which a node responds to the health checks of a Service's load balancer. The cluster's own Service
 * opens it only together with its node ports, which it has behind a cloud's load balancer. Pure.
 */
export function healthCheckPort({ metadata, spec }: Service): number | undefined {
  const isOwn = metadata.namespace === INGRESS_SERVICE.namespace && metadata.name === INGRESS_SERVICE.name;
  return isOwn && spec.allocateLoadBalancerNodePorts === false ? undefined : spec.healthCheckNodePort;
}

/** Returns the valid TCP and UDP ports, sorted. A Service cannot open a port of the cluster's own processes. */
function distinct(
  ports: readonly { readonly protocol?: string; readonly port?: number | undefined }[],
): ProtocolPort[] {
  return (["tcp", "udp"] as const).flatMap((protocol) => {
    const own = ports.filter((one) => (one.protocol ?? "TCP").toLowerCase() === protocol);
    const numbers = new Set(own.flatMap(({ port }) => parsePort(port) ?? []));
    return [...numbers]
      .filter((port) => !isClusterPort(protocol, port))
      .toSorted((a, b) => a - b)
      .map((port) => ({ protocol, port }));
  });
}
