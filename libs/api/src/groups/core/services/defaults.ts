import type { Endpoints, Service } from "./schema.ts";

export function defaultEndpoints({ subsets = [] }: Endpoints): void {
  for (const { ports = [] } of subsets) for (const port of ports) if (!port.protocol) port.protocol = "TCP";
}

/** Default ClientIP session affinity timeout: three hours, as in Kubernetes. */
const AFFINITY_TIMEOUT_SECONDS = 10_800;

/** Equivalent to SetDefaults_Service in Kubernetes. The allocator sets the IP families and `clusterIPs`. */
export function defaultService(service: Service): void {
  const spec = (service.spec ??= {});
  if (!spec.type) spec.type = "ClusterIP";
  if (!spec.sessionAffinity) spec.sessionAffinity = "None";
  if (spec.sessionAffinity === "ClientIP") {
    spec.sessionAffinityConfig ??= {};
    spec.sessionAffinityConfig.clientIP ??= {};
    spec.sessionAffinityConfig.clientIP.timeoutSeconds ??= AFFINITY_TIMEOUT_SECONDS;
  } else {
    delete spec.sessionAffinityConfig;
  }
  for (const port of spec.ports ?? []) {
    if (!port.protocol) port.protocol = "TCP";
    if (!port.targetPort) port.targetPort = port.port;
  }
  service.status ??= {};
  service.status.loadBalancer ??= {};
  if (spec.type === "ExternalName") return;
  spec.internalTrafficPolicy ??= "Cluster";
  const external = spec.type !== "ClusterIP" || (spec.externalIPs?.length ?? 0) > 0;
  if (external && !spec.externalTrafficPolicy) spec.externalTrafficPolicy = "Cluster";
  if (spec.type === "LoadBalancer") spec.allocateLoadBalancerNodePorts ??= true;
  if (!spec.clusterIP && spec.clusterIPs?.[0]) spec.clusterIP = spec.clusterIPs[0];
}
