import { type EndpointSlice, INGRESS_PORTS, type Ingress, type Node, type Service } from "@trireme/api";
import { INGRESS_SERVICE, backendServices } from "@trireme/contracts";
import { canonical } from "../../shared/canonical.ts";
import { nodeEndpoints, sliceUpdate } from "../selectorless-services.ts";

export const INGRESS_SLICE = "ingress-nodes";

const PORTS = [
  { name: "http", port: 80, target: INGRESS_PORTS.http },
  { name: "https", port: 443, target: INGRESS_PORTS.https },
];

/**
 * Returns the LoadBalancer Service in front of the per-node ingress proxies. `externalTrafficPolicy: Local` preserves
 * the client source IP. `loadBalancer` is the setting `services.load-balancer`.
 */
export function ingressService(loadBalancer: string): Service {
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: {
      ...INGRESS_SERVICE,
      labels: { "kubernetes.io/cluster-service": "true", "kubernetes.io/name": "TriremeIngress" },
    },
    spec: {
      type: "LoadBalancer",
      externalTrafficPolicy: "Local",
      // Most cloud load balancers forward to node ports. Trireme's does not.
      allocateLoadBalancerNodePorts: loadBalancer === "none",
      ports: PORTS.map(({ name, port, target }) => ({ name, port, protocol: "TCP", targetPort: target })),
    },
  };
}

/**
 * Proxies use such an endpoint only if they have no ready one. So a node that is not Ready, for example because its agent is
 * slow, still serves the connections that arrive at its own address.
 */
const LAST_RESORT = { ready: false, serving: true, terminating: true };

/** Returns the EndpointSlice that lists the nodes' ingress proxies, or undefined if `present` is up to date. */
export function ingressSlice(
  service: Service,
  nodes: readonly Node[],
  present: EndpointSlice | undefined,
): EndpointSlice | undefined {
  const ports = PORTS.map(({ name, target }) => ({ name, protocol: "TCP", port: target }));
  const endpoints = nodeEndpoints(nodes).map((one) => ({
    ...one,
    ...(!one.conditions?.ready && { conditions: LAST_RESORT }),
    // A pod's request to the proxy of another node would be unencrypted, and have the address of the pod's node.
    hints: { forNodes: [{ name: one.nodeName! }] },
  }));
  const content = { name: INGRESS_SLICE, manager: "ingress-controller.trireme", ports, endpoints };
  return sliceUpdate(service, content, present);
}

/** How long to wait for a backend Service before publishing the address anyway. Redirect-only Ingresses have none. */
export const BACKEND_WAIT_MS = 20_000;

/**
 * Whether a new Ingress is still waiting for its first backend Service. Its address is withheld until then, because
 * clients and DNS controllers treat a published address as a sign of readiness.
 */
export function awaitsBackend(
  ingress: Ingress,
  serviceOf: (namespace: string, name: string) => Service | undefined,
  now: number,
): boolean {
  const { metadata } = ingress;
  const isNew = now - Date.parse(metadata.creationTimestamp ?? "") < BACKEND_WAIT_MS;
  return isNew && !backendServices(ingress).some((name) => serviceOf(metadata.namespace ?? "", name));
}

/** Returns the Ingresses whose addresses differ from the Service's, with updated status. */
export function staleIngresses(ingresses: readonly Ingress[], service: Service | undefined): Ingress[] {
  const addresses = (service?.status?.loadBalancer?.ingress ?? [])
    .filter(({ hostname, ip }) => ip || hostname)
    .map(({ hostname, ip }) => ({ ...(ip && { ip }), ...(hostname && { hostname }) }));
  const isCurrent = ({ status }: Ingress): boolean =>
    canonical(status?.loadBalancer?.ingress ?? []) === canonical(addresses);
  return ingresses
    .filter((ingress) => !isCurrent(ingress))
    .map((ingress) => ({ ...ingress, status: { loadBalancer: { ingress: addresses } } }));
}
