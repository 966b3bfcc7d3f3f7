import {
  IPV6_PORTS,
  type NetworkPolicy,
  type Node,
  type Pod,
  type Service,
  type ServicePort,
  findCondition,
  isClusterPort,
  isPodTerminal,
} from "@trireme/api";
import { ANNOUNCED, INGRESS_SERVICE, addressesOfNode, isAllocated } from "@trireme/contracts";
import { sourceRangesOf } from "./service-rules.ts";

const isIngress = ({ metadata }: Service): boolean =>
  metadata.namespace === INGRESS_SERVICE.namespace && metadata.name === INGRESS_SERVICE.name;

/** Whether a load balancer has a port on the nodes' own addresses, and accepts all clients. */
export function isOnNodes(service: Service, port: ServicePort): boolean {
  const { spec, status } = service;
  if (spec.loadBalancerClass || sourceRangesOf(service) !== undefined) return false;
  return findCondition(status, ANNOUNCED) === undefined && isAllocated(service, port);
}

/** Returns the ports on which the ingress proxy accepts IPv6 clients. Pure. */
export function ingressIpv6Ports(service: Service | undefined): number[] {
  return service?.spec.ports?.filter((port) => isOnNodes(service, port)).map(({ port }) => port) ?? [];
}

/**
 * Returns the TCP ports on which the node relays IPv6 clients to a Service: the node ports and load balancer ports that
 * {@link IPV6_PORTS} requests. The relay connects from the node, which no NetworkPolicy restricts, so it omits ports that
 * a policy may protect. It also leaves the ports of the node's `pods` with hostNetwork free. Pure.
 */
export function relayedPorts(
  services: readonly Service[],
  policies: readonly NetworkPolicy[],
  pods: readonly Pod[],
  nodes: readonly Node[],
): Map<number, Service> {
  const ports = new Map<number, Service>();
  const addresses = new Set(nodes.flatMap(addressesOfNode));
  for (const service of services) {
    if (isIngress(service) || (service.spec.type !== "NodePort" && service.spec.type !== "LoadBalancer")) continue;
    // The relay connects to the node's address. Unless the Service is there, that would reach a program of the node.
    const hasNodeAddress = service.status?.loadBalancer?.ingress?.some(({ ip = "" }) => addresses.has(ip));
    const requested = service.metadata.annotations?.[IPV6_PORTS]?.split(",").map(Number) ?? [];
    for (const port of service.spec.ports?.filter((one) => requested.includes(one.port)) ?? []) {
      if ((port.protocol ?? "TCP") !== "TCP" || !isOpenToAll(service, port, policies)) continue;
      for (const number of [port.nodePort, hasNodeAddress && isOnNodes(service, port) ? port.port : undefined]) {
        if (number && !isClusterPort("tcp", number)) ports.set(number, service);
      }
    }
  }
  for (const { spec } of pods.filter((pod) => pod.spec.hostNetwork && !isPodTerminal(pod))) {
    for (const { containerPort } of spec.containers.flatMap((one) => one.ports ?? [])) ports.delete(containerPort);
  }
  return ports;
}

/** Whether no policy can select a pod of the Service, or one selects all of them and admits every client to the port. */
function isOpenToAll({ metadata, spec }: Service, port: ServicePort, policies: readonly NetworkPolicy[]): boolean {
  const labels = spec.selector ?? {};
  const target = port.targetPort ?? port.port;
  const candidates = policies.flatMap(({ metadata: { namespace }, spec: policy }) => {
    if (namespace !== metadata.namespace || !(policy?.policyTypes?.includes("Ingress") ?? true)) return [];
    const { matchLabels = {}, matchExpressions = [] } = policy?.podSelector ?? {};
    const required = Object.entries(matchLabels);
    if (required.some(([key, value]) => (labels[key] ?? value) !== value)) return [];
    const selectsAll = matchExpressions.length === 0 && required.every(([key]) => key in labels);
    return [selectsAll ? (policy?.ingress ?? []) : []];
  });
  return (
    candidates.length === 0 ||
    candidates.flat().some(({ from = [], ports = [] }) => {
      const hasPort = ports.some((one) => (one.protocol ?? "TCP") === "TCP" && (one.port ?? target) === target);
      return from.length === 0 && (ports.length === 0 || hasPort);
    })
  );
}
