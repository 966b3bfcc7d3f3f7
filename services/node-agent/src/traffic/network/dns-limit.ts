import type { Ipv4 } from "@trireme/api";
import { tryTool } from "@trireme/machine";
import { renderReplacement } from "./nft-table.ts";

/** The nftables table that limits DNS queries. It is separate, so that no other rule depends on `nft_limit`. */
export const DNS_TABLE = "trireme-dns";

/**
 * The rate of one client, whose responses would take about a whole core. The server shares its thread among the queries
 * that it reads, so the limit only has to keep the socket's buffer from overflowing.
 */
const RATE = "20000/second burst 1000 packets";

/** Limits the UDP queries of each client to the DNS server at `address`. Warns and returns false if it cannot. */
export async function limitDnsQueries(
  address: Ipv4,
  warn: (reason: string, message: string) => void,
  rate = RATE,
): Promise<boolean> {
  // If the set is full, further clients have no limit.
  const definition = "type ipv4_addr; size 65535; flags dynamic; timeout 10s;";
  const rules = [`ip daddr ${address} udp dport 53 update @clients { ip saddr limit rate over ${rate} } counter drop`];
  const commands = renderReplacement(DNS_TABLE, {
    sets: new Map([["clients", { kind: "set", definition, elements: new Set<string>() }]]),
    chains: new Map([["input", { hook: "type filter hook input priority filter", rules }]]),
  });
  if (await tryTool("nft", ["-f", "-"], commands)) return true;
  warn("DnsNotLimited", "Failed to limit DNS queries, so one pod can crowd out the others; run: modprobe nft_limit");
  return false;
}
