/**
 * An accept in one table cannot undo a drop in another. So Trireme marks its packets in a table of its own, and other
 * firewalls get two constant rules that accept the marks. Pure.
 */
import { CLUSTER_PORTS, type Ipv4, type Ipv4Cidr, MONITOR_PORT, type ProtocolPort } from "@trireme/api";
import { POD_BRIDGE, POD_INTERFACES } from "../machine.ts";
import { portSet, renderSet, renderTable } from "./nft.ts";

export const MARK_TABLE = "inet trireme-firewall";

/** Bits of the packet mark that Docker, the CNI plugins, Tailscale and wg-quick do not use. */
export const MARKS = {
  /** Traffic within the cluster. Accepted before the user's rules. */
  internal: 0x1000_0000,
  /** Connections from the outside to published ports, and from pods to the outside. The user's own denials apply. */
  external: 0x0200_0000,
} as const;

/** Packets carry the marks between these priorities: from after DNAT until after the usual filter chains. */
export const MARK_PRIORITY = { set: -90, clear: 1000 } as const;

/** The ports that machines and pods may reach on a machine. SSH is left to the user. */
export const OPEN_PORTS = CLUSTER_PORTS.filter(({ port }) => port !== 22);

/** The traffic that the firewalls of a machine must accept. */
export interface ClusterTraffic {
  readonly podCidr: Ipv4Cidr;
  readonly serviceCidr: Ipv4Cidr;
  /** Addresses of all servers and nodes. */
  readonly machines: readonly Ipv4[];
  /** Ports of Services that are reachable from the outside, and are translated to their endpoints. */
  readonly published: readonly ProtocolPort[];
  /** Ports on which the node itself listens for IPv4 clients from the outside. */
  readonly listeners: readonly ProtocolPort[];
}

/** Renders the transaction that replaces the table. */
export function renderMarks({ listeners, machines, podCidr, published, serviceCidr }: ClusterTraffic): string {
  const [internal, external] = [MARKS.internal, MARKS.external].map(
    (mark) => `meta mark set meta mark | ${mark} accept`,
  );
  const hooked = (hook: string, ...rules: string[]): string[] => [
    `chain mark-${hook} { type filter hook ${hook} priority ${MARK_PRIORITY.set};`,
    // IPv6 clients are not translated, so the user's denials of translated connections would not match them.
    "meta nfproto ipv6 accept",
    ...rules,
    "}",
    // A tunnel would pass the mark on to the packets that it carries.
    `chain clear-${hook} { type filter hook ${hook} priority ${MARK_PRIORITY.clear};`,
    `meta mark set meta mark & ${~(MARKS.internal | MARKS.external) >>> 0}`,
    "}",
  ];
  const fromPod = `iifname "${POD_BRIDGE}"`;
  const [toOpenPort, fromOpenPort] = ["dport", "sport"].map((field) => `meta l4proto . th ${field} @ports`);
  // Cluster IPs are not published, although a neighbour can route packets for them to this machine.
  const translated = `ct status dnat ct original ip daddr != ${serviceCidr}`;
  const toPublished = `${translated} meta l4proto { tcp, udp } meta l4proto . ct original proto-dst @published`;
  return renderTable(MARK_TABLE, [
    renderSet("machines", "ipv4_addr", machines),
    portSet("ports", OPEN_PORTS),
    portSet("published", published),
    portSet("listeners", listeners),
    ...hooked(
      "input",
      `ip saddr @machines ${toOpenPort} ${internal}`,
      // In a tunnel, the pings of monitors have addresses of the pod network.
      `ip saddr ${podCidr} udp dport ${MONITOR_PORT} ${internal}`,
      `${fromPod} ${toOpenPort} ${internal}`,
      `${fromPod} ct status dnat ${internal}`,
      `ct direction reply ip saddr ${podCidr} ${internal}`,
      `ct direction reply ip saddr @machines ${fromOpenPort} ${internal}`,
      `${toPublished} ${external}`,
      `meta l4proto . th dport @listeners ${external}`,
    ),
    ...hooked(
      "forward",
      `${fromPod} ip daddr ${podCidr} ${internal}`,
      `${fromPod} ip daddr @machines ${internal}`,
      // A packet that takes a detour around a broken link leaves through a tunnel.
      `oifname { ${POD_INTERFACES.map((name) => `"${name}"`).join(", ")} } ip saddr ${podCidr} ${internal}`,
      `ct direction reply ip saddr ${podCidr} ${internal}`,
      `ct direction reply ip daddr ${podCidr} ${internal}`,
      `${fromPod} ${external}`,
      `${translated} ip daddr ${podCidr} ${external}`,
      `${toPublished} ${external}`,
    ),
    ...hooked(
      "output",
      `ip daddr ${podCidr} ${internal}`,
      `ip daddr @machines ${toOpenPort} ${internal}`,
      `ct direction reply ip daddr @machines ${fromOpenPort} ${internal}`,
    ),
  ]);
}
