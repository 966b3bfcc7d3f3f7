import { createHash } from "node:crypto";
import { parseIpv4 } from "@trireme/api";
import type { NftChain, NftSet } from "../network/nft-table.ts";
import type { Target } from "./endpoints.ts";
import { type PortRule, allTargets } from "./service-rules.ts";

/**
 * ClientIP session affinity. Each target has an nftables set of client IPs. An entry expires `timeoutSeconds` after
 * that client's last connection.
 */

/** Maximum number of clients per target. Further clients get a random target for each connection. */
const MAX_CLIENTS = 65_535;
/** Maximum number of targets for set-based affinity, since each new connection is looked up in every target's set. */
const MAX_TARGETS = 100;

/** Returns the internal and external targets of a Service port, keyed by affinity set name. */
function targetsOf(rule: PortRule): Map<string, Target> {
  return new Map(allTargets(rule).map((target) => [setOf(rule, target), target]));
}

/** Whether the Service port tracks clients in affinity sets. Above MAX_TARGETS, affinity hashes the source IP. */
export function hasClients(rule: PortRule): boolean {
  return rule.affinitySeconds > 0 && targetsOf(rule).size <= MAX_TARGETS;
}

/** Returns the name of a target's affinity set. The name is stable across updates, so the set keeps its entries. */
function setOf({ key, protocol }: PortRule, { ip, port }: Target): string {
  const digest = createHash("sha256").update(`${key}/${protocol}/${ip}:${port}`).digest("hex");
  return `clients-${digest.slice(0, 16)}`;
}

/** Returns a Service port's affinity sets. The timeout is set in the rules, so changing it preserves the entries. */
export function clientSets(rule: PortRule): [string, NftSet][] {
  if (!hasClients(rule)) return [];
  const definition = `type ipv4_addr; size ${MAX_CLIENTS}; flags dynamic,timeout;`;
  return [...targetsOf(rule).keys()].map((name) => [name, { kind: "set", definition, elements: new Set() }]);
}

/** Returns one chain per target, which records the client in the affinity set and DNATs to that target. */
export function clientChains(rule: PortRule): [string, NftChain][] {
  if (!hasClients(rule)) return [];
  return [...targetsOf(rule)].map(([name, { ip, port }]) => {
    const update = `update @${name} { ip saddr timeout ${rule.affinitySeconds}s }`;
    return [`to-${name}`, { rules: [update, `meta l4proto ${rule.protocol} dnat to ${ip}:${port}`] }];
  });
}

/** Renders the statements that select the client's previous target, or a random target for a new client. */
export function selectByClient(rule: PortRule, targets: readonly Target[]): string[] {
  const names = targets.map((target) => setOf(rule, target));
  const any = names.map((name, index) => `${index} : goto to-${name}`).join(", ");
  return [
    ...names.map((name) => `ip saddr @${name} goto to-${name}`),
    `numgen random mod ${names.length} vmap { ${any} }`,
  ];
}

interface ListedSet {
  readonly name?: string;
  readonly elem?: readonly { readonly elem?: { readonly val?: unknown; readonly expires?: unknown } }[];
}

/** Renders the commands that restore affinity entries from `listing`, a JSON dump of the previous table. */
export function keepClients(table: string, listing: string, rules: readonly PortRule[]): string {
  const sets = new Map(
    rules.flatMap((rule) => clientSets(rule).map(([name]): [string, number] => [name, rule.affinitySeconds])),
  );
  const { nftables } = JSON.parse(listing) as { nftables: readonly { readonly set?: ListedSet }[] };
  return nftables
    .flatMap(({ set }) => {
      const seconds = sets.get(set?.name ?? "");
      if (seconds === undefined) return [];
      const clients = (set!.elem ?? []).flatMap(({ elem }) => {
        const ip = parseIpv4(elem?.val);
        const left = Math.min(Number(elem?.expires), seconds);
        return ip !== undefined && left >= 1 ? [`${ip} timeout ${seconds}s expires ${Math.floor(left)}s`] : [];
      });
      return clients.length === 0 ? [] : [`add element ip ${table} ${set!.name} { ${clients.join(", ")} }\n`];
    })
    .join("");
}
