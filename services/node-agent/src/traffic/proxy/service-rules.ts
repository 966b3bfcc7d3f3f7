import {
  type EndpointSlice,
  type Ipv4,
  type Ipv4Cidr,
  type Port,
  type Service,
  isClusterPort,
  ipv4RangeOf,
  isUnicastIpv4,
  parseIpv4,
  parsePort,
} from "@trireme/api";
import {
  ALL_PORTS,
  HOST_IP,
  SOURCE_RANGES,
  isAllocated,
  isShareablePort,
  isWaiting,
  selectsPrimary,
} from "@trireme/contracts";
import { proxySource } from "../network/sources.ts";
import type { PodTarget, Target } from "./endpoints.ts";
import { addressesOf, endpointsOf, podsOf, preferredTargets } from "./endpoints.ts";
import type { Report } from "./fault.ts";
import type { NodeNetwork } from "./node-network.ts";
import { NO_NETWORK, isPodAddress, isPoolAddress, proxiedKey } from "./node-network.ts";

/** Transport protocols of Services, as nft names them. */
export type Protocol = "tcp" | "udp" | "sctp";

/** Rules for one port of one Service. */
export interface PortRule {
  /** `<namespace>/<name>:<port name>`. */
  readonly key: string;
  readonly protocol: Protocol;
  readonly clusterIP: Ipv4;
  readonly port: Port;
  readonly nodePort?: Port;
  readonly externalIPs: readonly Ipv4[];
  readonly loadBalancerIPs: readonly Ipv4[];
  /** Set if the load balancer has the port on this node's address, and therefore on all addresses of the machine. */
  readonly isOnAllAddresses?: true;
  /** The load balancer IPs that are from the pool. A node has such an address only to announce it. */
  readonly poolIPs?: readonly Ipv4[];
  /** Source CIDRs allowed to reach the load balancer IPs. Undefined allows all sources. */
  readonly sourceRanges?: readonly Ipv4Cidr[];
  /** ClientIP session affinity timeout, or 0 if affinity is disabled. */
  readonly affinitySeconds: number;
  readonly targets: readonly Target[];
  /** Node-local targets for external traffic. Set if `externalTrafficPolicy` is Local, or for {@link HOST_IP}. */
  readonly localTargets?: readonly Target[];
  /** Cluster-wide targets. Set if `internalTrafficPolicy: Local` restricts `targets` to this node. */
  readonly clusterTargets?: readonly Target[];
  /** Pods that receive cluster IP traffic to unlisted ports. Set on the first port; see {@link ALL_PORTS}. */
  readonly fallback?: readonly PodTarget[];
  /** Set if the Service selects the primary of a database, whose predecessor must keep no connection. */
  readonly hasPrimary?: true;
  /** Set if the node's haproxy serves the port of the cluster IP, at this address. */
  readonly proxy?: Ipv4;
  /** Set while new connections wait for the next pod, except those from the Service's own pods. */
  readonly wait?: { readonly ownPods: readonly Ipv4[] };
}

/** Returns all internal and external targets of a Service port. May contain duplicates. */
export function allTargets({ clusterTargets = [], localTargets = [], targets }: PortRule): Target[] {
  return [...targets, ...localTargets, ...clusterTargets];
}

type ClusterIPs = Pick<ReadonlySet<string>, "has">;

/** EndpointSlice label that names the owning Service. */
export const SERVICE_NAME = "kubernetes.io/service-name";

/** Labels of Services that kube-proxy leaves to another proxy. */
const OTHER_PROXY = ["service.kubernetes.io/service-proxy-name", "service.kubernetes.io/headless"];

const PROTOCOLS: Readonly<Record<string, Protocol>> = { TCP: "tcp", UDP: "udp", SCTP: "sctp" };

/**
 * Returns the sorted Service rules for node `nodeName`. Reports and skips invalid fields. If two Services claim the
 * same address and port, or the same node port, the older Service wins. `clusterIPs` must contain the cluster IPs of
 * all Services. Pure.
 */
export function portRules(
  services: readonly Service[],
  slices: readonly EndpointSlice[],
  nodeName: string,
  network: NodeNetwork = NO_NETWORK,
  report: Report = () => undefined,
  clusterIPs: ClusterIPs = new Set(services.map(({ spec }) => spec.clusterIP ?? "")),
): PortRule[] {
  const byService = slicesByService(slices);
  const claims = new Claims(clusterIPs, network, report);
  const out: PortRule[] = [];
  for (const service of byAge(services)) {
    const clusterIP = parseIpv4(service.spec.clusterIP);
    if (clusterIP === undefined || OTHER_PROXY.some((label) => service.metadata.labels?.[label] !== undefined))
      continue;
    const key = keyOf(service);
    const own = byService.get(key) ?? [];
    const canServe =
      service.spec.externalTrafficPolicy !== "Local" ||
      own.some(({ endpoints }) => endpoints?.some((one) => one.nodeName === nodeName));
    const externalIPs = claims.externalAddresses(service, service.spec.externalIPs ?? []);
    const loadBalancerIPs = claims
      .externalAddresses(service, loadBalancerAddresses(service, network, canServe))
      .filter((ip) => !externalIPs.includes(ip));
    const poolIPs = loadBalancerIPs.filter((ip) => isPoolAddress(network, ip));
    const sourceRanges = sourceRangesOf(service);
    const fallbackPort = service.metadata.annotations?.[ALL_PORTS] === "true" ? service.spec.ports?.[0] : undefined;
    const wait = isWaiting(own) ? { ownPods: addressesOf(own) } : undefined;
    for (const port of service.spec.ports ?? []) {
      const protocol = PROTOCOLS[port.protocol ?? "TCP"];
      const number = parsePort(port.port);
      if (protocol === undefined || number === undefined) continue;
      if (!claims.takeClusterAddress(service, clusterIP, protocol, number)) continue;
      // The endpoint of a primary follows its lock, which it renews without the agent of its node.
      const reachable = selectsPrimary(service) ? { ...network, deadNodes: [] } : network;
      const targets = preferredTargets(endpointsOf(own, port, reachable, report), nodeName, network.zone);
      const local = (): Target[] =>
        endpointsOf(own, port, network, () => undefined, nodeName).map(({ target }) => target);
      // A terminating local pod does not take precedence over a ready one on another node.
      const isTarget = ({ ip }: Target): boolean => targets.some((one) => one.ip === ip);
      const preferred = hasHostIp(service) ? local().filter(isTarget) : [];
      const nodePort = claims.takeNodePort(service, protocol, port.nodePort);
      const take = (ip: Ipv4): boolean => claims.takeExternalPort(service, ip, protocol, number);
      const external = externalIPs.filter(take);
      const balanced = isAllocated(service, port) ? loadBalancerIPs.filter(take) : [];
      out.push({
        key: `${key}:${port.name ?? ""}`,
        protocol,
        clusterIP,
        port: number,
        ...(nodePort === undefined ? {} : { nodePort }),
        externalIPs: external,
        loadBalancerIPs: balanced,
        ...(balanced.some((ip) => ip === network.address) && { isOnAllAddresses: true }),
        ...(poolIPs.length === 0 ? {} : { poolIPs }),
        ...(sourceRanges === undefined ? {} : { sourceRanges }),
        affinitySeconds: affinityOf(service),
        ...(service.spec.internalTrafficPolicy === "Local"
          ? { targets: local(), clusterTargets: targets }
          : { targets }),
        ...(preferred.length > 0 ? { localTargets: preferred } : {}),
        ...(service.spec.externalTrafficPolicy === "Local" ? { localTargets: local() } : {}),
        ...(wait ? { wait } : protocol === "tcp" && proxyOf(network, service, number)),
        ...(selectsPrimary(service) && { hasPrimary: true }),
        ...(port === fallbackPort ? { fallback: preferredTargets(podsOf(own, network), nodeName, network.zone) } : {}),
      });
    }
  }
  return out.toSorted((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : a.protocol < b.protocol ? -1 : 1));
}

function proxyOf({ podCidr, proxiedPorts }: NodeNetwork, service: Service, port: Port): Pick<PortRule, "proxy"> {
  return podCidr !== undefined && proxiedPorts?.includes(proxiedKey(service, port))
    ? { proxy: proxySource(podCidr) }
    : {};
}

/** Kubernetes' maximum and default session affinity timeout. */
const MAX_AFFINITY_SECONDS = 86_400;
const DEFAULT_AFFINITY_SECONDS = 10_800;

function affinityOf({ spec }: Service): number {
  if (spec.sessionAffinity !== "ClientIP") return 0;
  const seconds = spec.sessionAffinityConfig?.clientIP?.timeoutSeconds ?? 0;
  return Number.isInteger(seconds) && seconds > 0 && seconds <= MAX_AFFINITY_SECONDS
    ? seconds
    : DEFAULT_AFFINITY_SECONDS;
}

/** Returns a Service's external IPs and load balancer IPs, unvalidated. */
export function outsideAddresses(service: Service, network: NodeNetwork): string[] {
  return [...(service.spec.externalIPs ?? []), ...loadBalancerAddresses(service, network)];
}

/**
 * Returns the load balancer ingress IPs, except those with `ipMode: Proxy`. The node's own address is added if packets
 * for its external address arrive with it, and if the Service has ports on all nodes. The status lists only Ready nodes,
 * but a node whose agent is slow must keep serving.
 */
function loadBalancerAddresses({ spec, status }: Service, network: NodeNetwork, canServe = true): string[] {
  const { address, externalAddress, isExcluded, loadBalancer } = network;
  if (spec.type !== "LoadBalancer") return [];
  const ingress = status?.loadBalancer?.ingress ?? [];
  const ips = ingress.flatMap(({ ip, ipMode }) => (ip && ipMode !== "Proxy" ? [ip] : []));
  if (address === undefined || ips.length === 0 || ips.includes(address)) return ips;
  const hasPorts = ingress.some(({ ports }) => ports?.length);
  const isOnAllNodes = hasPorts && loadBalancer === "nodes" && !spec.loadBalancerClass;
  return (isOnAllNodes && canServe && !isExcluded) || ips.includes(externalAddress ?? "") ? [...ips, address] : ips;
}

/** Maximum number of (range, port) pairs. The API does not enforce it for the annotation. Excess ranges are ignored. */
const MAX_SOURCE_RULES = 5000;

/** Returns the IPv4 entries of `loadBalancerSourceRanges`, or undefined if all clients are allowed. */
export function sourceRangesOf({ metadata, spec }: Service): Ipv4Cidr[] | undefined {
  const annotation = metadata.annotations?.[SOURCE_RANGES]?.trim();
  const annotated = annotation ? annotation.split(",", Math.ceil(MAX_SOURCE_RULES / (spec.ports?.length || 1))) : [];
  const ranges = spec.loadBalancerSourceRanges?.length ? spec.loadBalancerSourceRanges : annotated;
  return ranges.length === 0 ? undefined : ranges.flatMap((text) => ipv4RangeOf(text) ?? []);
}

const servicesOfSlices = new WeakMap<EndpointSlice, string>();

/** Returns the key of the slice's Service, or an empty string. Cached, since each update needs it for all slices. */
function serviceOf(slice: EndpointSlice): string {
  let key = servicesOfSlices.get(slice);
  if (key === undefined) {
    const name = slice.metadata.labels?.[SERVICE_NAME];
    key = name === undefined || (slice.addressType ?? "IPv4") !== "IPv4" ? "" : `${slice.metadata.namespace}/${name}`;
    servicesOfSlices.set(slice, key);
  }
  return key;
}

/** Groups IPv4 EndpointSlices by Service key. */
export function slicesByService(slices: readonly EndpointSlice[]): ReadonlyMap<string, readonly EndpointSlice[]> {
  const groups = Map.groupBy(slices, serviceOf);
  groups.delete("");
  return groups;
}

const hasHostIp = ({ metadata }: Service): boolean => metadata.annotations?.[HOST_IP] !== undefined;

const keyOf = ({ metadata }: Service): string => `${metadata.namespace}/${metadata.name}`;

/** Returns the Services sorted by age, then by key. */
export function byAge(services: readonly Service[]): Service[] {
  return services
    .map((service) => ({ service, order: `${service.metadata.creationTimestamp ?? ""} ${keyOf(service)}` }))
    .toSorted((a, b) => (a.order < b.order ? -1 : a.order > b.order ? 1 : 0))
    .map(({ service }) => service);
}

/** Resolves address and port conflicts between Services. */
class Claims {
  private readonly taken = new Set<string>();
  private readonly clusterIPs: ClusterIPs;
  private readonly network: NodeNetwork;
  private readonly report: Report;

  constructor(clusterIPs: ClusterIPs, network: NodeNetwork, report: Report) {
    this.clusterIPs = clusterIPs;
    this.network = network;
    this.report = report;
  }

  /** Returns the valid external addresses of a Service. */
  externalAddresses(service: Service, texts: readonly string[]): Ipv4[] {
    return [...new Set(texts)].flatMap((text) => {
      const ip = parseIpv4(text);
      const ignored = (reason: string): [] => {
        this.report(
          service,
          "ExternalAddressIgnored",
          `external address ${JSON.stringify(text)} is ignored: ${reason}`,
        );
        return [];
      };
      if (ip === undefined) return ignored("only IPv4 is supported");
      if (!isUnicastIpv4(ip)) return ignored("it is not a unicast address");
      if (this.clusterIPs.has(ip)) return ignored("it is the cluster IP of a Service");
      return isPodAddress(this.network, ip) ? ignored("it is in a pod CIDR") : [ip];
    });
  }

  takeClusterAddress(service: Service, ip: Ipv4, protocol: Protocol, port: Port): boolean {
    return this.take(service, `${protocol} port ${port} of ${ip}`);
  }

  takeExternalPort(service: Service, ip: Ipv4, protocol: Protocol, port: Port): boolean {
    const { address, freePorts = [], servers, nodes } = this.network;
    const isFree = freePorts.includes(`${ip} . ${protocol} . ${port}`);
    if (hasHostIp(service) && isShareablePort(protocol, port) && !isPoolAddress(this.network, ip)) {
      // Only the machine that has the address can tell whether sshd listens there, so no other node translates it.
      if (!isFree && ip === address) {
        this.report(service, "PortConflict", `${protocol} port ${port} of ${ip} is in use by a program on the node`);
      }
      return isFree && this.take(service, `${protocol} port ${port} of ${ip}`);
    }
    if (isClusterPort(protocol, port) && (isFree || servers.includes(ip) || nodes.includes(ip))) {
      const name = `${protocol} port ${port} of ${ip}`;
      this.report(service, "ExternalAddressIgnored", `${name} is ignored: it is reserved for the cluster itself`);
      return false;
    }
    return this.take(service, `${protocol} port ${port} of ${ip}`);
  }

  takeNodePort(service: Service, protocol: Protocol, nodePort: number | undefined): Port | undefined {
    const port = parsePort(nodePort);
    return port !== undefined && this.take(service, `${protocol} node port ${port}`) ? port : undefined;
  }

  private take(service: Service, name: string): boolean {
    if (this.taken.has(name)) {
      this.report(service, "PortConflict", `${name} is ignored: it is in use by an older Service`);
      return false;
    }
    this.taken.add(name);
    return true;
  }
}
