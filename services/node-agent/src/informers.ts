import type {
  EndpointSlice,
  Ingress,
  IngressClass,
  Namespace,
  NetworkPolicy,
  Node,
  PersistentVolume,
  Pod,
  Service,
} from "@trireme/api";
import {
  ENDPOINTSLICES,
  INGRESSCLASSES,
  INGRESSES,
  NAMESPACES,
  NETWORKPOLICIES,
  NODES,
  PERSISTENTVOLUMES,
  PODS,
  PODS_WITH_ADDRESS,
  SERVICES,
} from "@trireme/api";
import { podAddressesSubject, podsOnNodeSubject } from "@trireme/bus";
import type { Informer, InformerFactory } from "@trireme/controller";

export interface AgentInformers {
  /** The pods bound to this node. */
  readonly pods: Informer<Pod>;
  readonly services: Informer<Service>;
  readonly slices: Informer<EndpointSlice>;
  readonly nodes: Informer<Node>;
  readonly volumes: Informer<PersistentVolume>;
  readonly policies: Informer<NetworkPolicy>;
  readonly namespaces: Informer<Namespace>;
  readonly ingresses: Informer<Ingress>;
  readonly ingressClasses: Informer<IngressClass>;
  /** Returns an informer for all pods with an IP, trimmed to the fields that NetworkPolicies need. */
  readonly peers: () => Informer<Pod>;
}

export function informersOf(factory: InformerFactory, node: string): AgentInformers {
  return {
    pods: factory.informer<Pod>(PODS, {
      fieldSelector: `spec.nodeName=${node}`,
      matches: (pod) => pod.spec.nodeName === node,
      subject: podsOnNodeSubject(node),
    }),
    services: factory.informer<Service>(SERVICES),
    slices: factory.informer<EndpointSlice>(ENDPOINTSLICES),
    nodes: factory.informer<Node>(NODES),
    volumes: factory.informer<PersistentVolume>(PERSISTENTVOLUMES),
    policies: factory.informer<NetworkPolicy>(NETWORKPOLICIES),
    namespaces: factory.informer<Namespace>(NAMESPACES),
    // These resources rarely change, so an API watch is cheaper than a bus stream.
    ingresses: factory.informer<Ingress>(INGRESSES, { subject: null }),
    ingressClasses: factory.informer<IngressClass>(INGRESSCLASSES, { subject: null }),
    peers: () =>
      factory.informer<Pod>(PODS, {
        fieldSelector: PODS_WITH_ADDRESS,
        matches: (pod) => (pod.status?.podIP ?? "") !== "",
        subject: podAddressesSubject(),
      }),
  };
}
