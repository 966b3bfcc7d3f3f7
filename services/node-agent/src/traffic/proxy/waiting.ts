/**
 * Makes new TCP connections wait for the next pod of a Service. The rules drop each SYN, which the client then repeats.
 * So no connection is accepted before a pod does it, and addresses and NetworkPolicies apply as at any other time.
 */
import type { Pod } from "@trireme/api";
import { MAX_WAIT_SECONDS } from "@trireme/contracts";
import type { NftChain, NftSet } from "../network/nft-table.ts";
import { PROXY_GID } from "../network/sources.ts";
import type { PortRule } from "./service-rules.ts";

/** Connections to one Service on one node, during one wait. The rules of the Service apply to further ones at once. */
export const MAX_WAITING_CONNECTIONS = 16_384;

const LINEAR_SYNS = "net.ipv4.tcp_syn_linear_timeouts";

/**
 * Returns a shell command for the network namespace of a pod. Its TCP then repeats a SYN each second during a whole wait,
 * and not at doubling intervals, of which one spans the seconds 19 to 35. Linux has the parameter since 6.5.
 */
export function repeatSynsCommand({ spec }: Pod): string {
  if (spec.securityContext?.sysctls?.some(({ name }) => name === LINEAR_SYNS)) return "true";
  const file = `/proc/sys/${LINEAR_SYNS.replaceAll(".", "/")}`;
  return `if test -e ${file}; then echo ${MAX_WAIT_SECONDS} >${file}; fi`;
}

const CLIENT = "ip saddr . tcp sport";

export const waitChainOf = ({ clusterIP }: PortRule): string => `wait/${clusterIP}`;

const setsOf = ({ clusterIP }: PortRule) => ({ waiting: `waiting/${clusterIP}`, seen: `seen/${clusterIP}` });

/** Returns the sets by which the kernel ends the wait of each connection, even if the agent or the controller is down. */
export function waitSets(rule: PortRule): [string, NftSet][] {
  if (rule.wait === undefined) return [];
  const { seen, waiting } = setsOf(rule);
  const type = `type ipv4_addr . inet_service; size ${MAX_WAITING_CONNECTIONS};`;
  const set = (definition: string): NftSet => ({ kind: "set", definition, elements: new Set() });
  return [
    [seen, set(`${type} flags dynamic;`)],
    [waiting, set(`${type} flags dynamic,timeout; timeout ${MAX_WAIT_SECONDS}s;`)],
  ];
}

/** Returns the chain that all ports of a Service share. It returns for a connection that does not wait. */
export function waitChains(rule: PortRule): [string, NftChain][] {
  if (rule.wait === undefined) return [];
  const { ownPods } = rule.wait;
  const { seen, waiting } = setsOf(rule);
  const rules = [
    "meta l4proto != tcp return",
    // The healthcheck of the next pod may connect to its own service.
    ...(ownPods.length === 0 ? [] : [`ip saddr { ${ownPods.join(", ")} } return`]),
    // The ingress proxy has its own limits, and opens a connection for each attempt.
    `meta skgid ${PROXY_GID} drop`,
    `${CLIENT} @${waiting} drop`,
    `${CLIENT} != @${seen} add @${seen} { ${CLIENT} } add @${waiting} { ${CLIENT} } drop`,
  ];
  return [[waitChainOf(rule), { rules }]];
}
