/** Renders the maps and rules that select a target, and that reject requests which a backend may read differently. */
import type { IngressPlan, IngressRoute, UrlPath } from "@trireme/contracts";

/** The host pattern that matches the request. */
export const SITE = "var(txn.site)";

/** Returns the entries of the maps for {@link lookup}, by file name. */
export function routeMaps(plan: IngressPlan): [name: string, entries: string[]][] {
  return [
    ["exact.map", plan.routes.filter(({ isExact }) => isExact).map(exactEntry)],
    ["prefix.map", plan.routes.filter(({ isExact }) => !isExact).map(prefixEntry)],
    ["caseless.map", caselessEntries(plan)],
    ["regex.map", plan.regexRoutes.map(regexEntry)],
    ["ranks.map", rankEntries(plan)],
  ];
}

const exactEntry = ({ host, path, target }: IngressRoute): string => `${host}${path} ${target}`;

/** Both sides of the comparison end with a slash, so that `/a` matches `/ab` only if it is partial. */
const prefixKey = ({ host, isPartial, path }: IngressRoute): string => `${host}${isPartial ? path : withSlash(path)}`;

const prefixEntry = (route: IngressRoute): string => `${prefixKey(route)} ${route.target}`;

/** The lookahead ends the host, which an expression such as `/?.*` could otherwise extend to that of another tenant. */
const regexEntry = ({ host, rank, regex, target }: IngressPlan["regexRoutes"][number]): string =>
  `(?i)^${host.replaceAll(/[.*]/g, "[$&]")}(?=/)${regex} ${rank}|${target}`;

/**
 * Returns the ranks of the prefixes, for the hosts with regular expressions. They are in lower case, so that `/API/admin`
 * does not reach an open expression instead of the longer, restricted prefix.
 */
function rankEntries({ regexRoutes, routes }: IngressPlan): string[] {
  const ranks = new Map(regexRoutes.map(({ host }) => [`${host}/`, 0]));
  for (const route of routes.filter(({ host, isExact }) => !isExact && ranks.has(`${host}/`))) {
    const key = prefixKey(route).toLowerCase();
    ranks.set(key, Math.max(route.rank, ranks.get(key) ?? 0));
  }
  return [...ranks].map((entry) => entry.join(" "));
}

const withSlash = (path: UrlPath): string => (path.endsWith("/") ? path : `${path}/`);

/**
 * Returns the prefixes that match in either case. The other paths of their hosts have the target `-`, so that
 * `/API/admin` does not bypass the rules of `/api/admin`.
 */
function caselessEntries({ routes }: IngressPlan): string[] {
  const hosts = new Set(routes.flatMap(({ host, ignoresCase }) => (ignoresCase ? host : [])));
  const byKey = Map.groupBy(
    routes.filter(({ host }) => hosts.has(host)),
    (route) => prefixKey(route).toLowerCase(),
  );
  return [...byKey].map(([key, [route, other]]) => `${key} ${route?.ignoresCase && !other ? route.target : "-"}`);
}

/**
 * Rejects all but one plain host. Haproxy reads `closed:80,open` as `open`, and some backends as `closed`. It compares
 * the host of an absolute URL with the header, but not if that is missing, and it skips a user name.
 */
export const UNAMBIGUOUS_HOST = [
  "{ req.fhdr_cnt(host) gt 1 }",
  String.raw`{ req.fhdr_cnt(host) eq 1 } !{ req.fhdr(host) -m reg '^([\w.-]*|\[[0-9A-Fa-f:.]+\])(:[0-9]*)?$' }`,
  "{ req.fhdr_cnt(host) eq 0 } !{ url -m beg / * }",
  "{ url -m reg '^[^/]+//[^/]*@' }",
].map(
  (condition) =>
    `  http-request return status 400 content-type text/plain string "the host is invalid" if ${condition}`,
);

/**
 * Routes on the normalized path, so that `/x/../admin` is subject to the access rules of `/admin`. The backend still
 * receives the original path.
 */
export const NORMALIZED_PATH = [
  "  http-request set-var(txn.original) path",
  "  http-request normalize-uri percent-decode-unreserved",
  "  http-request set-var(txn.decoded) path",
  ...["path-strip-dot", "path-strip-dotdot full", "path-merge-slashes"].map(
    (step) => `  http-request normalize-uri ${step}`,
  ),
  "  http-request set-var(txn.path) path",
  "  http-request set-path %[var(txn.original)]",
];

/** Renders the rules that set a variable to the target for a path, if there is one. */
export function lookup(variable: string, path: string, condition = ""): string[] {
  const isOpen = `if !{ var(${variable}) -m found }${condition}`;
  // Only the hosts with regular expressions have ranks, so other hosts do not pay for the linear search.
  const hasRegex = `{ var(txn.rank) -m int ge 0 } !{ var(${variable}) -m found }${condition}`;
  return [SITE, "str(*)"]
    .flatMap((host) => [
      `set-var(${variable}) "${host},concat(,${path}),map_str(exact.map)" ${isOpen}`,
      `set-var(txn.rank) "${host},concat(,${path},/),lower,map_beg_int(ranks.map,-1)" ${isOpen}`,
      `set-var(txn.match) "${host},concat(,${path}),map_reg(regex.map,0)" if ${hasRegex}`,
      `set-var(${variable}) var(txn.match),field(2,|) if ${hasRegex} { var(txn.match),field(1,|),sub(txn.rank) gt 0 }`,
      `set-var(${variable}) "${host},concat(,${path},/),lower,map_beg(caseless.map)" ${isOpen}`,
      `unset-var(${variable}) if { var(${variable}) -m str -- - }`,
      `set-var(${variable}) "${host},concat(,${path},/),map_beg(prefix.map)" ${isOpen}`,
    ])
    .map((rule) => `  http-request ${rule}`);
}

export const AMBIGUOUS = '  http-request return status 400 content-type text/plain string "the path is ambiguous" if';

/**
 * Rejects a path that a backend may read as one of another target, whose access rules it would bypass. Backends differ:
 * some decode `%2F`, take a backslash for a slash, drop `;parameters`, merge slashes before they resolve `..`, or do
 * not resolve it.
 */
export const UNAMBIGUOUS_PATH = ((): string[] => {
  const hasParent = String.raw`{ var(txn.loose) -m reg '/\.\.(/|$)' }`;
  return [
    // Haproxy rejects a fragment itself only since the fix of CVE-2023-45539.
    `${AMBIGUOUS} { var(txn.original) -m sub '#' }`,
    String.raw`  http-request set-var(txn.loose) 'var(txn.decoded),regsub("%2f|%5c|\\\\",/,gi),regsub(";[^/]*",,g)'`,
    `${AMBIGUOUS} ${hasParent} !{ var(txn.loose),strcmp(txn.decoded) eq 0 }`,
    String.raw`${AMBIGUOUS} { var(txn.loose) -m reg '//(.*/)?\.\.(/|$)' }`,
    `  http-request set-var(txn.loose) 'var(txn.loose),regsub("/([.]?/)+",/,g)'`,
    ...lookup("txn.other", "txn.loose", " !{ var(txn.loose),strcmp(txn.path) eq 0 }"),
    `${AMBIGUOUS} { var(txn.other) -m found } !{ var(txn.other),strcmp(txn.target) eq 0 }`,
  ];
})();
