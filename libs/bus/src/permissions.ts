import {
  ALL,
  type GroupResource,
  acksOfNode,
  acksOfTopic,
  eventSubject,
  heartbeatSubject,
  nodePeersSubject,
  ownNodeSubject,
  podAddressesSubject,
  podsOnNodeSubject,
  sampleSubject,
} from "./subjects.ts";

/** Subjects that an identity may publish and subscribe to. The server denies all others. */
export interface BusPermissions {
  readonly pub: readonly string[];
  readonly sub: readonly string[];
}

const SERVICES: GroupResource = { group: "", resource: "services" };
const ENDPOINT_SLICES: GroupResource = { group: "discovery.k8s.io", resource: "endpointslices" };
const PODS: GroupResource = { group: "", resource: "pods" };
const NODES: GroupResource = { group: "", resource: "nodes" };
const VOLUMES: GroupResource = { group: "", resource: "persistentvolumes" };
const CLAIMS: GroupResource = { group: "", resource: "persistentvolumeclaims" };
const CLASSES: GroupResource = { group: "storage.k8s.io", resource: "storageclasses" };
const CSI_NODES: GroupResource = { group: "storage.k8s.io", resource: "csinodes" };
const BUDGETS: GroupResource = { group: "policy", resource: "poddisruptionbudgets" };
const NAMESPACES: GroupResource = { group: "", resource: "namespaces" };
const POLICIES: GroupResource = { group: "networking.k8s.io", resource: "networkpolicies" };

/** Apiserver: publishes event streams; receives usage samples for the metrics API. */
export function relayPermissions(): BusPermissions {
  return { pub: [ALL.events], sub: [ALL.samples] };
}

/** Scheduler: receives events for the resources that affect scheduling. */
export function schedulerPermissions(): BusPermissions {
  const resources = [PODS, NODES, CLAIMS, VOLUMES, CLASSES, CSI_NODES, NAMESPACES, SERVICES, BUDGETS];
  return { pub: [], sub: resources.map(eventSubject) };
}

/** Controllers: receive all events, heartbeats and samples. */
export function controllersPermissions(): BusPermissions {
  return { pub: [], sub: [ALL.events, ALL.heartbeats, ALL.samples] };
}

/**
 * Node agent: publishes under its own name; receives its own pods, the objects that its proxy and NetworkPolicies
 * need, and the proxies' acknowledgements, which pod termination waits for. No Secrets or ConfigMaps.
 */
export function nodePermissions(node: string): BusPermissions {
  return {
    pub: [heartbeatSubject(node), sampleSubject(node), acksOfNode(node)],
    sub: [
      podsOnNodeSubject(node),
      podAddressesSubject(),
      ownNodeSubject(node),
      nodePeersSubject(),
      acksOfTopic("proxy"),
      ...[SERVICES, ENDPOINT_SLICES, NAMESPACES, VOLUMES, POLICIES].map(eventSubject),
    ],
  };
}

/** Cluster DNS: receives Services, EndpointSlices, Nodes and Namespaces. */
export function dnsPermissions(): BusPermissions {
  return { pub: [], sub: [SERVICES, ENDPOINT_SLICES, NODES, NAMESPACES].map(eventSubject) };
}
