import {
  type HeaderValue,
  type HostPattern,
  type IngressOptions,
  type IngressPlan,
  type IngressTarget,
  MAX_REQUEST_PATH,
  NO_INGRESS_TEXT,
  OTHER_HOSTS,
} from "@trireme/contracts";
import { balancedServers } from "./balancing.ts";
import { APR1_FILE, APR1_SCRIPT, type UserList, authentication, needsScript, userSections } from "./basic-auth.ts";
import { CLIENTS_SECTION, SCHEME, type TrustSettings, clientConditions, clientRules, removeAliases } from "./client.ts";
import { WORKER_SETTING, countingRules } from "./counters.ts";
import { AUTH_FILE, AUTH_SCRIPT, externalAuthentication } from "./external-auth.ts";
import { type InnerProxy, innerMap, innerSections } from "./inner-proxy.ts";
import { PROXY_GID } from "../network/sources.ts";
import { byVersion, digestOf, keepAlive, processSettings, textOf } from "./process.ts";
import { limitSections, rateLimits } from "./rate-limits.ts";
import { LOG_RULES, LOG_SETTINGS, RING_SECTION } from "./request-lines.ts";
import { AMBIGUOUS, NORMALIZED_PATH, SITE, UNAMBIGUOUS_HOST, UNAMBIGUOUS_PATH, lookup, routeMaps } from "./routing.ts";
import { BUSY, type Pool, shareRules } from "./shares.ts";
import { type ServerState, type Slots } from "./slots.ts";
import { type WebBackend, isWebTarget, webBackend } from "./web-interface.ts";
import { STICKY_MAP, stickyEntries, stickyRules } from "./sticky.ts";
import { backendRules, isWaitingTarget, waitingServers, withWaitingTarget } from "./waiting.ts";

/** Settings of the proxy itself, independent of any Ingress. */
export interface ProxyAddress {
  readonly address: string;
  readonly httpPort: number;
  readonly httpsPort: number;
  /** The published ports, 80 and 443, on which the proxy itself accepts IPv6 clients. */
  readonly ipv6Ports?: readonly number[];
  /** Directory of the configuration files and sockets. */
  readonly dir: string;
  /** The number of connections that the namespaces share. */
  readonly capacity: number;
  readonly trust: TrustSettings;
  /** Thumbprint of the cluster's ACME account. */
  readonly thumbprint?: string;
  /** The CA of the apiservers, as PEM. */
  readonly ca?: string;
  /** Set if Services have HTTP ports. */
  readonly inner?: InnerProxy | undefined;
}

/** A PEM-encoded certificate chain and private key. */
export interface CertificateFile {
  readonly pem: string;
  readonly hosts: readonly HostPattern[];
  /** Hosts with another certificate. Haproxy would prefer a wildcard with an EC key to their RSA keys. */
  readonly except?: readonly HostPattern[];
}

export interface ProxyFiles {
  /** Hash of the files, excluding endpoints other than those of sticky backends. */
  readonly version: string;
  /** Hash of the settings that require a reload to change. Haproxy reports it in `show info`. */
  readonly structure: string;
  /** File contents by file name. */
  readonly files: ReadonlyMap<string, string>;
}

/** Each takes two file descriptors. */
export const MAX_CONNECTIONS = 10_000;

export const CONFIG_FILE = "haproxy.cfg";
/** Haproxy's crt-list, which maps certificate files to hosts. The first entry is the default certificate. */
export const CERTIFICATE_LIST = "certificates.list";

/**
 * Limits an old worker's lifetime, in reloads and in time, while it serves long-lived connections such as WebSockets.
 */
const LIMITS = ["mworker-max-reloads 32", "hard-stop-after 1h"];

/**
 * Renders haproxy's configuration files. The first certificate is the default. Pure.
 *
 * User input reaches the plan only through parsers that reject haproxy's special characters.
 */
export function proxyFiles(
  plan: IngressPlan,
  slots: ServerState,
  certificates: readonly CertificateFile[],
  proxy: ProxyAddress,
  users: ReadonlyMap<string, UserList>,
): ProxyFiles {
  // Only apr1 hashes and external authentication need a haproxy with Lua.
  const scripts = new Map<string, string>();
  if (needsScript(users.values())) scripts.set(APR1_FILE, APR1_SCRIPT);
  if (plan.targets.some(({ authTarget }) => authTarget !== undefined)) scripts.set(AUTH_FILE, AUTH_SCRIPT);
  // Files are named by content hash, so a changed certificate can be added without a reload.
  const named = certificates.map((one) => ({ ...one, file: `${digestOf(one.pem)}.pem` }));
  // Without a filter, haproxy would serve a certificate for all names in it, which its owner chooses.
  const list = named.map(({ except = [], file, hosts }) =>
    [file, ...(hosts.length === 0 ? ["!*"] : hosts), ...except.map((host) => `!${host}`)].join(" "),
  );
  const automatic = plan.certificates.flatMap(({ host, isAutomatic }) => (isAutomatic ? [`${host} 1`] : []));
  const web = webBackend(plan, proxy.ca);
  const sticky = plan.targets.filter((one) => one.options.pinsClients && isServed(one, users.get(one.name)));
  const pinned = sticky.flatMap(({ name }) => stickyEntries(name, slots.get(name) ?? []));
  const files = new Map([
    ["hosts.map", textOf([...plan.hosts.keys()].map((host) => `${host} ${host}`))],
    ["tls.map", textOf([...plan.hosts].flatMap(([host, hasTls]) => (hasTls ? [`${host} 1`] : [])))],
    ...routeMaps(plan).map(([name, entries]) => [name, textOf(entries)] as const),
    // Haproxy loads a map only if a rule references it.
    ...(challenges(proxy.thumbprint).length === 0 ? [] : [["acme.map", textOf(automatic)] as const]),
    ...(sticky.length === 0 ? [] : [[STICKY_MAP, textOf(pinned)] as const]),
    ...(proxy.inner === undefined ? [] : [innerMap(proxy.inner)]),
    ...scripts,
    ...(web === undefined ? [] : [web.file]),
    [CERTIFICATE_LIST, textOf(list)],
    ...named.map(({ file, pem }) => [file, pem] as const),
  ]);
  const pool = { capacity: proxy.capacity, frontends: proxy.inner === undefined ? ["ingress"] : ["ingress", "inner"] };
  const configOf = (structure: string, state: (name: string) => Slots): string =>
    textOf([
      ...globalSection(structure, proxy, [...scripts.keys()]),
      ...userSections(users.values()),
      ...limitSections(plan.targets),
      ...CLIENTS_SECTION,
      ...RING_SECTION,
      ...frontend(proxy, pool),
      ...plan.targets.flatMap((target) =>
        withWaitingTarget(target).flatMap((one) =>
          backend(one, state, users.get(target.name), isWebTarget(target) ? web : undefined),
        ),
      ),
      ...(proxy.inner === undefined ? [] : innerSections(proxy.inner, pool, state)),
    ]);
  const withoutEndpoints = configOf("", (name) => (slots.get(name) ?? []).map(() => undefined));
  const structure = digestOf([withoutEndpoints, list[0], ...scripts.values()].join(""));
  const version = digestOf(JSON.stringify([withoutEndpoints, ...files]));
  files.set(
    CONFIG_FILE,
    configOf(structure, (name) => slots.get(name) ?? []),
  );
  return { version, structure, files };
}

function globalSection(structure: string, { dir }: ProxyAddress, scripts: readonly string[]): string[] {
  return [
    ...processSettings(dir, structure, PROXY_GID),
    WORKER_SETTING,
    // Required by normalize-uri.
    "  expose-experimental-directives",
    // Cap file descriptors, because haproxy reserves memory for every possible connection.
    ...byVersion([`  fd-hard-limit ${2 * MAX_CONNECTIONS}`], [`  maxconn ${MAX_CONNECTIONS}`, "  no strict-limits"]),
    // Messages may have 32 KiB of headers, as in ingress-nginx. The rest is for the headers that the proxy adds.
    "  tune.bufsize 45056",
    "  tune.maxrewrite 10240",
    "  tune.http.maxhdr 512",
    // Caps the buffers at about 400 MB. Idle connections have none.
    "  tune.buffers.limit 9000",
    ...scripts.map((file) => `  lua-load ${file}`),
    ...LIMITS.map((line) => `  ${line}`),
    "  ssl-default-bind-options ssl-min-ver TLSv1.2 no-tls-tickets",
    "defaults",
    "  mode http",
    "  timeout connect 2s",
    "  timeout client 60s",
    "  timeout server 60s",
    "  timeout tunnel 1h",
    "  timeout http-request 15s",
    "  timeout http-keep-alive 60s",
    ...keepAlive("srvtcpka"),
    // Ends a request when its visitor closes the connection. Set only in a backend, it misses HTTP/1 in haproxy 2.6.
    "  option abortonclose",
    "  retries 3",
    "  option redispatch 1",
    // A server may close a keep-alive connection while a request is in flight.
    "  retry-on conn-failure empty-response",
    // A reload must not close a keep-alive connection while a client sends a request.
    ...byVersion(["  option idle-close-on-response"]),
  ];
}

const HOST = "var(txn.host)";
const TARGET = "var(txn.target)";

/**
 * Renders the frontend, which selects a backend by host (exact, then wildcard) and then by path (exact, then longest
 * prefix or expression). Unmatched requests fall back to rules without a host and, for unknown hosts, to the default backend.
 */
function frontend(proxy: ProxyAddress, pool: Pool): string[] {
  const { address, httpPort, httpsPort, ipv6Ports = [], thumbprint, trust } = proxy;
  const tls = `ssl crt-list ${CERTIFICATE_LIST} alpn h2,http/1.1`;
  const unless = (name: string): string => `if !{ ${name} -m found }`;
  return [
    "frontend ingress",
    `  bind ${address}:${httpPort}`,
    `  bind ${address}:${httpsPort} ${tls}`,
    ...ipv6Ports.map((port) => `  bind [::]:${port} v6only${port === 443 ? ` ${tls}` : ""}`),
    "  option socket-stats",
    ...LOG_SETTINGS,
    // For each namespace, the requests in progress and the rate of password checks.
    "  stick-table type string len 64 size 20k expire 1m store conn_cur,gpc0_rate(10s)",
    ...clientRules(trust, pool),
    ...UNAMBIGUOUS_HOST,
    `  http-request return status 414 content-type text/plain string "the path is too long" if { path,length gt ${MAX_REQUEST_PATH} }`,
    `  http-request set-var(txn.host) 'req.hdr(host),regsub(":[0-9]*$",),lower,rtrim(.)'`,
    ...challenges(thumbprint),
    ...NORMALIZED_PATH,
    `  http-request set-var(txn.site) ${HOST},map_str(hosts.map)`,
    `  http-request set-var(txn.site) "${HOST},regsub('^[^.]*','*'),map_str(hosts.map)" ${unless(SITE)}`,
    `  http-request set-var(txn.site) str(*) ${unless(SITE)}`,
    `  http-request set-var(txn.tls) ${SITE},map_str(tls.map)`,
    ...lookup("txn.target", "txn.path"),
    `  http-request set-var(txn.target) str(${OTHER_HOSTS}/),map_beg(prefix.map) ${unless(TARGET)} { ${SITE} -m str * }`,
    `  http-request return status 404 content-type text/plain string "${NO_INGRESS_TEXT}" ${unless(TARGET)}`,
    ...UNAMBIGUOUS_PATH,
    ...shareRules(`${TARGET},field(1,:)`, "ingress", pool, BUSY).map((rule) => `  http-request ${rule}`),
    ...backendRules(TARGET),
  ];
}

/** Renders the rules that answer HTTP-01 challenges for hosts with ACME certificates. */
function challenges(thumbprint = ""): string[] {
  if (!/^[\w-]{43}$/.test(thumbprint)) return [];
  const condition = String.raw`if { path -m reg ^/\.well-known/acme-challenge/[A-Za-z0-9_-]+$ } { ${HOST},map_str(acme.map) -m found }`;
  const text = `lf-string %[path,field(4,/)].${thumbprint}`;
  return [`  http-request return status 200 content-type text/plain ${text} ${condition}`];
}

const SERVER_OPTIONS: Readonly<Record<NonNullable<IngressOptions["protocol"]>, string>> = {
  HTTP: "",
  // As in ingress-nginx, backend certificates are not verified, since they rarely match a known host name.
  HTTPS: " ssl verify none",
  GRPC: " proto h2",
  GRPCS: " ssl verify none alpn h2",
};

const isServed = ({ backend, options }: IngressTarget, users: UserList | undefined): boolean =>
  backend !== undefined && (options.authSecret === undefined || users !== undefined);

function backend(
  target: IngressTarget,
  slotsOf: (name: string) => Slots,
  users: UserList | undefined,
  web?: WebBackend,
): string[] {
  const { authTarget, backend: served, limitKey, name, options } = target;
  if (served === undefined || !isServed(target, users)) {
    const text = `string "the ${served === undefined ? "Service" : "auth-secret"} of this Ingress is not available"`;
    return [
      `backend ${name}`,
      ...access(options),
      ...locations(options),
      ...countingRules(target.service),
      `  http-request return status 503 content-type text/plain ${text}`,
    ];
  }
  const serverOptions = web?.serverOptions ?? SERVER_OPTIONS[options.protocol ?? "HTTP"];
  return [
    `backend ${name}`,
    ...access(options),
    ...redirect(options),
    ...(web?.rules ?? []),
    ...locations(options),
    ...cors(options),
    ...ownHeaders(options).map((name) => `  ${removeAliases(name)}`),
    ...(limitKey === undefined ? [] : rateLimits(options, limitKey)),
    ...(users === undefined ? [] : authentication(users, options.authRealm ?? "Authentication required")),
    ...(authTarget === undefined ? [] : externalAuthentication(options, authTarget, slotsOf(authTarget).length)),
    ...requestHeaders(options),
    ...customHeaders("http-request", options.requestHeaders),
    ...customHeaders("http-after-response", options.responseHeaders),
    ...(options.compresses ? COMPRESSION : []),
    ...timeouts(options),
    ...cookie(options),
    ...rewrite(target),
    ...countingRules(target.service),
    ...(target.service === undefined ? [] : LOG_RULES),
    ...(options.pinsClients ? stickyRules(name, target.service) : []),
    ...(isWaitingTarget(target)
      ? waitingServers(slotsOf(name), serverOptions)
      : balancedServers(served.service, slotsOf(name), serverOptions)),
  ];
}

function access({ deniedSources = [], maxBodyBytes = 0, sources }: IngressOptions): string[] {
  return [
    ...clientConditions(deniedSources).map((matches) => `  http-request deny status 403 if ${matches}`),
    ...clientConditions(sources).map((matches) => `  http-request set-var(txn.allowed) bool(1) if ${matches}`),
    ...(sources === undefined ? [] : ["  http-request deny status 403 unless { var(txn.allowed) -m found }"]),
    ...(maxBodyBytes === 0
      ? []
      : [`  http-request deny status 413 if { req.hdr_val(content-length) gt ${maxBodyBytes} }`]),
  ];
}

function redirect({ redirectsAll = false, redirectsTls = true }: IngressOptions): string[] {
  if (!redirectsAll && !redirectsTls) return [];
  const condition = redirectsAll ? "" : " { var(txn.tls) -m found }";
  return [`  http-request redirect prefix https://%[${HOST}] code 308 if { ${SCHEME} -m str http }${condition}`];
}

/** Quotes a value for use in a log-format argument, escaping `%`. */
const quoted = (value: string): string => `'${value.replaceAll("%", "%%").replaceAll("'", String.raw`'\''`)}'`;

function locations({ appRoot, permanentCode = 301, redirect: to, temporalCode = 302 }: IngressOptions): string[] {
  const code = to?.code === 301 ? permanentCode : temporalCode;
  const rule = "  http-request redirect location";
  return [
    ...(appRoot === undefined ? [] : [`${rule} ${quoted(appRoot)} code 302 if { path / }`]),
    ...(to === undefined ? [] : [`${rule} ${quoted(to.url)}${to.keepsPath ? "%[pathq]" : ""} code ${code}`]),
  ];
}

/** Returns the request headers that an Ingress sets or removes. */
function ownHeaders(options: IngressOptions): string[] {
  const prefix = options.forwardedPrefix === undefined ? [] : ["X-Forwarded-Prefix"];
  return [...prefix, ...(options.authHeaders ?? []), ...(options.requestHeaders ?? []).map(({ name }) => name)];
}

function requestHeaders({ forwardedPrefix, upstreamHost }: IngressOptions): string[] {
  return Object.entries({ Host: upstreamHost, "X-Forwarded-Prefix": forwardedPrefix }).flatMap(([name, value]) =>
    value === undefined ? [] : [`  http-request set-header ${name} ${quoted(value)}`],
  );
}

function customHeaders(rule: string, headers: IngressOptions["requestHeaders"] = []): string[] {
  return headers.map(({ name, value }) =>
    value === "" ? `  ${rule} del-header ${name}` : `  ${rule} set-header ${name} ${quoted(value)}`,
  );
}

/** Types match as prefixes. Event streams are omitted, because compression would delay their events. */
const COMPRESSION = [
  "  compression algo gzip",
  "  compression type text/html text/plain text/css text/csv text/javascript text/xml image/svg+xml",
  "  compression type application/json application/javascript application/xml application/wasm",
];

/** The same CORS defaults as ingress-nginx. */
const CORS_METHODS = "GET, PUT, POST, DELETE, PATCH, OPTIONS" as HeaderValue;
const CORS_HEADERS =
  "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization" as HeaderValue;
const CORS_SECONDS = 1_728_000;

function cors(options: IngressOptions): string[] {
  if (!options.hasCors) return [];
  const pattern = options.corsOrigins
    ?.map((origin) => origin.replaceAll(".", "[.]").replace("*", "[a-z0-9-]+"))
    .join("|");
  const origin =
    pattern === undefined ? "str(*)" : `req.fhdr(origin) if { req.fhdr(origin) -i -m reg '^(${pattern})$' }`;
  const headers = [
    "Allow-Origin %[var(txn.origin)]",
    `Allow-Methods ${quoted(options.corsMethods ?? CORS_METHODS)}`,
    `Allow-Headers ${quoted(options.corsHeaders ?? CORS_HEADERS)}`,
    `Max-Age ${options.corsSeconds ?? CORS_SECONDS}`,
    ...(options.corsCredentials === false ? [] : ["Allow-Credentials true"]),
    ...(options.corsExposedHeaders === undefined ? [] : [`Expose-Headers ${quoted(options.corsExposedHeaders)}`]),
  ];
  return [
    ...(pattern === "" ? [] : [`  http-request set-var(txn.origin) ${origin}`]),
    "  http-request return status 204 if METH_OPTIONS",
    ...headers.map((one) => `  http-after-response set-header Access-Control-${one} if { var(txn.origin) -m found }`),
    ...(pattern === undefined ? [] : ["  http-after-response add-header Vary Origin"]),
  ];
}

function timeouts({ connectSeconds, readSeconds, sendSeconds }: IngressOptions): string[] {
  const response = Math.max(readSeconds ?? 0, sendSeconds ?? 0);
  return [
    ...(connectSeconds === undefined ? [] : [`  timeout connect ${connectSeconds}s`]),
    ...(response === 0 ? [] : [`  timeout server ${response}s`, `  timeout tunnel ${Math.max(response, 3600)}s`]),
  ];
}

/** The name that ingress-nginx uses. */
const DEFAULT_COOKIE = "INGRESSCOOKIE";

/** Renders cookie affinity. The cookie value depends only on the endpoint, so it is valid on every node. */
function cookie({ cookieName, cookieSeconds, isSticky = false }: IngressOptions): string[] {
  if (!isSticky) return [];
  const life = cookieSeconds === undefined ? "" : ` attr "Max-Age=${cookieSeconds}"`;
  return [
    "  dynamic-cookie-key ingress",
    `  cookie ${cookieName ?? DEFAULT_COOKIE} insert indirect nocache httponly dynamic${life}`,
  ];
}

/** Renders a rewrite with the groups of a regular expression. */
function regexRewrite(regex: string, template: string): string[] {
  const replacement = template.replaceAll("$", "\\");
  return [
    "  http-request set-path %[var(txn.path)]",
    `  http-request replace-path '(?i)^${regex}' '${template.startsWith("/") ? "" : "/"}${replacement}'`,
    ...(template.startsWith("/") ? [] : [String.raw`  http-request replace-path '^/(/.*)' '\1'`]),
    // A group may start within a segment: `/api(.*)` and `/v1/$1` would turn `/api../x` into `/v1/../x`.
    String.raw`${AMBIGUOUS} { path -i -m reg '(/|%2f|%5c|\\)\.\.(/|%2f|%5c|\\|;|$)' }`,
  ];
}

function rewrite({ options: { hasPartialPaths, rewrite: target }, prefix, regex }: IngressTarget): string[] {
  if (target === undefined) return [];
  if (regex !== undefined)
    return regexRewrite(regex, target.path + (target.group === undefined ? "" : `$${target.group}`));
  if (target.group === undefined || prefix === undefined) {
    // Without an expression, all groups are empty.
    return [`  http-request set-path ${target.path.replaceAll(/\$\d/g, "").replace(/^(?!\/)/, "/")}`];
  }
  // The captured remainder of the path starts after the prefix and the slash that follows it, if any.
  const start = prefix.replace(/\/$/, "").length;
  const rest = `var(txn.path),bytes(${start})`;
  const rule = `  http-request set-path ${target.path}%[${rest},regsub(^/,)]`;
  if (!hasPartialPaths || target.path === "/") return [rule];
  // A remainder that continues the prefix's last segment gets no slash, or `/apiadmin` would bypass the rules of `/api/admin`.
  return [rule, `  http-request set-path ${target.path.replace(/\/$/, "")}%[${rest}] if { ${rest} -m reg ^[^/] }`];
}
