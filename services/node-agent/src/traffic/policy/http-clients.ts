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
}

interface Server extends Party {
  readonly pod: Pod;
  readonly port: number | undefined;
}

/** Returns the elements `client . cluster IP . port`. The client and the proxy must be allowed to reach every pod. */
export function httpClients(state: PolicyState, peers: Peers): string[] {
  const { httpPorts = [], local, podCidrs, policies } = state;
  if (httpPorts.length === 0) return [];
  const judge = new Judge(state, peers);
  const clients = [...local].map(([address, pod]) => judge.partyOf(pod, [address], "egress"));
  const proxy = { ...INGRESS, addresses: podCidrs.map(proxySource), policies: [] };
  return httpPorts.flatMap(({ backend, clusterIP, port }) => {
    const servers = judge.serversOf(backend);
    const reachesAll = (client: Party): boolean => servers.every((server) => judge.allows(client, server));
    // Without policies, the agent does not watch the pods of other nodes.
    if (policies.length > 0 && (servers.length === 0 || !reachesAll(proxy))) return [];
    return clients.filter(reachesAll).map(({ addresses }) => `${addresses[0]} . ${clusterIP} . ${port}`);
  });
}

class Judge {
  private readonly state: PolicyState;
  private readonly peers: Peers;
  private readonly policies: ReadonlyMap<string | undefined, readonly NetworkPolicy[]>;
  private readonly pods: ReadonlyMap<string | undefined, readonly [Ipv4, Pod][]>;

  constructor(state: PolicyState, peers: Peers) {
    this.state = state;
    this.peers = peers;
    this.policies = Map.groupBy(state.policies, ({ metadata }) => metadata.namespace);
    this.pods = Map.groupBy(state.peers, ([, { metadata }]) => metadata.namespace);
  }

  partyOf(pod: Pod, addresses: readonly Ipv4[], direction: Direction): Party {
    const { labels, namespace = "" } = pod.metadata;
    const policies = (this.policies.get(namespace) ?? []).filter(
      (one) => selects(one, pod) && isolates(one, direction),
    );
    return { namespace, labels, addresses, policies };
  }

  serversOf({ port: { port, targetPort = port }, service }: HttpPort["backend"]): Server[] {
    const selector = { matchLabels: service.spec.selector ?? {} };
    const all = this.pods.get(service.metadata.namespace) ?? [];
    const selected = all.filter(([, { metadata }]) => labelSelectorMatches(selector, metadata.labels));
    const groups = Map.groupBy(selected, ([, pod]) => groupOf(pod) + JSON.stringify(namedPorts(pod)));
    return [...groups.values()].map((group) => {
      const [, pod] = group[0]!;
      const addresses = group.map(([address]) => address);
      return { ...this.partyOf(pod, addresses, "ingress"), pod, port: numberOf(targetPort, pod) };
    });
  }

  allows(client: Party, server: Server): boolean {
    return this.admits(client, "egress", server, server) && this.admits(server, "ingress", client, server);
  }

  private admits({ namespace, policies }: Party, direction: Direction, peer: Party, server: Server): boolean {
    const rules = policies.flatMap((policy) => rulesOf(policy, direction));
    return (
      policies.length === 0 ||
      rules.some(({ peers, ports }) => hasPort(ports, server) && this.hasPeer(peers, namespace, peer))
    );
  }

  private hasPeer(peers: readonly NetworkPolicyPeer[], namespace: string, peer: Party): boolean {
    const selectors = peers.filter(({ ipBlock }) => ipBlock === undefined);
    if (peers.length === 0 || this.peers.isSelected(selectors, namespace, peer)) return true;
    const ranges = withAliases(rangesOf(peers.flatMap(({ ipBlock }) => ipBlock ?? [])), this.state.aliases);
    return peer.addresses.map(ipv4Number).every((one) => ranges.some(({ first, last }) => first <= one && one <= last));
  }
}

function hasPort(ports: readonly NetworkPolicyPort[], { pod, port }: Server): boolean {
  const matches = (one: NetworkPolicyPort): boolean => {
    if (port === undefined || (one.protocol ?? "TCP") !== "TCP") return false;
    if (typeof one.port === "string") return numberOf(one.port, pod) === port;
    const range = portRange(one);
    return range !== undefined && range.first <= port && port <= range.last;
  };
  return ports.length === 0 || ports.some(matches);
}

const numberOf = (port: number | string, pod: Pod): number | undefined =>
  typeof port === "number" ? port : namedPorts(pod).find(({ name }) => name === port)?.containerPort;

function namedPorts({ spec }: Pod) {
  const ports = [...(spec.containers ?? []), ...(spec.initContainers ?? [])].flatMap((one) => one.ports ?? []);
  return ports.filter(({ name, protocol = "TCP" }) => name && protocol === "TCP");
}
