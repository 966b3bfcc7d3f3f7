import {
  type Node,
  type Service,
  externalIpv4,
  findCondition,
  isExcludedFromLoadBalancers,
  isNodeReady,
  keyOf,
  publishedIpv4,
} from "@trireme/api";
import {
  ANNOUNCED,
  INGRESS_SERVICE,
  announcedBy,
  hostSocketsOf,
  isLoopback,
  isShareablePort,
} from "@trireme/contracts";
import { allocateAddresses, portsOf } from "./pool.ts";

/** Maximum number of address/port pairs per Service. The apiserver limits how many it allocates in one write. */
const MAX_ADDRESS_PORTS = 60;

/** Observed state for assigning load balancer addresses. */
export interface LoadBalancerState {
  readonly services: readonly Service[];
  readonly nodes: readonly Node[];
  /** The `services.load-balancer` setting: `nodes`, `none` or an address pool. */
  readonly setting: string;
  /** The `network.virtual-ip` setting. */
  readonly virtualIp?: string;
  /** Returns the names of the nodes on which a Service has ready endpoints. */
  readonly endpointNodes: (service: Service) => ReadonlySet<string>;
  /** Returns the key of a pod in another namespace that has a port, such as `80/TCP`, as a hostPort. */
  readonly hostPortOwner: (service: Service, port: string) => string | undefined;
  /** Returns the grants of a Service's namespace, or undefined if it needs none. */
  readonly grants: (service: Service) => readonly string[] | undefined;
}

interface Update {
  readonly service: Service;
  readonly addresses: readonly string[];
  /** The node that announces the address. Set only for addresses from the pool; others allocate ports. */
  readonly node?: string;
}

export interface LoadBalancerDecision {
  /** Services whose addresses change. Removals come first, because pending Services may need the freed ports. */
  readonly updates: readonly Update[];
  /** Pending Services, with the reason. */
  readonly waiting: readonly { readonly service: Service; readonly reason: string }[];
}

/** Assigns addresses to Services of type LoadBalancer. Pure. */
export function decideLoadBalancers(state: LoadBalancerState): LoadBalancerDecision {
  const removals = (all: readonly Service[]): Update[] =>
    all.filter((one) => addressesOf(one).length > 0).map((service) => ({ service, addresses: [] }));
  const released = removals(state.services.filter(({ spec }) => spec.type !== "LoadBalancer"));
  if (state.setting === "none") return { updates: released, waiting: [] };
  const managed = state.services.filter(isManaged).toSorted(byPrecedence);
  const services = managed.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  const deleted = managed.filter(({ metadata }) => metadata.deletionTimestamp !== undefined);
  const { updates, waiting } =
    state.setting === "nodes"
      ? useNodes(services, portOwners([...services, ...deleted]), state)
      : usePool(services, state);
  return { updates: [...released, ...removals(deleted), ...updates], waiting };
}

/**
 * Maps each allocated port of the nodes to its Service. A port stays allocated until it has left the status, whatever
 * the spec says. Of two Services with the same port, the first one owns it.
 */
function portOwners(services: readonly Service[]): Map<string, Service> {
  const owners = new Map<string, Service>();
  for (const service of services.toReversed()) {
    for (const port of listedPorts(service)) owners.set(port, service);
  }
  return owners;
}

/** Allocates to each Service all of its new ports on the nodes or none, and assigns the addresses of Ready nodes. */
function useNodes(
  services: readonly Service[],
  owners: Map<string, Service>,
  state: LoadBalancerState,
): LoadBalancerDecision {
  const updates: Update[] = [];
  const waiting: { service: Service; reason: string }[] = [];
  const programs = programPorts(state.nodes);
  for (const service of services) {
    const ports = portsOf(service);
    const listed = listedPorts(service);
    const conflicts = (port: string) => conflictOf(service, port, owners.get(port), programs, state) ?? [];
    const [reason] = ports.flatMap(conflicts);
    // A conflict of an added port does not close the other ports.
    if (reason !== undefined && ports.some((port) => listed.includes(port)) && listed.flatMap(conflicts).length === 0) {
      waiting.push({ service, reason });
      continue;
    }
    const addresses = reason === undefined ? nodeAddresses(service, state) : [];
    if (reason === undefined) for (const port of ports) owners.set(port, service);
    if (addresses.length === 0) waiting.push({ service, reason: reason ?? "no node is Ready" });
    // If no node is Ready, keep the previous addresses: nodes can still serve traffic without the control plane.
    const isKept = reason === undefined && addresses.length === 0;
    const isCurrent =
      isEqual(addresses, addressesOf(service)) &&
      isEqual(reason === undefined ? ports : [], listed) &&
      announcerOf(service) === undefined;
    if (!isKept && !isCurrent) updates.push({ service, addresses });
  }
  return { updates, waiting };
}

/** Assigns each Service a pool address and a node to announce it. The node is kept as long as it remains eligible. */
function usePool(services: readonly Service[], state: LoadBalancerState): LoadBalancerDecision {
  const updates: Update[] = [];
  const waiting: { service: Service; reason: string }[] = [];
  const load = new Map<string, number>();
  /** Services that share an address share its node. */
  const announcers = new Map<string, string>();
  for (const { service, ip, problem } of allocateAddresses(services, state.setting)) {
    if (problem !== undefined) waiting.push({ service, reason: problem });
    if (ip === undefined) {
      if (addressesOf(service).length > 0) updates.push({ service, addresses: [] });
      continue;
    }
    const names = readyNodes(service, state).map(({ metadata }) => metadata.name);
    const previous = names.find((name) => announcerOf(service) === announcedBy(name));
    const [leastUsed] = names.toSorted((a, b) => (load.get(a) ?? 0) - (load.get(b) ?? 0) || (a < b ? -1 : 1));
    const node = announcers.get(ip) ?? previous ?? leastUsed;
    if (node === undefined) {
      waiting.push({ service, reason: "no node is Ready" });
      continue;
    }
    announcers.set(ip, node);
    load.set(node, (load.get(node) ?? 0) + 1);
    if (previous !== node || !isEqual([ip], addressesOf(service))) updates.push({ service, addresses: [ip], node });
  }
  return { updates, waiting };
}

/** Returns the message of the {@link ANNOUNCED} condition, which identifies the announcing node. */
const announcerOf = ({ status }: Service): string | undefined => findCondition(status, ANNOUNCED)?.message;

/**
 * Returns why a Service cannot have a port of the nodes. A tenant needs a grant to get the port, and loses it to a
 * program or a host port that appears later.
 */
function conflictOf(
  service: Service,
  port: string,
  owner: Service | undefined,
  programs: ReadonlySet<string>,
  state: LoadBalancerState,
): string | undefined {
  const inUse = `port ${port} on the nodes is already in use by`;
  if (owner !== undefined && owner !== service) return `${inUse} Service ${keyOf(owner)}`;
  const grants = state.grants(service);
  if (owner === undefined && grants?.includes(port) === false) return `the namespace has no grant for ${port}`;
  if (grants !== undefined && programs.has(port)) return `${inUse} a program`;
  const pod = owner === undefined || grants !== undefined ? state.hostPortOwner(service, port) : undefined;
  return pod === undefined ? undefined : `${inUse} pod ${pod}`;
}

/** Returns the ports of the programs whose traffic a load balancer would take. Agents protect the shareable ports. */
function programPorts(nodes: readonly Node[]): Set<string> {
  const listeners = nodes
    .flatMap((node) => hostSocketsOf(node)?.listeners ?? [])
    .filter(({ address, port, protocol }) => !isLoopback(address) && !isShareablePort(protocol, port));
  return new Set(listeners.map(({ port, protocol }) => `${port}/${protocol.toUpperCase()}`));
}

/** Whether this controller manages the Service. Setting `loadBalancerClass` selects a different implementation. */
const isManaged = ({ spec }: Service): boolean => spec.type === "LoadBalancer" && !spec.loadBalancerClass;

const listedPorts = ({ status }: Service): string[] =>
  (status?.loadBalancer?.ingress?.[0]?.ports ?? []).map(({ port, protocol }) => `${port}/${protocol}`);

const addressesOf = ({ status }: Service): string[] =>
  (status?.loadBalancer?.ingress ?? []).map(({ hostname, ip }) => ip ?? hostname ?? "");

function byPrecedence(a: Service, b: Service): number {
  const [left, right] = [a, b].map((service) => {
    const rank = addressesOf(service).length > 0 ? 0 : 1;
    return `${rank} ${service.metadata.creationTimestamp ?? ""} ${keyOf(service)}`;
  }) as [string, string];
  return left < right ? -1 : left > right ? 1 : 0;
}

/**
 * Returns the Ready nodes. With `externalTrafficPolicy: Local`, keeps only nodes with endpoints, unless none has any.
 */
function readyNodes(service: Service, { endpointNodes, nodes }: LoadBalancerState): readonly Node[] {
  const ready = nodes.filter((node) => isNodeReady(node) && !isExcludedFromLoadBalancers(node));
  const local = service.spec.externalTrafficPolicy === "Local" ? endpointNodes(service) : undefined;
  const serving = ready.filter(({ metadata }) => local?.has(metadata.name));
  return serving.length > 0 ? serving : ready;
}

/** Returns the virtual IP and one address per node. Clients use the first, so external addresses precede the others. */
function nodeAddresses(service: Service, state: LoadBalancerState): readonly string[] {
  const limit = Math.max(1, Math.floor(MAX_ADDRESS_PORTS / Math.max(1, portsOf(service).length)));
  const nodes = readyNodes(service, state);
  const sorted = [externalIpv4, publishedIpv4].flatMap((of) => nodes.flatMap((node) => of(node) ?? []).toSorted());
  // The holder may lack the pods of a Service with the Local policy. The ingress proxy runs on every node.
  const isOnEveryNode =
    service.spec.externalTrafficPolicy !== "Local" || keyOf(service) === keyOf({ metadata: INGRESS_SERVICE });
  const shared = state.virtualIp && isOnEveryNode && sorted.length > 0 ? [state.virtualIp] : [];
  return [...new Set([...shared, ...sorted])].slice(0, limit);
}

const isEqual = (a: readonly string[], b: readonly string[]): boolean =>
  a.length === b.length && a.every((one, index) => one === b[index]);
