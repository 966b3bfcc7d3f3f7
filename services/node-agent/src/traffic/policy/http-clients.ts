/**
 * Decides which pods of this node may reach the HTTP port of a Service through the node's haproxy. The pods of the
 * Service see only the proxy's address, so their own rules cannot decide that. Other clients connect directly. Pure.
 */
import type { Ipv4, NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort, Pod } from "@trireme/api";
import { type Labels, ipv4Number, labelSelectorMatches } from "@trireme/api";
import { proxySource } from "../network/sources.ts";
import type { HttpPort } from "../proxy/http-ports.ts";
import { INGRESS, type Peers, groupOf } from "./peers.ts";
import { portRange, rangesOf, withAliases } from "./ranges.ts";
import { type Direction, type PolicyState, isolates, rulesOf, selects } from "./selection.ts";

/** One end of a connection: pods that no policy distinguishes, other than by their addresses. */
interface Party {
  readonly namespace: string;
  readonly labels: Labels;
  readonly addresses: readonly Ipv4[];
  /** The policies that isolate it, in the direction of its part in the connection. */
  readonly policies: readonly NetworkPolicy[];
  /** The characters of these policies. */
  readonly size: number;
}

interface Server extends Party {
  /** The numbers of its named TCP ports. */
  readonly ports: ReadonlyMap<string, number>;
}

/** The pods of a server, and the port to which a Service leads. */
interface Destination {
  readonly server: Server;
  readonly port: number | undefined;
}

/**
 * The characters of policies that are evaluated for the connections from one namespace to another, or to itself. The
 * work grows with the product of Services, clients, servers and rules, all of which a tenant chooses. Beyond this
 * bound, connections are direct.
 */
const MAX_EVALUATED = 4_000_000;
/** The characters that each decision counts for, also between pods without policies. */
const DECISION_COST = 100;

/** Returns the elements `client . cluster IP . port`. The client and the proxy must be allowed to reach every pod. */
export function httpClients(state: PolicyState, peers: Peers): string[] {
  const { httpPorts = [], local, podCidrs, policies } = state;
  if (httpPorts.length === 0) return [];
  const judge = new Judge(state, peers);
  // The entry of a deleted pod would admit the next pod with its address, which may start before the next update.
  const running = [...local].filter(
    ([address, { metadata }]) => state.peers.get(address)?.metadata.uid === metadata.uid,
  );
  const clients = [...Map.groupBy(running, ([, pod]) => groupOf(pod)).values()].map((own) =>
    judge.partyOf(own, "egress"),
  );
  const proxy = { ...INGRESS, addresses: podCidrs.map(proxySource), policies: [], size: 0 };
  return httpPorts.flatMap(({ backend, clusterIP, port }) => {
    const destinations = judge.destinationsOf(backend);
    const reachesAll = (client: Party): boolean => destinations.every((one) => judge.allows(client, one));
    // Without policies, the agent does not watch the pods of other nodes.
    if (policies.length > 0 && (destinations.length === 0 || !reachesAll(proxy))) return [];
    return clients
      .filter(reachesAll)
      .flatMap(({ addresses }) => addresses.map((one) => `${one} . ${clusterIP} . ${port}`));
  });
}

class Judge {
  private readonly state: PolicyState;
  private readonly peers: Peers;
  private readonly policies: ReadonlyMap<string | undefined, readonly NetworkPolicy[]>;
  private readonly pods: ReadonlyMap<string | undefined, readonly [Ipv4, Pod][]>;
  /** By namespace. */
  private readonly servers = new Map<string | undefined, readonly Server[]>();
  /** The evaluated characters, by the namespaces of client and server. */
  private readonly evaluated = new Map<string, number>();

  constructor(state: PolicyState, peers: Peers) {
    this.state = state;
    this.peers = peers;
    this.policies = Map.groupBy(state.policies, ({ metadata }) => metadata.namespace);
    this.pods = Map.groupBy(state.peers, ([, { metadata }]) => metadata.namespace);
  }

  /** `group` has pods with the same namespace and labels. */
  partyOf(group: readonly [Ipv4, Pod][], direction: Direction): Party {
    const [, pod] = group[0]!;
    const { labels, namespace = "" } = pod.metadata;
    const policies = (this.policies.get(namespace) ?? []).filter(
      (one) => selects(one, pod) && isolates(one, direction),
    );
    const size = policies.reduce((sum, one) => sum + sizeOf(one), 0);
    return { namespace, labels, addresses: group.map(([address]) => address), policies, size };
  }

  destinationsOf({ port: { port, targetPort = port }, service }: HttpPort["backend"]): Destination[] {
    const selector = { matchLabels: service.spec.selector ?? {} };
    return this.serversIn(service.metadata.namespace)
      .filter(({ labels }) => labelSelectorMatches(selector, labels))
      .map((server) => ({ server, port: typeof targetPort === "number" ? targetPort : server.ports.get(targetPort) }));
  }

  allows(client: Party, to: Destination): boolean {
    const { server } = to;
    const pair = `${client.namespace}/${server.namespace}`;
    const evaluated = (this.evaluated.get(pair) ?? 0) + DECISION_COST + client.size + server.size;
    if (evaluated > MAX_EVALUATED) return false;
    this.evaluated.set(pair, evaluated);
    return this.admits(client, "egress", server, to) && this.admits(server, "ingress", client, to);
  }

  private serversIn(namespace: string | undefined): readonly Server[] {
    const known = this.servers.get(namespace);
    if (known !== undefined) return known;
    const groups = Map.groupBy(
      this.pods.get(namespace) ?? [],
      ([, pod]) => groupOf(pod) + JSON.stringify(namedPorts(pod)),
    );
    const servers = [...groups.values()].map((group) => ({
      ...this.partyOf(group, "ingress"),
      // Of two ports with one name, the first applies.
      ports: new Map(namedPorts(group[0]![1]).toReversed()),
    }));
    this.servers.set(namespace, servers);
    return servers;
  }

  private admits({ namespace, policies }: Party, direction: Direction, peer: Party, to: Destination): boolean {
    const rules = policies.flatMap((policy) => rulesOf(policy, direction));
    return (
      policies.length === 0 ||
      rules.some(({ peers, ports }) => hasPort(ports, to) && this.hasPeer(peers, namespace, peer))
    );
  }

  private hasPeer(peers: readonly NetworkPolicyPeer[], namespace: string, peer: Party): boolean {
    const selectors = peers.filter(({ ipBlock }) => ipBlock === undefined);
    if (peers.length === 0 || this.peers.isSelected(selectors, namespace, peer)) return true;
    const ranges = withAliases(rangesOf(peers.flatMap(({ ipBlock }) => ipBlock ?? [])), this.state.aliases);
    return peer.addresses.map(ipv4Number).every((one) => ranges.some(({ first, last }) => first <= one && one <= last));
  }
}

function hasPort(ports: readonly NetworkPolicyPort[], { port, server }: Destination): boolean {
  const matches = (one: NetworkPolicyPort): boolean => {
    if (port === undefined || (one.protocol ?? "TCP") !== "TCP") return false;
    if (typeof one.port === "string") return server.ports.get(one.port) === port;
    const range = portRange(one);
    return range !== undefined && range.first <= port && port <= range.last;
  };
  return ports.length === 0 || ports.some(matches);
}

function namedPorts({ spec }: Pod): [name: string, port: number][] {
  const ports = [...(spec.containers ?? []), ...(spec.initContainers ?? [])].flatMap((one) => one.ports ?? []);
  return ports.flatMap(({ containerPort, name, protocol = "TCP" }) =>
    name && protocol === "TCP" ? [[name, containerPort]] : [],
  );
}

const sizes = new WeakMap<NetworkPolicy, number>();

function sizeOf(policy: NetworkPolicy): number {
  if (!sizes.has(policy)) sizes.set(policy, JSON.stringify(policy.spec).length);
  return sizes.get(policy)!;
}
