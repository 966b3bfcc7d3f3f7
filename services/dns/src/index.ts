/**
 * Cluster DNS: one process per node.
 *
 * Run main.ts in the node's network namespace with permission to bind port 53. Pods must use their own node as the
 * primary nameserver and another node as the fallback.
 */
export { ClusterDns } from "./app.ts";
export { type DnsConfig, dnsFlags } from "./config.ts";
export { type Resolution, type Zone, buildZone, resolve } from "./zone.ts";
