import {
  CONFIGMAPS,
  type ConfigMap,
  ENDPOINTSLICES,
  type EndpointSlice,
  type FieldError,
  type Ipv4,
  NODES,
  type Node,
  PODS,
  type Pod,
  type Port,
  type Service,
  type ServicePort,
  internalIpv4,
  ipv4Number,
  isClusterPort,
  parseIpv4,
  parsePort,
  publishedIpv4,
} from "@trireme/api";
import { HOST_IP, SETTINGS_CONFIGMAP, isShareablePort } from "@trireme/contracts";
import type { WatchCache } from "../../storage/watch-cache.ts";
import { type Block, formatBlock } from "./ipv4.ts";

/** An external IP and port of a Service. Every node forwards traffic for it to the Service. */
export interface ExternalPort {
  /** Field path of the address, for validation errors. */
  readonly field: string;
  readonly address: Ipv4;
  readonly protocol: string;
  readonly port: Port;
}

/** Addresses and ports that the cluster uses itself. */
export interface ClusterAddresses {
  readonly services: Block;
  readonly pods: Block;
  readonly nodePorts: { readonly from: number; readonly to: number };
  machines(): ReadonlySet<string>;
  /** Returns the host ports in use; see {@link hostPortsOf}. */
  hostPorts(): ReadonlyMap<string, string>;
}

/** Returns the addresses in `spec.externalIPs` and `status.loadBalancer`. IPv6 is not supported. */
function externalAddresses({ spec, status }: Service): { readonly field: string; readonly address: Ipv4 }[] {
  if (spec.type === "ExternalName" || spec.clusterIP === "None") return [];
  const ingress = spec.type === "LoadBalancer" ? (status?.loadBalancer?.ingress ?? []) : [];
  return [
    ...(spec.externalIPs ?? []).map((ip, index) => ({ field: `spec.externalIPs[${index}]`, address: parseIpv4(ip) })),
    ...ingress.map(({ ip }, index) => ({ field: `status.loadBalancer.ingress[${index}].ip`, address: parseIpv4(ip) })),
  ].flatMap(({ field, address }) => (address === undefined ? [] : [{ field, address }]));
}

export function* externalPorts(service: Service): Generator<ExternalPort> {
  for (const { field, address } of externalAddresses(service)) {
    for (const { protocol = "TCP", port: number } of service.spec.ports ?? []) {
      const port = parsePort(number);
      if (port !== undefined) yield { field, address, protocol, port };
    }
  }
}

export function countExternalPorts(service: Service): number {
  return externalAddresses(service).length * (service.spec.ports ?? []).length;
}

/** Whether `next` has external ports that `current` lacks. */
export function addsExternalPorts(next: Service, current: Service | undefined): boolean {
  if (current === undefined) return true;
  const addresses = new Set(externalAddresses(current).map(({ address }) => address));
  const keyOf = ({ port, protocol = "TCP" }: ServicePort): string => `${port}/${protocol}`;
  const ports = new Set((current.spec.ports ?? []).map(keyOf));
  return (
    externalAddresses(next).some(({ address }) => !addresses.has(address)) ||
    (next.spec.ports ?? []).some((port) => !ports.has(keyOf(port)))
  );
}

/** Returns the setting `network.virtual-ip`, if it is set. */
export function virtualIpIn(cache: WatchCache): Ipv4 | undefined {
  const settings = cache.of(CONFIGMAPS).get(`${SETTINGS_CONFIGMAP.namespace}/${SETTINGS_CONFIGMAP.name}`);
  return parseIpv4((settings?.object as ConfigMap | undefined)?.data?.["network.virtual-ip"]);
}

/** Returns the addresses of all servers and nodes, and the virtual IP. */
export function machineAddresses(cache: WatchCache): ReadonlySet<string> {
  const servers = cache.of(ENDPOINTSLICES).get("default/kubernetes")?.object as EndpointSlice | undefined;
  const nodes = [...cache.of(NODES).range("")].map(({ object }) => object as Node);
  return new Set([
    ...(servers?.endpoints ?? []).flatMap(({ addresses }) => addresses ?? []),
    ...nodes.flatMap(({ status }) => (status?.addresses ?? []).map(({ address }) => address)),
    ...[virtualIpIn(cache) ?? []].flat(),
  ]);
}

/**
 * Maps each host port used by a scheduled, non-terminal pod to that pod's namespace. For `hostNetwork` pods, every
 * container port counts as a host port.
 */
export function hostPortsOf(cache: WatchCache): ReadonlyMap<string, string> {
  const out = new Map<string, string>();
  for (const { object } of cache.of(PODS).range("")) {
    const { metadata, spec, status } = object as Pod;
    const nodeName = spec?.nodeName ?? "";
    if (nodeName === "" || status?.phase === "Succeeded" || status?.phase === "Failed") continue;
    const containers = [...spec.containers, ...(spec.initContainers ?? [])];
    for (const { hostPort, containerPort, protocol = "TCP" } of containers.flatMap(({ ports = [] }) => ports)) {
      const port = parsePort(hostPort || (spec.hostNetwork ? containerPort : undefined));
      if (port === undefined) continue;
      const node = cache.of(NODES).get(nodeName)?.object as Node | undefined;
      for (const address of node === undefined ? [] : [internalIpv4(node), publishedIpv4(node)]) {
        if (address !== undefined) out.set(externalPortKey({ address, protocol, port }), metadata.namespace ?? "");
      }
    }
  }
  return out;
}

export function externalPortKey({ address, protocol, port }: Omit<ExternalPort, "field">): string {
  return `${address}:${protocol.toLowerCase()}:${port}`;
}

/** Returns an error if the address or port is reserved for the cluster's own use. */
export function reservedError(
  wanted: ExternalPort,
  service: Service,
  cluster: ClusterAddresses,
): FieldError | undefined {
  const { address, protocol, port } = wanted;
  for (const [name, block] of [
    ["Services", cluster.services],
    ["pods", cluster.pods],
  ] as const) {
    const offset = ipv4Number(address) - block.first;
    if (offset >= 0 && offset < block.size) {
      return invalidAddress(wanted, `may not be in the range of ${name} (${formatBlock(block)})`);
    }
  }
  // Each node decides whether such a port is free.
  if (service.metadata.annotations?.[HOST_IP] !== undefined && isShareablePort(protocol, port)) return undefined;
  const { from, to } = cluster.nodePorts;
  if (!isClusterPort(protocol, port) && !(port >= from && port <= to)) return undefined;
  if (!cluster.machines().has(address)) return undefined;
  return invalidAddress(wanted, `${protocol} port ${port} of a server or node is reserved for the cluster itself`);
}

export function invalidAddress({ field, address }: ExternalPort, problem: string): FieldError {
  return { field, reason: "FieldValueInvalid", message: `Invalid value: "${address}": ${problem}` };
}
