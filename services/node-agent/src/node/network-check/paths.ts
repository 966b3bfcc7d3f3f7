import type { Ipv4 } from "@trireme/api";
import type { FirewallChain, PathResult } from "@trireme/contracts";
import type { Attempt } from "./attempt.ts";
import { PROBE_PORT } from "./probe-pods.ts";

/** The nftables table that exists during a check. */
export const CHECK_TABLE = "trireme-check";

/** An address, or the reason why there is none. */
export type Destination = Ipv4 | { readonly skipped: string };

/** The addresses of a check. */
export interface Addresses {
  /** The probe pod that sends, the one that receives, and the client outside the cluster. */
  readonly pod: Ipv4;
  readonly target: Ipv4;
  readonly client: Ipv4;
  readonly node: Ipv4;
  /** The cluster IP of Service `default/kubernetes`. */
  readonly api: Ipv4;
  readonly ingress: Destination;
  /** The machine's nameserver. */
  readonly outside: Destination;
  /** The probe pods of other nodes, by node name. */
  readonly peers: ReadonlyMap<string, Destination>;
}

export interface Path {
  readonly name: string;
  readonly from: "pod" | "client";
  readonly to: Destination;
  readonly port: number;
  readonly query?: Attempt["query"];
}

/** A query that a nameserver answers by itself (RFC 6761, 6.3). Any response shows that it is reachable. */
export const OUTSIDE_QUERY = { name: "localhost", needsAnswer: false };

/** The port of the check's own Service and published port: discard. */
const TRANSLATED_PORT = 9;

/** Returns the paths to check. Pure. */
export function pathsOf({ api, ingress, node, outside, peers, target }: Addresses, dnsDomain: string): Path[] {
  const query = { name: `kubernetes.default.svc.${dnsDomain}`, needsAnswer: true };
  return [
    { name: "pod to pod", from: "pod", to: target, port: PROBE_PORT },
    ...[...peers].map(([peer, to]): Path => ({ name: `pod to pod on ${peer}`, from: "pod", to, port: PROBE_PORT })),
    { name: "pod to Service", from: "pod", to: api, port: TRANSLATED_PORT },
    { name: "pod to API", from: "pod", to: api, port: 443 },
    { name: "pod to DNS", from: "pod", to: node, port: 53, query },
    { name: "pod to outside", from: "pod", to: outside, port: 53, query: OUTSIDE_QUERY },
    { name: "client to published port", from: "client", to: node, port: TRANSLATED_PORT },
    { name: "client to Ingress", from: "client", to: ingress, port: 80 },
  ];
}

/** Describes the outcome of a path. `failure` is null if it works. Pure. */
export function resultOf({ name: path, port, to }: Path, failure: string | null | undefined): PathResult {
  if (typeof to !== "string") return { path, status: "skipped", message: to.skipped };
  if (failure === null) return { path, status: "passed", message: `${to}:${port} responds` };
  return { path, status: "failed", message: `${to}:${port}: ${failure}` };
}

/**
 * Renders the table of a check. It translates two ports to the target as the Service proxy would, and traces the
 * packets of the probes. All its rules match only their addresses. Pure.
 */
export function checkTable({ api, client, node, pod, target }: Addresses): string {
  const probes = `{ ${pod}, ${target}, ${client} }`;
  const trace = `ip saddr ${probes} meta nftrace set 1; ip daddr ${probes} meta nftrace set 1`;
  const translate = `tcp dport ${TRANSLATED_PORT} dnat to ${target}:${PROBE_PORT}`;
  return `table ip ${CHECK_TABLE} {
  chain trace-prerouting { type filter hook prerouting priority -350; ${trace}; }
  chain trace-output { type filter hook output priority -350; ${trace}; }
  chain nat-prerouting {
    type nat hook prerouting priority -102
    ip saddr ${pod} ip daddr ${api} ${translate}
    ip saddr ${client} ip daddr ${node} ${translate}
  }
}
`;
}

/** Returns the chains that dropped packets of these addresses, from the output of `nft monitor trace`. Pure. */
export function droppingChains(trace: string, addresses: readonly string[]): FirewallChain[] {
  const ours = new Set<string>();
  const chains = new Map<string, FirewallChain>();
  for (const line of trace.split("\n")) {
    const [, id = "", family = "", table = "", chain = "", rest = ""] =
      /^trace id (\w+) (\w+) ([\w./-]+) ([\w./-]+) (.*)$/.exec(line) ?? [];
    if (rest.startsWith("packet:") && addresses.some((address) => rest.includes(`addr ${address} `))) ours.add(id);
    if (ours.has(id) && /^policy drop|\(verdict drop\)\s*$/.test(rest)) {
      chains.set(`${family} ${table} ${chain}`, { family, table, chain });
    }
  }
  return [...chains.values()];
}
