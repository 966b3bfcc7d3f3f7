import { type Ipv4, MONITOR_PORT, VXLAN_PORT } from "@trireme/api";
import type { Ranges } from "@trireme/machine";
import { BRIDGE, VXLAN, WIREGUARD } from "./interfaces.ts";
import { type NftChain, renderReplacement } from "./nft-table.ts";
import type { TunnelPlan } from "./paths.ts";

/** The nftables table that filters tunnel traffic. */
export const TUNNEL_TABLE = "trireme-tunnel";

/**
 * Renders the commands that replace the table. VXLAN packets are accepted only from nodes. With encryption, cross-node
 * pod traffic may only enter and leave through the WireGuard device. Pure.
 */
export function renderTunnelFilter(
  { device, peers }: TunnelPlan,
  address: Ipv4,
  { podCidr, serviceCidr }: Ranges,
): string {
  // At this priority, replies and connections to published ports still have the address of the node.
  const chain = (hook: string, ...rules: string[]): [string, NftChain] => [
    hook,
    { hook: `type filter hook ${hook} priority raw`, rules },
  ];
  const chains =
    device === VXLAN
      ? [
          chain(
            "input",
            `udp dport ${VXLAN_PORT} ip saddr != @peers drop`,
            // Check the destination too, since masqueraded Service traffic also has a node's source address.
            `udp dport ${VXLAN_PORT} ip daddr != ${address} drop`,
          ),
        ]
      : [
          chain(
            "prerouting",
            `iifname != "${WIREGUARD}" ip saddr @pods drop`,
            `iifname != { "${WIREGUARD}", "${BRIDGE}", "lo" } ip daddr { ${podCidr}, ${serviceCidr} } drop`,
          ),
          chain("postrouting", `oifname != "${WIREGUARD}" ip daddr @pods drop`),
        ];
  // The pings of monitors take no detour, so that the status still reports the broken link.
  const transit = chain("forward", `iifname "${device}" oifname "${device}" udp dport ${MONITOR_PORT} drop`);
  const set = (type: string, elements: readonly string[]) =>
    ({ kind: "set", definition: `type ${type};`, elements: new Set(elements) }) as const;
  const sets = {
    peers: set(
      "ipv4_addr",
      peers.map((peer) => peer.address),
    ),
    pods: set(
      "ipv4_addr; flags interval",
      peers.map((peer) => peer.cidr),
    ),
  };
  const table = { sets: new Map(Object.entries(sets)), chains: new Map([...chains, transit]) };
  return renderReplacement(TUNNEL_TABLE, table);
}
