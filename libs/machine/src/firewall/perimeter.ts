/** The table that closes Trireme's own ports, its ranges and a node's forwarding to all but members. Pure. */
import {
  INGRESS_PORTS,
  type Ipv4,
  type Ipv4Cidr,
  METRICS_PORTS,
  PRIVATE_NODE_PORTS,
  type ProtocolPort,
  MEMBER_PORTS,
} from "@trireme/api";
import { POD_BRIDGE, POD_INTERFACES, PORTS } from "../machine.ts";
import type { AllowList } from "./allow-list.ts";
import { portSet, renderSet, renderTable } from "./nft.ts";

export const PERIMETER_TABLE = "ip trireme-perimeter";

/**
 * The error of a non-member's connection to a node's agent. A server that is restored at a new address uses it to detect
 * running nodes, whose volumes it must not replace with backups.
 */
export const NOT_A_MEMBER = "ENOPROTOOPT";

export interface Perimeter {
  readonly address: Ipv4;
  readonly isServer: boolean;
  readonly isNode: boolean;
  readonly serviceCidr: Ipv4Cidr;
  readonly allowed: AllowList;
  /** The interfaces that have the machine's address or a default route. */
  readonly uplinks: readonly string[];
  /** The uplinks with a public address, each with the private addresses of the machine's other interfaces. */
  readonly hidden: ReadonlyMap<string, readonly Ipv4[]>;
  /** Whether the machine's store is not a member yet. Its leader may be a server that it has no record of. */
  readonly isJoining: boolean;
  /** Whether connections that were translated to the API must come from members. */
  readonly closesTranslatedApi: boolean;
}

const DESTINATION = "meta l4proto . th dport";
/** These ports trust the source address of a datagram. */
const UDP_PORTS = PRIVATE_NODE_PORTS.filter(({ protocol }) => protocol === "udp").map(({ port }) => port);
const TO_UDP_PORT = `udp dport { ${UDP_PORTS.join(", ")} }`;
const FROM_UDP_PORT = `udp sport { ${UDP_PORTS.join(", ")} }`;

/** Pods are recognized by their interface, since a neighbour can forge their addresses. */
const INSIDE = `{ ${["lo", ...POD_INTERFACES].map((name) => `"${name}"`).join(", ")} }`;
const FROM_INSIDE = [`iifname ${INSIDE} accept`, "ip saddr @trusted accept"];
const FROM_METRICS_CLIENT = `ip saddr @metrics-clients ${DESTINATION} @metrics-ports accept`;

/** Renders the transaction that replaces the table. Its `accept` leaves the verdict to the machine's other tables. */
export function renderPerimeter(perimeter: Perimeter): string {
  const { isNode, isServer, allowed } = perimeter;
  const ranges = "ipv4_addr; flags interval; auto-merge";
  const own: ProtocolPort[] = [...(isServer ? MEMBER_PORTS.server : []), ...(isNode ? MEMBER_PORTS.node : [])];
  return renderTable(PERIMETER_TABLE, [
    renderSet("machines", "ipv4_addr", allowed.machines),
    renderSet("store-peers", "ipv4_addr", allowed.storePeers),
    renderSet("trusted", ranges, allowed.trusted),
    renderSet("metrics-clients", ranges, allowed.metricsClients),
    renderSet("routed", ranges, allowed.routedNetworks),
    portSet("own-ports", own),
    portSet("member-ports", [...MEMBER_PORTS.server, ...MEMBER_PORTS.node]),
    portSet("metrics-ports", METRICS_PORTS),
    ...input(perimeter),
    ...ownSource(perimeter),
    ...ownTunnelSource(perimeter),
    ...prerouting(perimeter),
    ...(isNode ? [...forward(perimeter), ...translatedSource()] : []),
  ]);
}

function chain(type: string, hook: string, priority: string, rules: readonly string[], name = hook): string[] {
  return [`chain ${name} { type ${type} hook ${hook} priority ${priority};`, ...rules, "}"];
}

/** The owner may use the same ports at other addresses, such as 53 on the bridge of virtual machines. */
function input({ address, closesTranslatedApi, isJoining, isNode }: Perimeter): string[] {
  const ofNode = [
    `ct status dnat tcp dport { ${Object.values(INGRESS_PORTS).join(", ")} } accept`,
    `ip daddr ${address} tcp dport ${PORTS.agentHttps} counter reject with icmp type prot-unreachable`,
  ];
  return chain("filter", "input", "filter - 1", [
    ...FROM_INSIDE,
    // The port of WireGuard is in the range of ephemeral ports.
    "meta l4proto udp ct direction reply accept",
    // The tunnels and the monitor listen on all addresses, but nodes close only one of them to their pods.
    ...(isNode ? [`ip daddr != ${address} ${TO_UDP_PORT} counter drop`] : []),
    "ip saddr @machines accept",
    ...(isJoining ? [`tcp dport ${PORTS.storePeer} accept`] : []),
    `ip saddr @store-peers tcp dport { ${PORTS.storeClient}, ${PORTS.storePeer} } accept`,
    FROM_METRICS_CLIENT,
    ...(isNode ? ofNode : []),
    ...(closesTranslatedApi ? [`ct status dnat tcp dport { ${PORTS.https}, ${PORTS.grpc} } counter drop`] : []),
    `ip daddr ${address} ${DESTINATION} @own-ports counter drop`,
  ]);
}

/** Peers admit only the machine's address, which on a machine with several may not be the source of its route. */
function ownSource({ address }: Perimeter): string[] {
  return chain("nat", "postrouting", "srcnat - 1", [
    `oifname ${INSIDE} accept`,
    `ip saddr ${address} accept`,
    "ip daddr != @machines accept",
    `iifname "${POD_BRIDGE}" snat to ${address} fully-random`,
    "fib saddr type != local accept",
    `${DESTINATION} @member-ports snat to ${address} fully-random`,
  ]);
}

/**
 * A flow that is masqueraded to a tunnel's port would receive the peer's tunnel packets as its replies. Dropping its
 * first packet leaves no conntrack entry, so a retransmission gets another port.
 */
function translatedSource(): string[] {
  const rule = `ip daddr @machines ${FROM_UDP_PORT} ct status snat ct direction original counter drop`;
  return chain("filter", "postrouting", "srcnat + 1", [rule], "translated");
}

/** Sets the source in each packet. NAT applies only to new flows, and the flow of a tunnel outlives an address. */
function ownTunnelSource({ address }: Perimeter): string[] {
  return chain("filter", "output", "raw", [
    `ip saddr != ${address} ip daddr @machines ${FROM_UDP_PORT} ip saddr set ${address}`,
  ]);
}

/** Runs before DNAT. Pod traffic between machines uses a tunnel, so the ranges occur on no other interface. */
function prerouting({ hidden, allowed, serviceCidr }: Perimeter): string[] {
  return chain("filter", "prerouting", "raw", [
    ...FROM_INSIDE,
    `ip saddr ${allowed.podCidr} counter drop`,
    `ip daddr { ${allowed.podCidr}, ${serviceCidr} } counter drop`,
    // Linux accepts a packet for any of its addresses on any interface.
    ...Array.from(hidden, ([name, addresses]) => `iifname "${name}" ip daddr { ${addresses.join(", ")} } counter drop`),
  ]);
}

/** A node turns forwarding on for all interfaces. The owner's containers, virtual machines and VPNs keep using it. */
function forward({ uplinks }: Perimeter): string[] {
  return chain("filter", "forward", "filter - 1", [
    // This includes replies: a peer's flow to a pod can have one of these as its source port.
    `iifname ${INSIDE} ip daddr @machines ${TO_UDP_PORT} counter drop`,
    ...FROM_INSIDE,
    "ct direction reply accept",
    "ct state related accept",
    // A host port on 127.0.0.1 is translated before the kernel would discard that destination.
    "ct status dnat ct original ip daddr != 127.0.0.0/8 accept",
    `ip daddr @machines ${FROM_METRICS_CLIENT}`,
    // Docker would masquerade these connections to the address of a member.
    `ip saddr != @machines ip daddr @machines ${DESTINATION} @member-ports counter drop`,
    "ip saddr @routed accept",
    "ip daddr @routed accept",
    'meta iifkind { "ppp", "tun", "wireguard", "xfrm" } accept',
    // With br_netfilter, frames between the ports of one bridge also pass this chain.
    ...uplinks.map((name) => `iifname "${name}" oifname != "${name}" counter drop`),
    'meta iifkind "bridge" accept',
    "counter drop",
  ]);
}
