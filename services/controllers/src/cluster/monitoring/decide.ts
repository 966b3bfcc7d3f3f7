import { type Endpoint, type EndpointSlice, type Node, type Service, internalIpv4 } from "@trireme/api";
import { sliceUpdate } from "../../network/selectorless-services.ts";

/** Namespace in which monitoring tools look for the control plane. */
export const MONITORING_NAMESPACE = "kube-system";

/** A component whose metrics are discovered through a headless Service. */
export interface Component {
  readonly name: string;
  /** Value of the `app.kubernetes.io/name` and `k8s-app` labels, on which standard monitors and dashboards select. */
  readonly app: string;
  readonly portName: string;
  readonly port: number;
  /** Whether it runs on every server or on every node. */
  readonly on: "servers" | "nodes";
}

/** The monitored components and their metrics ports. See libs/telemetry/DESIGN.md. */
export const COMPONENTS: readonly Component[] = [
  { name: "kube-scheduler", app: "kube-scheduler", portName: "https-metrics", port: 10_259, on: "servers" },
  {
    name: "kube-controller-manager",
    app: "kube-controller-manager",
    portName: "https-metrics",
    port: 10_257,
    on: "servers",
  },
  { name: "etcd", app: "etcd", portName: "https-metrics", port: 2382, on: "servers" },
  { name: "trireme-state-metrics", app: "trireme-state-metrics", portName: "https-main", port: 8443, on: "servers" },
  { name: "nats", app: "nats", portName: "https-metrics", port: 7777, on: "servers" },
  { name: "kube-dns-metrics", app: "kube-dns", portName: "metrics", port: 9153, on: "nodes" },
];

/** Maximum number of endpoints in the slice. */
const MAX_ENDPOINTS = 1000;

export function serviceOf({ name, app, portName, port }: Component): Service {
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: {
      name,
      namespace: MONITORING_NAMESPACE,
      labels: { "app.kubernetes.io/name": app, "k8s-app": app, "app.kubernetes.io/part-of": "trireme" },
    },
    spec: {
      clusterIP: "None",
      type: "ClusterIP",
      ports: [{ name: portName, port, targetPort: port, protocol: "TCP" }],
    },
  };
}

/**
 * Returns a component's EndpointSlice, or undefined if `present` is up to date. `api` is the `default/kubernetes`
 * EndpointSlice, which lists the servers.
 */
export function sliceOf(
  component: Component,
  service: Service,
  api: EndpointSlice | undefined,
  nodes: readonly Node[],
  present: EndpointSlice | undefined,
): EndpointSlice | undefined {
  const found = component.on === "nodes" ? nodes.flatMap(endpointOfNode) : (api?.endpoints ?? []).map(endpointOfServer);
  const endpoints = found
    .toSorted((a, b) => ((a.addresses[0] ?? "") < (b.addresses[0] ?? "") ? -1 : 1))
    .slice(0, MAX_ENDPOINTS);
  const content = {
    name: sliceName(component),
    manager: "monitoring-controller.trireme",
    labels: { "app.kubernetes.io/name": component.app },
    ports: [{ name: component.portName, port: component.port, protocol: "TCP" }],
    endpoints,
  };
  return sliceUpdate(service, content, present);
}

export function sliceName({ name }: Component): string {
  return `${name}-hosts`;
}

/** Returns an endpoint that is always marked ready, so that monitoring also discovers targets that are down. */
function endpointOfServer({ addresses }: Endpoint): Endpoint {
  return { addresses, conditions: { ready: true } };
}

function endpointOfNode(node: Node): Endpoint[] {
  const address = internalIpv4(node);
  if (address === undefined) return [];
  const { name } = node.metadata;
  return [{ addresses: [address], conditions: { ready: true }, nodeName: name, targetRef: { kind: "Node", name } }];
}
