/** Renders the limits for the requests of one client to one Ingress. */
import type { IngressOptions, IngressTarget } from "@trireme/contracts";
import { CLIENT, clientConditions } from "./client.ts";
import { byVersion } from "./process.ts";
import { dividedTables } from "./shares.ts";

const namespaceOf = (limitKey: string): string => limitKey.split(":")[0]!;

/** The tables take about 15 MB in total. A full one evicts its oldest entries, which resets their limits. */
export function limitSections(targets: readonly IngressTarget[]): string[] {
  const namespaces = targets.flatMap(({ limitKey }) => (limitKey === undefined ? [] : namespaceOf(limitKey)));
  const tables = (stored: string): string[] =>
    dividedTables("limits", namespaces, 100_000, `type binary len 20 expire 10m store conn_cur,${stored}`);
  return byVersion(tables("gpt(2)"), tables(`gpt0,gpc0_rate(${BURST_MULTIPLIER}s)`));
}

/** Times are in ticks of 10 µs, modulo 2^32 to fit the table. They wrap after 12 hours, long after an entry expires. */
const TICKS_PER_SECOND = 100_000;
const WRAP = `and(${2 ** 32 - 1})`;
/** The default of ingress-nginx. */
const BURST_MULTIPLIER = 5;
/** The fetch and the action of each bucket's field in the table. */
const FIRST = ["sc_get_gpt0(2)", "sc-set-gpt0(2)"] as const;
const SECOND = ["sc_get_gpt(1,2)", "sc-set-gpt(1,2)"] as const;

const requestRule = (rule: string): string => `  http-request ${rule}`;

/** Renders the rules of a backend. The status 503 is that of ingress-nginx. */
export function rateLimits(options: IngressOptions, key: string): string[] {
  const { burstMultiplier, maxConnections, requestsPerMinute, requestsPerSecond, unlimitedSources } = options;
  const isLimited = "!{ var(txn.unlimited) -m found }";
  const reject = `return status 503 content-type text/plain string "too many requests" if ${isLimited}`;
  // A leaky bucket (GCRA): the table has the time at which the bucket is empty. Rejected requests do not fill it.
  const bucket = ([emptyAt, setEmptyAt]: readonly [string, string], seconds: number, requests = 0): string[] => {
    if (requests === 0) return [];
    const cost = Math.max(1, Math.round((seconds * TICKS_PER_SECOND) / requests));
    const capacity = cost * requests * (burstMultiplier || BURST_MULTIPLIER);
    // A level that no request can have caused is a time in the past, or follows a step of the clock.
    const isEmpty = `{ ${emptyAt} eq 0 } || { var(txn.level) -m int gt ${capacity + cost + TICKS_PER_SECOND} }`;
    return [
      `set-var(txn.level) ${emptyAt},sub(txn.now),${WRAP}`,
      `set-var(txn.level) int(0) if ${isEmpty}`,
      `${reject} { var(txn.level) -m int gt ${capacity} }`,
      `${setEmptyAt} var(txn.level),add(txn.now),add(${cost}),${WRAP} if ${isLimited}`,
    ];
  };
  const rules = [
    ...clientConditions(unlimitedSources).map((matches) => `set-var(txn.unlimited) bool(1) if ${matches}`),
    // An IPv6 client has a whole /64. A trusted proxy may report an IPv4 client in the mapped form.
    `set-var(txn.counted) ${CLIENT},ipmask(32,64)`,
    `set-var(txn.counted) ${CLIENT} if { ${CLIENT} -m ip ::ffff:0:0/96 }`,
    `track-sc2 var(txn.counted),concat(@${key}),sha1 table limits.${namespaceOf(key)} if ${isLimited}`,
    ...(maxConnections ? [`${reject} { sc_conn_cur(2) gt ${maxConnections} }`] : []),
    `set-var(txn.now) date(0,us),div(${1_000_000 / TICKS_PER_SECOND})`,
    ...(requestsPerMinute ? bucket(FIRST, 60, requestsPerMinute) : bucket(FIRST, 1, requestsPerSecond)),
  ].map(requestRule);
  if (!requestsPerMinute || !requestsPerSecond) return rules;
  // The tables of haproxy 2.4 have a field for only one bucket, so a sliding window replaces the second.
  const window = [
    `${reject} { sc_gpc0_rate(2) ge ${requestsPerSecond * BURST_MULTIPLIER} }`,
    `sc-inc-gpc0(2) if ${isLimited}`,
  ];
  return [...rules, ...byVersion(bucket(SECOND, 1, requestsPerSecond).map(requestRule), window.map(requestRule))];
}
