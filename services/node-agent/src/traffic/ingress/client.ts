/** Renders the rules that determine a request's client and scheme, and report them to the backend. */
import { type ClusterSettings, parseSourceRange } from "@trireme/contracts";
import { type Pool, addressShareRules } from "./shares.ts";

export type TrustSettings = Pick<ClusterSettings, "ingress.trusted-proxies" | "ingress.trusted-proxy-protocol">;

/** The client's address, which is not the peer's behind a trusted proxy. */
export const CLIENT = "var(txn.client)";
/** `http` or `https`, as the client used it. */
export const SCHEME = "var(txn.scheme)";

/** Maximum number of entries that are read from the end of `X-Forwarded-For`. */
const MAX_HOPS = 4;
/** A rule takes far more memory than a range, and haproxy accepts 64 words per line. */
const RANGES_PER_RULE = 40;

/** Splits ranges into groups of one address family that fit into a rule. */
const groupsOf = (ranges: readonly string[]): string[] =>
  [
    ...Map.groupBy(ranges, (range, index) => `${range.includes(":")} ${Math.floor(index / RANGES_PER_RULE)}`).values(),
  ].map((some) => some.join(" "));

/** Returns conditions of which one holds if the client is in one of the ranges. */
export function clientConditions(ranges: readonly string[] = []): string[] {
  // Haproxy maps an IPv4 client to ::ffff:0:0/96 before it compares it with an IPv6 range such as ::/0.
  return groupsOf(ranges).map(
    (some) => `{ ${CLIENT} -m ip ${some} }${some.includes(":") ? ` !{ ${CLIENT} -m ip 0.0.0.0/0 }` : ""}`,
  );
}

/** The headers that the proxy sets for all backends. */
const OWN_HEADERS = [
  ...["For", "Host", "Port", "Proto", "Scheme"].map((name) => `X-Forwarded-${name}`),
  "X-Real-IP",
  "X-Request-ID",
  "X-Scheme",
  "Content-Length",
  "Transfer-Encoding",
];

/** Renders a rule that removes other spellings of headers. CGI, WSGI and PHP read `X_Real_IP` as `X-Real-IP`. */
export function removeAliases(...names: readonly string[]): string {
  const exact = names.join("|").toLowerCase();
  return `http-request del-header '^(?!(${exact})$)(${exact.replaceAll(/[-_]/g, "[^a-z0-9]")})$' -m reg`;
}

/** The connections of each address. Haproxy keeps the entries that are in use. */
export const CLIENTS_SECTION = ["backend clients", "  stick-table type ipv6 size 20k expire 10s store conn_cur"];

/**
 * Renders the frontend's rules that share its `pool` among addresses, except those of trusted proxies, and that set
 * {@link CLIENT}, {@link SCHEME} and the headers about them.
 */
export function clientRules(settings: TrustSettings, pool: Pool): string[] {
  const groups = groupsOf(settings["ingress.trusted-proxies"].flatMap((text) => parseSourceRange(text) ?? []));
  const protocol = groups.length === 0 ? undefined : settings["ingress.trusted-proxy-protocol"];
  const unlessForwarded = (name: string): string =>
    protocol === "x-forwarded" ? ` unless trusted { req.hdr(${name}) -m found }` : "";
  return [
    ...groups.map((some) => `acl trusted src ${some}`),
    ...addressShareRules("clients", pool, groups.length === 0 ? "TRUE" : "!trusted"),
    ...(protocol === "proxy" ? ["tcp-request connection expect-proxy layer4 if trusted"] : []),
    "http-request set-var(txn.client) src",
    "http-request set-var(txn.scheme) ssl_fc,iif(https,http)",
    // The load balancer has terminated TLS.
    ...(protocol === "proxy"
      ? ["http-request set-var(txn.scheme) str(https) if { fc_rcvd_proxy } { dst_port 443 }"]
      : []),
    ...(protocol === "x-forwarded" ? forwardedRules(groups) : []),
    ...["X-Forwarded-For", "X-Real-IP"].map((name) => `http-request set-header ${name} %[${CLIENT}]`),
    ...["X-Forwarded-Proto", "X-Forwarded-Scheme", "X-Scheme"].map(
      (name) => `http-request set-header ${name} %[${SCHEME}]`,
    ),
    `http-request set-header X-Forwarded-Host %[req.hdr(host)]${unlessForwarded("x-forwarded-host")}`,
    `http-request set-header X-Forwarded-Port %[${SCHEME},length,sub(4),iif(443,80)]${unlessForwarded("x-forwarded-port")}`,
    `http-request set-header X-Request-ID %[uuid,regsub(-,,g)] unless { req.hdr(x-request-id) -m found }`,
    `http-request del-header Forwarded${unlessForwarded("forwarded")}`,
    removeAliases(...OWN_HEADERS),
    // CGI programs would take it for the variable HTTP_PROXY (CVE-2016-5385).
    "http-request del-header Proxy",
  ].map((line) => `  ${line}`);
}

/** The client is the last address in `X-Forwarded-For` that is not trusted. It can forge all entries before that. */
function forwardedRules(groups: readonly string[]): string[] {
  const hops = Array.from({ length: MAX_HOPS }, (_, index) => `req.hdr_ip(x-forwarded-for,-${index + 1})`);
  const names = hops.map((_, index) => `hop${index + 1}`);
  return [
    ...hops.slice(0, -1).flatMap((hop, index) => groups.map((some) => `acl ${names[index]} ${hop} ${some}`)),
    ...hops.map(
      (hop, index) => `http-request set-var(txn.client) ${hop} if ${["trusted", ...names.slice(0, index)].join(" ")}`,
    ),
    ...["http", "https"].map(
      (scheme) =>
        `http-request set-var(txn.scheme) str(${scheme}) if trusted { req.hdr(x-forwarded-proto,-1) -i ${scheme} }`,
    ),
  ];
}
