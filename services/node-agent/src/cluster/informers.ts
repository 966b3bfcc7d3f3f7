import {
  type EndpointSlice,
  type Ingress,
  type IngressClass,
  type Namespace,
  type NetworkPolicy,
  type Node,
  type PersistentVolume,
  type Pod,
  type Service,
  ENDPOINTSLICES,
  INGRESSCLASSES,
  INGRESSES,
  NAMESPACES,
  NETWORKPOLICIES,
  NODES,
  PERSISTENTVOLUMES,
  PODS,
  SERVICES,
} from "@trireme/api";
import { nodePeersSubject, ownNodeSubject, podAddressesSubject, podsOnNodeSubject } from "@trireme/bus";
import type { Informer, InformerFactory } from "@trireme/controller";
import { PODS_WITH_ADDRESS, otherNodesSelector } from "@trireme/contracts";

/** This node's whole Node, and the `peerView` of the others. */
export type NodeCache = Pick<Informer<Node>, "get" | "hasSynced" | "list" | "onChange" | "revision" | "synced">;

export interface AgentInformers {
  /** The pods bound to this node. */
  readonly pods: Informer<Pod>;
  readonly services: Informer<Service>;
  readonly slices: Informer<EndpointSlice>;
  readonly nodes: NodeCache;
  readonly volumes: Informer<PersistentVolume>;
  readonly policies: Informer<NetworkPolicy>;
  readonly namespaces: Informer<Namespace>;
  readonly ingresses: Informer<Ingress>;
  readonly ingressClasses: Informer<IngressClass>;
  /** Returns an informer for all pods with an IP, trimmed to the fields that NetworkPolicies need. */
  readonly peers: () => Informer<Pod>;
}

/**
 * Maximum fallback delay per node of the cluster. Without a random delay, all nodes would open their watches at once
 * when the relay fails. If a new relay starts during the delay, no watch is opened for an unchanged resource.
 */
const FALLBACK_MS_PER_NODE = 40;
const MAX_FALLBACK_MS = 10_000;

export function informersOf(factory: InformerFactory, node: string): AgentInformers {
  const deferred = {
    fallbackDelayMs: (): number =>
      Math.random() * Math.min(MAX_FALLBACK_MS, FALLBACK_MS_PER_NODE * nodes.list().length),
  };
  const nodes = merged(
    factory.informer<Node>(NODES, {
      ...deferred,
      fieldSelector: `metadata.name=${node}`,
      matches: ({ metadata }) => metadata.name === node,
      subject: ownNodeSubject(node),
    }),
    factory.informer<Node>(NODES, {
      ...deferred,
      fieldSelector: otherNodesSelector(node),
      matches: ({ metadata }) => metadata.name !== node,
      subject: nodePeersSubject(),
    }),
  );
  return {
    pods: factory.informer<Pod>(PODS, {
      ...deferred,
      fieldSelector: `spec.nodeName=${node}`,
      matches: (pod) => pod.spec.nodeName === node,
      subject: podsOnNodeSubject(node),
    }),
    services: factory.informer<Service>(SERVICES, deferred),
    // Not deferred: stale endpoints would send traffic to pods that are gone.
    slices: factory.informer<EndpointSlice>(ENDPOINTSLICES),
    nodes,
    volumes: factory.informer<PersistentVolume>(PERSISTENTVOLUMES, deferred),
    policies: factory.informer<NetworkPolicy>(NETWORKPOLICIES, deferred),
    namespaces: factory.informer<Namespace>(NAMESPACES, deferred),
    // These resources rarely change, so an API watch is cheaper than a bus stream.
    ingresses: factory.informer<Ingress>(INGRESSES, { subject: null }),
    ingressClasses: factory.informer<IngressClass>(INGRESSCLASSES, { subject: null }),
    peers: () =>
      factory.informer<Pod>(PODS, {
        ...deferred,
        fieldSelector: PODS_WITH_ADDRESS,
        matches: (pod) => (pod.status?.podIP ?? "") !== "",
        subject: podAddressesSubject(),
      }),
  };
}

function merged(own: NodeCache, others: NodeCache): NodeCache {
  return {
    synced: own.synced.then(() => others.synced),
    get hasSynced() {
      return own.hasSynced && others.hasSynced;
    },
    get revision() {
      return Math.min(own.revision, others.revision);
    },
    get: (namespace, name) => own.get(namespace, name) ?? others.get(namespace, name),
    list: () => [...own.list(), ...others.list()],
    onChange(listener) {
      const stops = [own.onChange(listener), others.onChange(listener)];
      return () => {
        for (const stop of stops) stop();
      };
    },
  };
}
