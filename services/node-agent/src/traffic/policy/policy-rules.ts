import { createHash } from "node:crypto";
import type { Ipv4, NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort, Pod } from "@trireme/api";
import { parsePort } from "@trireme/api";
import { ADMITS_PUBLISHED, NAME_LABEL, TARGET_PORT } from "@trireme/contracts";
import { PROXY_GID, proxySource } from "../network/sources.ts";
import { httpClients } from "./http-clients.ts";
import { DNS, INGRESS, NODE_CLIENTS, type NodeProcess, Peers, groupOf } from "./peers.ts";
import { type Range, addressRange, coversAll, mergeRanges, portRange, rangesOf, withAliases } from "./ranges.ts";
import { type Direction, type PolicyState, isolates, rulesOf, selects } from "./selection.ts";

export interface AddressSet {
  readonly type: "address" | "range" | "pair" | "route";
  readonly elements: ReadonlySet<string>;
}

/** A node's sets and chains. Chains and interval sets are named by content hash, so they are immutable. */
export interface PolicyRules {
  readonly sets: ReadonlyMap<string, AddressSet>;
  /** Chains in dependency order: each refers only to earlier chains. */
  readonly chains: ReadonlyMap<string, readonly string[]>;
  /** The chain for connections to each isolated pod. */
  readonly ingress: ReadonlyMap<Ipv4, string>;
  /** The chain for connections from each isolated pod. */
  readonly egress: ReadonlyMap<Ipv4, string>;
}

export const NO_RULES: PolicyRules = { sets: new Map(), chains: new Map(), ingress: new Map(), egress: new Map() };

/** Set of (IP, same IP) pairs for local pods, used to always allow a pod's traffic to itself. */
export const LOCAL_PODS = "local-pods";
/** Set of the (client, cluster IP, port) of the connections that may pass the node's haproxy. */
export const HTTP_CLIENTS = "http-clients";
/** Set of the addresses at which haproxy receives these connections. */
export const HTTP_PROXIES = "http-proxies";

/**
 * Rules match on conntrack tuples rather than packet headers. The client is the original source, and the server is the
 * reply source, which for a Service is the backend pod. Each rule therefore covers both directions, and policy changes
 * affect established connections.
 */
const CLIENT = "ct original ip saddr";
const SERVER = "ct reply ip saddr";
const SERVER_PORT = "ct reply proto-src";

const PROTOCOLS: ReadonlyMap<string, string> = new Map([
  ["TCP", "tcp"],
  ["UDP", "udp"],
  ["SCTP", "sctp"],
]);

/** Computes the nftables rules that enforce NetworkPolicies for a node's pods. Pure. */
export function policyRules(state: PolicyState): PolicyRules {
  if (state.policies.length === 0 && !state.httpPorts?.length) return NO_RULES;
  return new Builder(state).build();
}

class Builder {
  private readonly state: PolicyState;
  private readonly peers: Peers;
  private readonly sets = new Map<string, AddressSet>();
  private readonly chains = new Map<string, readonly string[]>();
  private readonly policyChains = {
    ingress: new Map<NetworkPolicy, string>(),
    egress: new Map<NetworkPolicy, string>(),
  };

  constructor(state: PolicyState) {
    this.state = state;
    this.peers = new Peers(state.peers, state.namespaces);
  }

  build(): PolicyRules {
    const { local, policies } = this.state;
    const byNamespace = Map.groupBy(policies, ({ metadata }) => metadata.namespace ?? "");
    const isolated = { ingress: new Map<Ipv4, string>(), egress: new Map<Ipv4, string>() };
    for (const pods of Map.groupBy(local, ([, pod]) => groupOf(pod)).values()) {
      const [, pod] = pods[0]!;
      const selecting = (byNamespace.get(pod.metadata.namespace ?? "") ?? []).filter((one) => selects(one, pod));
      for (const direction of ["ingress", "egress"] as const) {
        const own = selecting.filter((policy) => isolates(policy, direction));
        if (own.length === 0) continue;
        const jumps = new Set(own.map((policy) => `jump ${this.policyChain(policy, direction)}`));
        if (direction === "ingress" && own.some(({ metadata }) => metadata.annotations?.[ADMITS_PUBLISHED] === "true"))
          jumps.add(`jump ${this.publishedChain(pod)}`);
        const chain = this.chain("pods", [...[...jumps].toSorted(), "goto deny"]);
        for (const [address] of pods) isolated[direction].set(address, chain);
      }
    }
    const pairs = [...local.keys()].map((address) => `${address} . ${address}`);
    this.sets.set(LOCAL_PODS, { type: "pair", elements: new Set(pairs) });
    this.sets.set(HTTP_CLIENTS, { type: "route", elements: new Set(httpClients(this.state, this.peers)) });
    this.addresses(HTTP_PROXIES, this.state.podCidrs.map(proxySource));
    return { sets: this.sets, chains: this.chains, ...isolated };
  }

  private policyChain(policy: NetworkPolicy, direction: Direction): string {
    const known = this.policyChains[direction];
    const chain = known.get(policy) ?? this.chain("policy", this.allowed(policy, direction));
    known.set(policy, chain);
    return chain;
  }

  /** Pods with the same labels have the same template, and so the same annotations. */
  private publishedChain({ metadata }: Pod): string {
    const ports = Object.entries(metadata.annotations ?? {}).flatMap(([key, value]) => {
      const port = key.startsWith(TARGET_PORT) ? parsePort(Number(value)) : undefined;
      return port === undefined ? [] : { port, protocol: key.slice(TARGET_PORT.length).split("-")[0]!.toUpperCase() };
    });
    const lines = ports.length === 0 ? [] : this.portMatches(ports).map((parts) => [...parts, "accept"].join(" "));
    return this.chain("published", lines);
  }

  private chain(kind: string, lines: readonly string[]): string {
    const name = `${kind}-${hash(lines)}`;
    this.chains.set(name, lines);
    return name;
  }

  /** Returns the nftables accept rules for the connections that a policy allows. */
  private allowed(policy: NetworkPolicy, direction: Direction): string[] {
    const namespace = policy.metadata.namespace ?? "";
    const lines = rulesOf(policy, direction).flatMap(({ peers, ports }) => {
      const matches = this.peerMatches(peers, namespace, direction === "ingress" ? CLIENT : SERVER);
      const served = this.portMatches(ports);
      const servers = direction === "egress" ? [DNS, INGRESS] : [];
      const onNodes = servers.flatMap((server) => this.processMatches(server, peers, ports, namespace));
      if (direction === "ingress") matches.push(...this.nodeClientMatches(peers, namespace));
      return [...matches.flatMap((peer) => served.map((port) => [...port, ...peer])), ...onNodes];
    });
    return [...new Set(lines.map((parts) => [...parts, "accept"].join(" ")))];
  }

  /** Returns the nftables matches for `peers`, as an OR of ANDs. An empty peer list matches everything. */
  private peerMatches(peers: readonly NetworkPolicyPeer[], namespace: string, side: string): string[][] {
    if (peers.length === 0) return [[]];
    const out: string[][] = [];
    const pods = peers.filter(({ ipBlock }) => ipBlock === undefined);
    if (pods.length > 0) {
      // The policy's namespace matters only for peers without a namespaceSelector.
      const own = pods.some(({ namespaceSelector }) => namespaceSelector === undefined) ? namespace : "";
      const name = `peers-${hash([own, pods])}`;
      if (!this.sets.has(name)) this.addresses(name, this.peers.select(pods, namespace));
      out.push([`${side} @${name}`]);
    }
    const blocks = rangesOf(peers.flatMap(({ ipBlock }) => ipBlock ?? []));
    const ranges = side === CLIENT ? withAliases(blocks, this.state.aliases) : blocks;
    if (coversAll(ranges)) return [[]];
    if (ranges.length > 0) {
      const elements = ranges.map(addressRange);
      const name = `blocks-${hash(elements)}`;
      this.sets.set(name, { type: "range", elements: new Set(elements) });
      out.push([`${side} @${name}`]);
    }
    return out;
  }

  private portMatches(ports: readonly NetworkPolicyPort[]): string[][] {
    if (ports.length === 0) return [[]];
    const numbers = new Map<string, Range[]>();
    const out: string[][] = [];
    for (const port of ports) {
      const protocol = PROTOCOLS.get(port.protocol ?? "TCP");
      if (protocol === undefined) continue;
      if (typeof port.port === "string") {
        out.push(...this.namedPort(port.port, port.protocol ?? "TCP", protocol));
        continue;
      }
      const range = portRange(port);
      if (range !== undefined) numbers.set(protocol, [...(numbers.get(protocol) ?? []), range]);
    }
    for (const [protocol, ranges] of numbers) {
      const texts = mergeRanges(ranges).map(({ first, last }) => (first === last ? `${first}` : `${first}-${last}`));
      const isAny = texts[0] === "0-65535";
      out.push([`meta l4proto ${protocol}`, ...(isAny ? [] : [`${SERVER_PORT} { ${texts.join(", ")} }`])]);
    }
    return out;
  }

  /** A named port is resolved against the destination pod. */
  private namedPort(name: string, protocol: string, nftProtocol: string): string[][] {
    return [...this.peers.withPort(name, protocol)].map(([number, addresses]) => {
      const set = `port-${hash([name, protocol, number])}`;
      this.addresses(set, addresses);
      return [`meta l4proto ${nftProtocol}`, `${SERVER_PORT} ${number}`, `${SERVER} @${set}`];
    });
  }

  private nodeClientMatches(peers: readonly NetworkPolicyPeer[], namespace: string): string[][] {
    const pods = peers.filter(({ ipBlock }) => ipBlock === undefined);
    return NODE_CLIENTS.flatMap(({ name, source }) => {
      const client = { namespace: "kube-system", labels: { [NAME_LABEL]: name } };
      if (!this.peers.isSelected(pods, namespace, client)) return [];
      this.addresses(`from-${name}`, this.state.podCidrs.map(source));
      // Through a cluster IP, the proxy reaches the pods of its own node from the node's address.
      return [[`${CLIENT} @from-${name}`], ...(name === "ingress" ? [[`meta skgid ${PROXY_GID}`]] : [])];
    });
  }

  /** Returns the matches for the ports of a node's process that an egress rule allows. */
  private processMatches(
    server: NodeProcess,
    peers: readonly NetworkPolicyPeer[],
    ports: readonly NetworkPolicyPort[],
    namespace: string,
  ): string[][] {
    const pods = peers.filter(({ ipBlock }) => ipBlock === undefined);
    // A rule without peers and ports already matches everything.
    if (!(peers.length === 0 ? ports.length > 0 : this.peers.isSelected(pods, namespace, server))) return [];
    const allowed = server.ports.filter(
      ({ name, number, protocol, target }) =>
        ports.length === 0 ||
        ports.some((port) => {
          if ((port.protocol ?? "TCP") !== protocol) return false;
          if (typeof port.port === "string") return port.port === name;
          const { first = 1, last = 0 } = portRange(port) ?? {};
          return [number, target].some((one) => first <= one && one <= last);
        }),
    );
    if (allowed.length > 0) this.addresses("nodes", this.state.nodes);
    return allowed.map(({ protocol, target }) => [
      `meta l4proto ${protocol.toLowerCase()}`,
      `${SERVER_PORT} ${target}`,
      `${SERVER} @nodes`,
    ]);
  }

  private addresses(name: string, elements: readonly Ipv4[]): void {
    this.sets.set(name, { type: "address", elements: new Set(elements) });
  }
}

/** The input is user-controlled, so the hash must be long enough to resist collisions. */
function hash(content: unknown): string {
  return createHash("sha256").update(JSON.stringify(content)).digest("hex").slice(0, 40);
}
