import type { Ipv4, Ipv4Cidr, Node, WireguardKey } from "@trireme/api";
import {
  WIREGUARD_KEY,
  formatIpv4,
  internalIpv4,
  ipv4Bounds,
  parseIpv4,
  parseIpv4Cidr,
  parseWireguardKey,
} from "@trireme/api";
import { type Tunnel, VXLAN, WIREGUARD } from "./interfaces.ts";

/** Another node and its pod CIDR. */
export interface Peer {
  readonly cidr: Ipv4Cidr;
  readonly address: Ipv4;
  /** WireGuard public key. Absent until the node publishes it. */
  readonly key?: WireguardKey;
  /** The address of the peer that forwards the packets for `cidr` while the link to this peer is broken. */
  readonly via?: Ipv4;
}

/** A network interface of this machine. */
export interface Link {
  readonly name: string;
  readonly mac: string;
  readonly mtu: number;
  readonly isUp: boolean;
  readonly addresses: readonly Ipv4[];
}

export interface TunnelPlan {
  readonly device: Tunnel;
  readonly peers: readonly Peer[];
  readonly mtu: number;
  /** Address of the tunnel device. Host traffic uses it as the source, so that replies return through the tunnel. */
  readonly source: Ipv4;
}

/** How this node reaches the pods of other nodes. */
export interface Paths {
  /** Absent on a cluster's only node, which therefore needs no tunnel support in its kernel. */
  readonly tunnel?: TunnelPlan;
  readonly podMtu: number;
}

/**
 * WireGuard adds 60 bytes to a packet, and VXLAN 50. A running pod keeps its MTU, so all pods leave room for the larger
 * overhead: a second node or encryption can come later.
 */
const OVERHEAD_BYTES = 60;

const DEFAULT_MTU = 1500;

/**
 * Returns the other nodes that have a pod CIDR. To stop a node from hijacking traffic, ignores a CIDR that overlaps
 * this node's or an older node's, and a WireGuard key that an older node already uses. Pure.
 */
export function peersOf(nodes: readonly Node[], self: string): Peer[] {
  const isSelf = (node: Node): boolean => node.metadata.name === self;
  const age = ({ metadata }: Node): string => `${metadata.creationTimestamp ?? ""} ${metadata.name}`;
  const others = nodes.filter((node) => !isSelf(node)).toSorted((a, b) => (age(a) < age(b) ? -1 : 1));
  const ranges: { readonly first: number; readonly last: number }[] = [];
  const keys = new Set<WireguardKey>();
  return [...nodes.filter(isSelf), ...others].flatMap((node) => {
    const address = internalIpv4(node);
    const cidr = parseIpv4Cidr(node.spec?.podCIDR);
    if (cidr === undefined) return [];
    const own = ipv4Bounds(cidr);
    if (ranges.some((range) => own.first <= range.last && range.first <= own.last)) return [];
    ranges.push(own);
    const key = parseWireguardKey(node.metadata.annotations?.[WIREGUARD_KEY]);
    const isNewKey = key !== undefined && !keys.has(key);
    if (isNewKey) keys.add(key);
    return isSelf(node) || address === undefined ? [] : [{ cidr, address, ...(isNewKey ? { key } : {}) }];
  });
}

export interface PathOptions {
  /** Name and address of this node. */
  readonly self: string;
  readonly address: string;
  readonly links: readonly Link[];
  readonly isEncrypted: boolean;
  /** For the address of each node behind a broken link, the address of a node that reaches both ends. */
  readonly detours?: ReadonlyMap<string, string> | undefined;
}

/** Decides the tunnel to the other nodes. Nodes of one subnet use it too: clouds drop foreign source addresses. Pure. */
export function decidePaths(nodes: readonly Node[], options: PathOptions): Paths {
  const { address, detours, isEncrypted, links, self } = options;
  const mtu = links.find((link) => link.addresses.some((own) => own === address))?.mtu ?? DEFAULT_MTU;
  const podMtu = mtu - OVERHEAD_BYTES;
  const direct = peersOf(nodes, self);
  const peers = direct.map((peer) => {
    const wanted = detours?.get(peer.address);
    const via = wanted && direct.find((one) => one.address === wanted)?.address;
    return via ? { ...peer, via } : peer;
  });
  const own = parseIpv4Cidr(nodes.find(({ metadata }) => metadata.name === self)?.spec?.podCIDR);
  if (own === undefined || peers.length === 0) return { podMtu };
  const device = isEncrypted ? WIREGUARD : VXLAN;
  return { tunnel: { device, peers, mtu: podMtu, source: tunnelSource(own) }, podMtu };
}

/** Returns the source IP for tunneled host traffic: the pod CIDR's network address, which no pod is assigned. */
export function tunnelSource(podCidr: Ipv4Cidr): Ipv4 {
  return formatIpv4(ipv4Bounds(podCidr).first);
}

/** Parses the output of `ip -j address show`. */
export function parseLinks(json: string): Link[] {
  interface Shown {
    readonly ifname?: string;
    readonly address?: string;
    readonly mtu?: number;
    readonly flags?: readonly string[];
    readonly addr_info?: readonly { readonly local?: string }[];
  }
  return (JSON.parse(json) as Shown[]).flatMap((link) => {
    const { address: mac = "", addr_info: shown = [], flags = [], ifname: name, mtu = DEFAULT_MTU } = link;
    if (name === undefined) return [];
    const addresses = shown.flatMap(({ local }) => parseIpv4(local) ?? []);
    return [{ name, mac, mtu, isUp: flags.includes("UP"), addresses }];
  });
}
