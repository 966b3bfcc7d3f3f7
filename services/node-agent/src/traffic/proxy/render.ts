import {
  type Ipv4,
  type Ipv4Cidr,
  CLUSTER_PORTS,
  INGRESS_PORTS,
  PRIVATE_NODE_PORTS,
  PRIVATE_SERVER_PORTS,
  type ProtocolPort,
  formatIpv4,
  ipv4Bounds,
} from "@trireme/api";
import { isShareablePort } from "@trireme/contracts";
import { PORTS } from "@trireme/machine";
import { BRIDGE, TUNNELS } from "../network/interfaces.ts";
import { type NftChain, type NftSet, type NftTable, mergeTables } from "../network/nft-table.ts";
import { tunnelSource } from "../network/paths.ts";
import {
  HTTP_MARK,
  PROXY_GID,
  RELAY_GIDS,
  forwardedSource,
  outsiderSource,
  proxySource,
  relaySource,
} from "../network/sources.ts";
import { clientChains, clientSets, hasClients, selectByClient } from "./affinity.ts";
import type { PodTarget, Target } from "./endpoints.ts";
import { type NodeNetwork, isPoolAddress } from "./node-network.ts";
import { type PortRule, allTargets } from "./service-rules.ts";
import { waitChainOf, waitChains, waitSets } from "./waiting.ts";

/** The nftables table of the Service proxy. */
export const TABLE = "trireme-proxy";
/** The set of the virtual IP that this node has just released. New connections to it wait for the next holder. */
export const RELEASED_SET = "released-ips";
/** Packet mark that requests masquerading if the target is not a pod, so that replies return through this node. */
const MARK = "0x4000";
/** Addresses of metadata services: that of most clouds, and those of Tencent, Scaleway and Alibaba. */
const METADATA = ["169.254.169.254", "169.254.0.23", "169.254.42.42", "100.100.100.200"];
const AZURE_WIRESERVER = "168.63.129.16";
/** Clouds also serve a machine's disks and agents at link-local addresses, and trust every client on the machine. */
export const CLOUD_SERVICES = ["169.254.0.0/16", AZURE_WIRESERVER, ...METADATA];

/**
 * Returns the sets and chains for the given Service ports. Their names do not depend on other Services, so an update
 * touches only the Services that changed. Pure.
 */
export function serviceTable(rules: readonly PortRule[]): NftTable {
  const sets = [
    set(
      "cluster-ips",
      "ipv4_addr",
      rules.map((rule) => rule.clusterIP),
    ),
    set(
      "pool-ips",
      "ipv4_addr",
      rules.flatMap((rule) => rule.poolIPs ?? []),
    ),
    set(
      "hairpins",
      "ipv4_addr . ipv4_addr",
      rules.flatMap((rule) => [...allTargets(rule), ...(rule.fallback ?? [])]).map(({ ip }) => `${ip} . ${ip}`),
    ),
    ...servicePorts(rules),
    ...rules.flatMap(clientSets),
    ...rules.flatMap(waitSets),
  ];
  return { sets: new Map(sets), chains: new Map(rules.flatMap(serviceChains)) };
}

/**
 * Returns the part of the table that all Services share. Pure.
 *
 * Before routing, the `services` chain dispatches on destination address and port to a per-port chain, which selects a
 * target. The filter chains reject traffic to ports with no targets and to undefined cluster IP ports. Marked packets
 * are masqueraded after routing.
 */
export function baseTable(network: NodeNetwork): NftTable {
  const virtualIp = network.virtualIp && isPoolAddress(network, network.virtualIp.ip) ? network.virtualIp : undefined;
  const sets = [
    // nft rejects overlapping ranges without auto-merge.
    set("pod-cidrs", "ipv4_addr; flags interval; auto-merge", network.podCidrs),
    set("cloud-services", "ipv4_addr; flags interval; auto-merge", CLOUD_SERVICES),
    set("open-metadata", "ipv4_addr", network.allowsMetadata === true ? METADATA : []),
    ...serviceTable([]).sets,
    set("pool-ips", "ipv4_addr", virtualIp ? [virtualIp.ip] : []),
    set(RELEASED_SET, "ipv4_addr; flags timeout", []),
    ...closedPorts(network),
    outsiders(network),
  ];
  const chains = [
    chain("refuse", "meta l4proto tcp reject with tcp reset", "reject"),
    chain("mark-masquerade", `meta mark set meta mark or ${MARK}`),
    ...filters(virtualIp ? apiRules(virtualIp, network.address) : []),
    ...translations(network),
    ingressRestarts(),
  ];
  return { sets: new Map(sets), chains: new Map(chains) };
}

/** Returns the complete proxy table. Pure. */
export function proxyTable(rules: readonly PortRule[], network: NodeNetwork): NftTable {
  return mergeTables([baseTable(network), serviceTable(rules)]);
}

function chain(name: string, ...rules: string[]): [string, NftChain] {
  return [name, { rules }];
}

function baseChain(name: string, hook: string, ...rules: string[]): [string, NftChain] {
  return [name, { hook: `type ${hook}`, rules }];
}

function set(name: string, type: string, elements: readonly string[]): [string, NftSet] {
  return [name, { kind: "set", definition: `type ${type};`, elements: new Set(elements) }];
}

function verdictMap(name: string, type: string, elements: readonly string[]): [string, NftSet] {
  return [name, { kind: "map", definition: `type ${type} : verdict;`, elements: new Set(elements) }];
}

const BY_ADDRESS = "ipv4_addr . inet_proto . inet_service";
const BY_PORT = "inet_proto . inet_service";

const FROM_OUTSIDE = "ip saddr != @pod-cidrs fib saddr type != local";

/** Targets of a Service port regardless of its traffic policies. */
const clusterTargets = (rule: PortRule): readonly Target[] => rule.clusterTargets ?? rule.targets;

/** Whether the node ports and external addresses of a Service port have a chain. */
const isDispatched = (rule: PortRule): boolean => clusterTargets(rule).length > 0 || rule.wait !== undefined;

/** Returns the rules for node ports and external addresses. */
function externalRules(rule: PortRule): string[] {
  const { localTargets } = rule;
  if (clusterTargets(rule).length === 0) return [];
  if (localTargets === undefined) return ["jump mark-masquerade", ...selectTarget(rule, clusterTargets(rule))];
  if (localTargets.length > 0) return selectTarget(rule, localTargets);
  // As in kube-proxy, `externalTrafficPolicy: Local` does not apply to traffic from pods or from the node itself.
  return [
    `${FROM_OUTSIDE} return`,
    "fib saddr type local jump mark-masquerade",
    ...selectTarget(rule, clusterTargets(rule)),
  ];
}

/** Returns the names of the chains for traffic to the cluster IP, the load balancer, and all other addresses. */
function chainsOf({ clusterIP, port, protocol, sourceRanges }: PortRule) {
  const name = `${clusterIP}/${protocol}/${port}`;
  const external = `ext/${name}`;
  return { internal: `svc/${name}`, external, balanced: sourceRanges === undefined ? external : `lb/${name}` };
}

/** Returns the rule that sends the clients that the NetworkPolicies have marked to the node's haproxy. */
function toProxy({ proxy }: PortRule): string[] {
  if (proxy === undefined) return [];
  return [`meta mark & ${HTTP_MARK} == ${HTTP_MARK} meta l4proto tcp dnat to ${proxy}:${INGRESS_PORTS.http}`];
}

/** Returns the chains of a Service port. */
function serviceChains(rule: PortRule): [string, NftChain][] {
  const { externalIPs, loadBalancerIPs, nodePort, sourceRanges, targets } = rule;
  const { balanced, external, internal } = chainsOf(rule);
  const chains = [...clientChains(rule), ...waitChains(rule)];
  if (targets.length > 0) chains.push(chain(internal, ...toProxy(rule), ...selectTarget(rule, targets)));
  if (isDispatched(rule) && (nodePort !== undefined || externalIPs.length + loadBalancerIPs.length > 0)) {
    const wait = rule.wait === undefined ? [] : [`jump ${waitChainOf(rule)}`];
    chains.push(chain(external, ...wait, ...externalRules(rule)));
    if (sourceRanges !== undefined) {
      chains.push(chain(balanced, ...sourceRanges.map((range) => `ip saddr ${range} goto ${external}`), "drop"));
    }
  }
  if (rule.fallback?.length) {
    const select = `dnat to ${atRandom(rule.fallback)}`;
    chains.push(chain(`all/${rule.clusterIP}`, select));
  }
  return chains;
}

/** Whether the port may also be that of the cluster's DNS, which must stay reachable while the Service has no pods. */
const isShared = ({ port, protocol }: PortRule): boolean => isShareablePort(protocol, port);

/** Returns the verdict maps that dispatch to Service port chains or reject ports without targets. */
function servicePorts(rules: readonly PortRule[]): [string, NftSet][] {
  const addresses: string[] = [];
  const nodePorts: string[] = [];
  const published: string[] = [];
  const fallbacks: string[] = [];
  const waits: string[] = [];
  const refused: string[] = [];
  const closed: string[] = [];
  const refusedPorts: string[] = [];
  for (const rule of rules) {
    const { clusterIP, externalIPs, loadBalancerIPs, nodePort, port, protocol, targets } = rule;
    const { balanced, external, internal } = chainsOf(rule);
    const keyOf = (ip: Ipv4): string => `${ip} . ${protocol} . ${port}`;
    if (targets.length > 0) addresses.push(`${keyOf(clusterIP)} : goto ${internal}`);
    else refused.push(`${keyOf(clusterIP)} : goto refuse`);
    if (rule.fallback?.length) fallbacks.push(`${clusterIP} : goto all/${clusterIP}`);
    if (rule.wait !== undefined) waits.push(`${clusterIP} : jump ${waitChainOf(rule)}`);
    if (isDispatched(rule)) {
      addresses.push(...externalIPs.map((ip) => `${keyOf(ip)} : goto ${external}`));
      addresses.push(...loadBalancerIPs.map((ip) => `${keyOf(ip)} : goto ${balanced}`));
      if (rule.isOnAllAddresses) published.push(`${protocol} . ${port} : goto ${balanced}`);
    }
    const isOpen = clusterTargets(rule).length > 0;
    if (!isOpen && !isShared(rule)) closed.push(...[...externalIPs, ...loadBalancerIPs].map(keyOf));
    if (nodePort === undefined) continue;
    if (isDispatched(rule)) nodePorts.push(`${protocol} . ${nodePort} : goto ${external}`);
    if (!isOpen || rule.localTargets?.length === 0) refusedPorts.push(`${protocol} . ${nodePort} : goto refuse`);
  }
  return [
    verdictMap("service-addresses", BY_ADDRESS, addresses),
    verdictMap("service-waits", "ipv4_addr", waits),
    verdictMap("service-fallbacks", "ipv4_addr", fallbacks),
    verdictMap("service-node-ports", BY_PORT, nodePorts),
    verdictMap("service-published-ports", BY_PORT, published),
    verdictMap("refused-addresses", BY_ADDRESS, [...refused, ...closed.map((key) => `${key} : goto refuse`)]),
    // The refusal follows the translation, so a port on all addresses would take these clients.
    set("foreign-ports", BY_ADDRESS, closed),
    verdictMap("refused-node-ports", BY_PORT, refusedPorts),
  ];
}

const ADDRESS_KEY = "ip daddr . meta l4proto . th dport";
const LOCAL = "fib daddr type local ip daddr != 127.0.0.0/8";
const TO_PUBLISHED_PORT = `${LOCAL} ${ADDRESS_KEY} != @foreign-ports meta l4proto . th dport vmap @service-published-ports`;

/** Returns the rules that forward the API's ports of the virtual IP. Another server must reply through this node. */
function apiRules({ ip, servers }: NonNullable<NodeNetwork["virtualIp"]>, own: Ipv4 | undefined): string[] {
  if (servers.length === 0) return [];
  const match = `ip daddr ${ip} tcp dport { ${PORTS.https}, ${PORTS.grpc} }`;
  const masquerade = servers[0] === own ? [] : [`${match} jump mark-masquerade`];
  return [...masquerade, `${match} dnat to ${atRandom(servers.map((server) => ({ ip: server })))}`];
}

/** Returns the chains that dispatch to the API and to Service ports, and the chains that reject connections. */
function filters(toApi: readonly string[]): [string, NftChain][] {
  const rejected = [
    `ct state new ${ADDRESS_KEY} vmap @refused-addresses`,
    "ct state new ip daddr @cluster-ips goto refuse",
  ];
  const rejectedLocal = `ct state new ${LOCAL} meta l4proto . th dport vmap @refused-node-ports`;
  const fromPod = `iifname "${BRIDGE}" ct direction original`;
  const toPrivate = `${ADDRESS_KEY} @private-ports goto refuse`;
  // At any address, including those of broadcast and multicast.
  const toOwn = "meta l4proto . th dport @own-private-ports goto refuse";
  // Also block private ports reached through DNAT, whether by other tables or by stale Service rules.
  const translated = `ct status dnat ct direction original ${toPrivate}`;
  const closed = [`${fromPod} ${toPrivate}`, translated, `${fromPod} ip daddr @cloud-services jump to-cloud`];
  // The node's own programs, such as sshd, must not answer at an address that the node only announces.
  const toPool = "ct state new ip daddr @pool-ips meta l4proto != icmp goto refuse";
  const input = [...closed, `${fromPod} ${toOwn}`, `${fromPod} ip daddr 127.0.0.0/8 drop`, rejectedLocal, toPool];
  return [
    chain(
      "to-cloud",
      // Several clouds serve DNS at a link-local address.
      "meta l4proto { tcp, udp } th dport 53 return",
      "ip daddr != @open-metadata goto refuse",
    ),
    chain(
      "shared-ports",
      // Within the cluster, ports 53 and 8443 of a machine remain those of the cluster's DNS and metrics.
      "th dport != 22 ip daddr @machines ip saddr @pod-cidrs return",
      "th dport != 22 ip daddr @machines ip saddr @machines return",
      `${ADDRESS_KEY} vmap @service-addresses`,
      TO_PUBLISHED_PORT,
    ),
    chain(
      "services",
      ...toApi,
      `ip daddr @pool-ips ${ADDRESS_KEY} vmap @service-addresses`,
      "ip daddr @pool-ips return",
      `${ADDRESS_KEY} @free-ports jump shared-ports`,
      // A Service must not take over ports of the node's own processes, on any of its addresses.
      "fib daddr type local meta l4proto . th dport @cluster-ports return",
      "ip daddr vmap @service-waits",
      `${ADDRESS_KEY} vmap @service-addresses`,
      "ip daddr vmap @service-fallbacks",
      `${LOCAL} meta l4proto . th dport vmap @service-node-ports`,
      TO_PUBLISHED_PORT,
    ),
    baseChain("filter-input", "filter hook input priority filter", ...input),
    baseChain("filter-forward", "filter hook forward priority filter", ...closed, ...rejected),
    baseChain("filter-output", "filter hook output priority filter", translated, ...rejected, rejectedLocal),
  ];
}

/**
 * Returns the chain that drops connection-refused RSTs while the ingress proxy restarts, so that clients retransmit
 * their SYN instead of failing. Only an RST in reply to a SYN has sequence number 0 (RFC 9293, 3.5.2).
 */
function ingressRestarts(): [string, NftChain] {
  const refusal = "tcp flags & (fin | syn | rst | ack) == rst | ack tcp sequence 0";
  const rule = `tcp sport { ${Object.values(INGRESS_PORTS).join(", ")} } ${refusal} drop`;
  return baseChain("ingress-restarts", "filter hook output priority raw", rule);
}

/** Returns the chains that translate addresses. */
function translations({ podCidr }: NodeNetwork): [string, NftChain][] {
  const toOutside = `ip saddr ${podCidr} ip daddr != 224.0.0.0/4 masquerade fully-random`;
  // A neighbour can route packets for cluster IPs to this node.
  const fromOutsider = `iifname != "${BRIDGE}" ip daddr @cluster-ips drop`;
  // The client repeats its SYN. A chain of this type gets only the first packet of a connection.
  const toReleased = `iifname != "${BRIDGE}" ip daddr @${RELEASED_SET} meta l4proto tcp drop`;
  return [
    ...(podCidr === undefined ? [] : sourceChains(podCidr)),
    // Runs before the CNI plugin's host port rules (-100).
    baseChain("nat-prerouting", "nat hook prerouting priority -101", fromOutsider, toReleased, "jump services"),
    baseChain("nat-output", "nat hook output priority -101", "jump services"),
    baseChain(
      "nat-postrouting",
      "nat hook postrouting priority srcnat",
      "ct status dnat ip saddr . ip daddr @hairpins masquerade fully-random",
      ...(podCidr === undefined ? [] : ["ip daddr @pod-cidrs goto to-pods", toOutside]),
      `meta mark & ${MARK} == ${MARK} masquerade fully-random`,
    ),
  ];
}

/** Returns the chains that drop spoofed packets, and select the source address of a connection to a pod. */
function sourceChains(podCidr: Ipv4Cidr): [string, NftChain][] {
  const devices = ["lo", BRIDGE, ...TUNNELS].map((name) => `"${name}"`).join(", ");
  // The relay connects to a cluster IP for a client on loopback, and to the node's address for an IPv6 client.
  const fromRelay = `meta skgid { ${RELAY_GIDS.join(", ")} }`;
  const fromIpv6 = `${fromRelay} ct original ip daddr != @cluster-ips`;
  const asForwarded = `snat to ${forwardedSource(podCidr)} fully-random`;
  return [
    baseChain(
      "sources",
      "filter hook prerouting priority raw",
      `iifname "${BRIDGE}" ip saddr != ${podCidr} drop`,
      `iifname != { ${devices} } ip saddr @pod-cidrs drop`,
    ),
    // The replies of its own pods pass this node anyway, so other clients keep their address.
    chain("to-own-pods", `${fromIpv6} snat to ${outsiderSource(podCidr)}`, "snat to ip saddr map @outsiders"),
    // Replies return through the tunnel only to an address in this node's pod CIDR.
    chain(
      "to-other-pods",
      `${fromIpv6} ${asForwarded}`,
      `${fromRelay} snat to ${relaySource(podCidr)}`,
      `ip saddr ${podCidr} accept`,
      // On a detour, the replies pass this node too. NetworkPolicies must not take the client for an outsider.
      "ip saddr @pod-cidrs ct status & dnat == 0 accept",
      "fib saddr type local masquerade fully-random",
      asForwarded,
    ),
    chain(
      "to-pods",
      // A tunnel's outer packet inherits the mark, and must not be masqueraded (kubernetes/kubernetes#92035).
      `meta mark & ${MARK} == ${MARK} meta mark set meta mark ^ ${MARK}`,
      `meta skgid ${PROXY_GID} snat to ${proxySource(podCidr)}`,
      `ip daddr ${podCidr} goto to-own-pods`,
      "goto to-other-pods",
    ),
  ];
}

/** Returns the map from the source of forwarded outsiders within the tunnel to the source that pods see. */
function outsiders({ podCidrs }: NodeNetwork): [string, NftSet] {
  const elements = new Set(podCidrs.map((cidr) => `${forwardedSource(cidr)} : ${outsiderSource(cidr)}`));
  return ["outsiders", { kind: "map", definition: "type ipv4_addr : ipv4_addr;", elements }];
}

/** Returns the sets of ports that Services cannot take over, and that are closed to pods. */
function closedPorts(network: NodeNetwork): [string, NftSet][] {
  const { address, foreignPorts = [], freePorts = [], podCidrs, servers, nodes } = network;
  const each = (machines: readonly Ipv4[], ports: readonly string[]): string[] =>
    machines.flatMap((ip) => ports.map((port) => `${ip} . ${port}`));
  const isServer = address !== undefined && servers.includes(address);
  const textOf = ({ protocol, port }: ProtocolPort): string => `${protocol} . ${port}`;
  const serverPorts = PRIVATE_SERVER_PORTS.map(textOf);
  const nodePorts = PRIVATE_NODE_PORTS.map(textOf);
  // In its pod CIDR, a node receives at the addresses of its tunnel and its bridge, and at the broadcast address.
  const inPodCidr = (cidr: Ipv4Cidr): Ipv4[] => [
    tunnelSource(cidr),
    proxySource(cidr),
    formatIpv4(ipv4Bounds(cidr).last),
  ];
  const ofNodes = [...nodes, ...podCidrs.flatMap(inPodCidr)];
  return [
    set("cluster-ports", BY_PORT, CLUSTER_PORTS.map(textOf)),
    set("free-ports", BY_ADDRESS, freePorts),
    set("foreign-ports", BY_ADDRESS, foreignPorts),
    set("machines", "ipv4_addr", [...servers, ...nodes]),
    set("private-ports", BY_ADDRESS, [...each(servers, serverPorts), ...each(ofNodes, nodePorts)]),
    set("own-private-ports", BY_PORT, [...nodePorts, ...(isServer ? serverPorts : [])]),
  ];
}

/** Selects a random target or, with session affinity, the client's previous target. */
function selectTarget(rule: PortRule, targets: readonly Target[]): string[] {
  if (hasClients(rule)) return selectByClient(rule, targets);
  const match = `meta l4proto ${rule.protocol}`;
  if (targets.length === 1) return [`${match} dnat to ${targets[0]!.ip}:${targets[0]!.port}`];
  if (rule.affinitySeconds === 0) return [`${match} dnat to ${atRandom(targets)}`];
  const list = targets.map((target, index) => `${index} : ${target.ip} . ${target.port}`);
  // Without a fixed seed, replacing the table would remap clients to different targets.
  return [`${match} dnat to jhash ip saddr mod ${targets.length} seed 0x1 map { ${list.join(", ")} }`];
}

/** Renders a random choice. */
function atRandom(targets: readonly (PodTarget & Partial<Target>)[]): string {
  const list = targets.map(({ ip, port }, index) => `${index} : ${port === undefined ? ip : `${ip} . ${port}`}`);
  return `numgen random mod ${targets.length} map { ${list.join(", ")} }`;
}
