import { type Ipv4, VXLAN_PORT, ipv4Number } from "@trireme/api";
import { VXLAN } from "./interfaces.ts";

/** VXLAN network identifier. */
const VNI = 84;
/** Each source port takes a conntrack entry for each peer. By default, nearly every connection of a pod gets its own. */
const SOURCE_PORTS = "61000 61064";

/** Derives a node's VXLAN MAC address from its IP, so that nodes need not exchange MAC addresses. Pure. */
export function macOf(address: Ipv4): string {
  const hex = ipv4Number(address).toString(16).padStart(8, "0");
  return ["02", "54", ...hex.match(/../g)!].join(":");
}

/** Returns the `ip -batch` command that creates the VXLAN device. `address` is this node's IP. Pure. */
export function vxlanDevice(address: Ipv4): string {
  const tunnel = `type vxlan id ${VNI} local ${address} srcport ${SOURCE_PORTS} dstport ${VXLAN_PORT} nolearning`;
  return `link add ${VXLAN} address ${macOf(address)} ${tunnel}`;
}

/** Static entries on the VXLAN device, identified by peer node IP. */
export interface VxlanEntries {
  /** Neighbour entries, which replace ARP. */
  readonly neighbours: ReadonlySet<Ipv4>;
  /** Forwarding database (FDB) entries. */
  readonly forwarding: ReadonlySet<Ipv4>;
}

/** Returns the `ip -batch` and `bridge -batch` commands that sync the neighbour and FDB entries with `peers`. Pure. */
export function vxlanCommands(
  peers: readonly Ipv4[],
  { forwarding, neighbours }: VxlanEntries,
): { readonly ip: string[]; readonly bridge: string[] } {
  const wanted = new Set(peers);
  const stale = (present: ReadonlySet<Ipv4>): Ipv4[] => [...present].filter((address) => !wanted.has(address));
  const missing = (present: ReadonlySet<Ipv4>): Ipv4[] => [...wanted].filter((address) => !present.has(address));
  return {
    ip: [
      ...stale(neighbours).map((address) => `neigh del ${address} dev ${VXLAN}`),
      ...missing(neighbours).map((address) => `neigh replace ${address} lladdr ${macOf(address)} dev ${VXLAN}`),
    ],
    bridge: [
      ...stale(forwarding).map((address) => `fdb del ${macOf(address)} dev ${VXLAN} dst ${address}`),
      ...missing(forwarding).map((address) => `fdb replace ${macOf(address)} dev ${VXLAN} dst ${address}`),
    ],
  };
}
