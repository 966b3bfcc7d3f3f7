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
import { ANNOUNCED, announcedBy } from "@trireme/extensions";
import { allocateAddresses, portsOf } from "./pool.ts";

/** Maximum number of address/port pairs per Service. The apiserver limits how many it allocates in one write. */
const MAX_ADDRESS_PORTS = 60;

/** Observed state for assigning load balancer addresses. */
export interface LoadBalancerState {
  readonly services: readonly Service[];
  readonly nodes: readonly Node[];
  /** The `services.load-balancer` setting: `nodes`, `none` or an address pool. */
  readonly setting: string;
  /** Returns the names of the nodes on which a Service has ready endpoints. */
  readonly endpointNodes: (service: Service) => ReadonlySet<string>;
  /** Returns the key of a pod in another namespace whose hostPort conflicts with one of the Service's ports. */
  readonly hostPortOwner: (service: Service) => string | undefined;
}

interface Update {
  readonly service: Service;
  readonly addresses: readonly string[];
  /** The node that announces the address. Set only for addresses from the pool. */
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
  const released = state.services.filter((one) => one.spec.type !== "LoadBalancer" && addressesOf(one).length > 0);
  const removals = released.map((service): Update => ({ service, addresses: [] }));
  if (state.setting === "none") return { updates: removals, waiting: [] };
  const services = state.services.filter(isManaged).toSorted(byPrecedence);
  const { updates, waiting } = state.setting === "nodes" ? useNodes(services, state) : usePool(services, state);
  return { updates: [...removals, ...updates], waiting };
}

/**
 * Assigns the addresses of Ready nodes. On a port conflict, a Service that already has addresses wins; otherwise the
 * older Service wins.
 */
function useNodes(services: readonly Service[], state: LoadBalancerState): LoadBalancerDecision {
  const updates: Update[] = [];
  const waiting: { service: Service; reason: string }[] = [];
  const owners = new Map<string, string>();
  for (const service of services) {
    const reason = conflictOf(service, owners, state);
    const addresses = reason === undefined ? nodeAddresses(service, state) : [];
    if (reason === undefined) for (const port of portsOf(service)) owners.set(port, keyOf(service));
    if (addresses.length === 0) waiting.push({ service, reason: reason ?? "no node is Ready" });
    // If no node is Ready, keep the previous addresses: nodes can still serve traffic without the control plane.
    const isKept = reason === undefined && addresses.length === 0;
    const isCurrent = isEqual(addresses, addressesOf(service)) && announcerOf(service) === undefined;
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

/** Describes the Service's port conflict on the nodes, or returns undefined if there is none. */
function conflictOf(
  service: Service,
  owners: ReadonlyMap<string, string>,
  { hostPortOwner }: LoadBalancerState,
): string | undefined {
  const taken = portsOf(service).find((port) => owners.has(port));
  if (taken !== undefined) return `port ${taken} on the nodes is already in use by Service ${owners.get(taken)}`;
  const pod = addressesOf(service).length === 0 ? hostPortOwner(service) : undefined;
  return pod === undefined ? undefined : `a port of the Service conflicts with a host port of pod ${pod}`;
}

/** Whether this controller manages the Service. Setting `loadBalancerClass` selects a different implementation. */
function isManaged({ metadata, spec }: Service): boolean {
  return spec.type === "LoadBalancer" && !spec.loadBalancerClass && metadata.deletionTimestamp === undefined;
}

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

/** Returns one address per node. External addresses come first, because clients use the first. */
function nodeAddresses(service: Service, state: LoadBalancerState): readonly string[] {
  const limit = Math.max(1, Math.floor(MAX_ADDRESS_PORTS / Math.max(1, portsOf(service).length)));
  const nodes = readyNodes(service, state);
  const sorted = [externalIpv4, publishedIpv4].flatMap((of) => nodes.flatMap((node) => of(node) ?? []).toSorted());
  return [...new Set(sorted)].slice(0, limit);
}

const isEqual = (a: readonly string[], b: readonly string[]): boolean =>
  a.length === b.length && a.every((one, index) => one === b[index]);
