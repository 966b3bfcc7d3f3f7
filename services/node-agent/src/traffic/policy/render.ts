import { INGRESS_PORTS } from "@trireme/api";
import { HTTP_MARK, PROXY_GID } from "../network/sources.ts";
import { BRIDGE } from "../network/interfaces.ts";
import { type AddressSet, HTTP_CLIENTS, HTTP_PROXIES, LOCAL_PODS, type PolicyRules } from "./policy-rules.ts";

/** The nftables table that enforces NetworkPolicies. */
export const POLICY_TABLE = "trireme-policy";
const TABLE = `ip ${POLICY_TABLE}`;

const TYPES: Readonly<Record<AddressSet["type"], string>> = {
  address: "type ipv4_addr;",
  range: "type ipv4_addr; flags interval;",
  pair: "type ipv4_addr . ipv4_addr;",
  route: "type ipv4_addr . ipv4_addr . inet_service;",
};

/** The sets to which base chains refer. They are never deleted. */
const BASE_SETS = new Map([
  [LOCAL_PODS, TYPES.pair],
  [HTTP_CLIENTS, TYPES.route],
  [HTTP_PROXIES, TYPES.address],
]);

/** Maximum set elements per command, to bound the line length. */
const MAX_ELEMENTS = 1000;

/**
 * Ingress and egress use separate base chains, so that `accept` in one does not skip the other. `egress-input` filters
 * traffic from pods to the node itself. Of the traffic from the node to its pods, only that of the ingress proxy is
 * restricted.
 */
const BASE = [
  ...[...BASE_SETS].map(([name, type]) => `add set ${TABLE} ${name} { ${type} }`),
  `add map ${TABLE} ingress { type ipv4_addr : verdict; }`,
  `add map ${TABLE} egress { type ipv4_addr : verdict; }`,
  `add chain ${TABLE} deny`,
  // Reset established connections, but drop SYNs so that clients retry, e.g. until all nodes observe a new pod.
  `add rule ${TABLE} deny tcp flags & (syn | rst) == 0x0 reject with tcp reset`,
  `add rule ${TABLE} deny drop`,
  ...baseChain("egress", "forward", 1, "saddr", "ct original ip saddr"),
  ...baseChain("ingress", "forward", 2, "daddr", "ct reply ip saddr"),
  `add chain ${TABLE} broadcast`,
  `insert rule ${TABLE} ingress-forward oifname "${BRIDGE}" fib daddr type { broadcast, multicast } jump broadcast`,
  ...baseChain("egress", "input", 1, "saddr", "ct original ip saddr"),
  `add chain ${TABLE} ingress-output { type filter hook output priority 1; }`,
  `add rule ${TABLE} ingress-output meta skgid ${PROXY_GID} ct reply ip saddr vmap @ingress`,
  ...httpChains(),
];

/**
 * Marks the new connections that the Service rules may send to haproxy. Its listener receives no packet of any other
 * connection, so that a change of the policies also ends established ones.
 */
function httpChains(): string[] {
  const isAllowed = `meta l4proto tcp ct original ip saddr . ct original ip daddr . ct original proto-dst @${HTTP_CLIENTS}`;
  const atProxy = `meta l4proto tcp ct reply proto-src ${INGRESS_PORTS.http} ct reply ip saddr @${HTTP_PROXIES}`;
  return [
    `add chain ${TABLE} http-proxy`,
    `add rule ${TABLE} http-proxy ${isAllowed} accept`,
    `add rule ${TABLE} http-proxy tcp flags rst accept`,
    `add rule ${TABLE} http-proxy goto deny`,
    `add chain ${TABLE} http-prerouting { type filter hook prerouting priority mangle; }`,
    `add rule ${TABLE} http-prerouting ct state new iifname "${BRIDGE}" ${isAllowed} meta mark set meta mark or ${HTTP_MARK}`,
    // In the input hook, a reset would reach a bridged client with the translated address.
    ...["http-prerouting", "egress-input", "ingress-output"].map(
      (chain) => `insert rule ${TABLE} ${chain} ${atProxy} goto http-proxy`,
    ),
  ];
}

function baseChain(map: string, hook: string, priority: number, header: string, connection: string): string[] {
  const name = `${map}-${hook}`;
  return [
    `add chain ${TABLE} ${name} { type filter hook ${hook} priority ${priority}; }`,
    `add rule ${TABLE} ${name} ct state related meta l4proto icmp accept`,
    `add rule ${TABLE} ${name} ip saddr . ip daddr @${LOCAL_PODS} accept`,
    // These packets have no conntrack entry, so no policy rule matches them.
    `add rule ${TABLE} ${name} ct state invalid,untracked ip ${header} vmap @${map}`,
    `add rule ${TABLE} ${name} ${connection} vmap @${map}`,
  ];
}

/** Returns the commands that recreate the table with only its base sets and chains. */
export function renderBase(): string[] {
  return [`add table ${TABLE}`, `delete table ${TABLE}`, `add table ${TABLE}`, ...BASE];
}

/** Returns the commands that drop IPv6 pod traffic, since policies are enforced only for IPv4. */
export function renderIpv6(): string {
  const table = `ip6 ${POLICY_TABLE}`;
  const chains = ["forward", "input"].flatMap((hook) => [
    `add chain ${table} ${hook} { type filter hook ${hook} priority 1; }`,
    `add rule ${table} ${hook} iifname "${BRIDGE}" drop`,
  ]);
  return `${[`add table ${table}`, `delete table ${table}`, `add table ${table}`, ...chains].join("\n")}\n`;
}

/** Returns the commands that change the rules in the kernel from `before` to `after`. Pure. */
export function renderChanges(before: PolicyRules, after: PolicyRules): string[] {
  const newChains = [...after.chains].filter(([name]) => !before.chains.has(name));
  const oldChains = [...before.chains.keys()].filter((name) => !after.chains.has(name)).toReversed();
  const oldSets = [...before.sets.keys()].filter((name) => !after.sets.has(name));
  return [
    ...[...after.sets].flatMap(([name, set]) => changeSet(name, before.sets.get(name), set)),
    ...newChains.map(([name]) => `add chain ${TABLE} ${name}`),
    ...newChains.flatMap(([name, lines]) => lines.map((line) => `add rule ${TABLE} ${name} ${line}`)),
    ...changeMap("ingress", before.ingress, after.ingress),
    ...changeMap("egress", before.egress, after.egress),
    ...changeBroadcast(before.ingress.size > 0, after.ingress.size > 0),
    ...oldChains.map((name) => `delete chain ${TABLE} ${name}`),
    ...oldSets.map((name) => `${BASE_SETS.has(name) ? "flush" : "delete"} set ${TABLE} ${name}`),
  ];
}

/** The address of a broadcast or multicast packet names no pod, so it is dropped if it could reach an isolated one. */
function changeBroadcast(wasDropped: boolean, isDropped: boolean): string[] {
  if (wasDropped === isDropped) return [];
  return [isDropped ? `add rule ${TABLE} broadcast drop` : `flush chain ${TABLE} broadcast`];
}

function changeSet(name: string, before: AddressSet | undefined, after: AddressSet): string[] {
  const old = before?.elements ?? new Set<string>();
  const isNew = before === undefined && !BASE_SETS.has(name);
  return [
    ...(isNew ? [`add set ${TABLE} ${name} { ${TYPES[after.type]} }`] : []),
    ...elements(
      "delete",
      name,
      [...old].filter((one) => !after.elements.has(one)),
    ),
    ...elements(
      "add",
      name,
      [...after.elements].filter((one) => !old.has(one)),
    ),
  ];
}

function changeMap(name: string, before: ReadonlyMap<string, string>, after: ReadonlyMap<string, string>): string[] {
  const removed = [...before].flatMap(([address, chain]) => (after.get(address) === chain ? [] : [address]));
  const added = [...after].filter(([address, chain]) => before.get(address) !== chain);
  return [
    ...elements("delete", name, removed),
    ...elements(
      "add",
      name,
      added.map(([address, chain]) => `${address} : goto ${chain}`),
    ),
  ];
}

function elements(verb: "add" | "delete", name: string, list: readonly string[]): string[] {
  const out: string[] = [];
  for (let at = 0; at < list.length; at += MAX_ELEMENTS) {
    out.push(`${verb} element ${TABLE} ${name} { ${list.slice(at, at + MAX_ELEMENTS).join(", ")} }`);
  }
  return out;
}
