import type { EndpointSlice, Node, Service } from "@trireme/api";
import { DNS_NAMESPACE, DNS_SERVICE, DNS_SLICE } from "@trireme/contracts";
import { nodeEndpoints, sliceUpdate } from "../selectorless-services.ts";

const PORTS = [
  { name: "dns", protocol: "UDP", port: 53 },
  { name: "dns-tcp", protocol: "TCP", port: 53 },
];

/** Returns the DNS Service. Its cluster IP is the tenth address in the Service CIDR. */
export function dnsService(serviceCidr: string): Service {
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: {
      name: DNS_SERVICE,
      namespace: DNS_NAMESPACE,
      labels: { "k8s-app": "kube-dns", "kubernetes.io/cluster-service": "true", "kubernetes.io/name": "TriremeDNS" },
    },
    spec: {
      clusterIP: tenthAddress(serviceCidr),
      ports: PORTS.map((port) => ({ ...port, targetPort: port.port })),
      type: "ClusterIP",
    },
  };
}

/** Returns the DNS Service's EndpointSlice, which lists the nodes, or undefined if `present` is up to date. */
export function dnsSlice(
  service: Service,
  nodes: readonly Node[],
  present: EndpointSlice | undefined,
): EndpointSlice | undefined {
  const manager = "cluster-dns-controller.trireme";
  // The manifest of CoreDNS takes the Service over by adding a selector.
  const endpoints = service.spec?.selector === undefined ? nodeEndpoints(nodes) : [];
  return sliceUpdate(service, { name: DNS_SLICE, manager, ports: PORTS, endpoints }, present);
}

function tenthAddress(cidr: string): string {
  const [base = ""] = cidr.split("/");
  const octets = base.split(".").map(Number);
  return [...octets.slice(0, 3), (octets[3] ?? 0) + 10].join(".");
}
