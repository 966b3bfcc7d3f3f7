/** The routes that the settings of all reverse proxies are converted to. */
import { canonicalHost } from "@trireme/api";
import { NGINX_PREFIX, PROXY_PREFIX, parseHtpasswd, parseIngressOptions } from "@trireme/contracts";
import { checksum, dnsLabel } from "../../names.ts";
import type { Value } from "../../value.ts";
import type { Context, Service } from "../context.ts";
import { containerPorts } from "../ports.ts";
import type { Noted } from "../report.ts";

export interface Match {
  /** Empty for all hosts. */
  readonly host: string;
  readonly path: string;
  /** A partial prefix may end within a path segment. */
  readonly type: "exact" | "prefix" | "partial";
}

export interface Route extends Match {
  readonly scheme: "http" | "https";
  /** A route hides the routes with a lower priority that it covers. */
  readonly priority: number;
  /** The paths that the route does not hide. */
  readonly except?: readonly Match[];
  /** Undefined if the route only redirects. */
  readonly backend: { readonly service: Service; readonly port: number } | undefined;
  /** Replaces the matched part of the path. */
  readonly rewrite?: string | undefined;
  readonly redirectsToHttps?: boolean;
  /** Without `htpasswd`, the Secret is a stored one. */
  readonly users?: { readonly secret: string; readonly htpasswd?: string };
  /** The stored Secret with the certificate of the host. */
  readonly certificate?: string | undefined;
  readonly annotations: Readonly<Record<string, string>>;
  readonly origin: Origin;
}

/** The setting that defines a route or an option. */
export interface Origin {
  /** For example `router web`. */
  readonly name: string;
  readonly at: Value;
  /** The service whose labels or variables have the setting. Undefined for a proxy, and for `x-trireme.host`. */
  readonly owner?: Service | undefined;
  readonly note: (outcome: Noted, reason: string) => void;
}

export const HOST = /^(?:\*\.)?(?:[a-z\d](?:[a-z\d-]*[a-z\d])?\.)*[a-z](?:[a-z\d-]*[a-z\d])?$/;
/** The paths that can be rewritten. */
const PLAIN_PATH = /^\/[\w/.-]*$/;
const ALLOWLIST = `${NGINX_PREFIX}whitelist-source-range`;
export const REDIRECT_STATUSES = [301, 302, 303, 307, 308] as const;
export const PRIVATE_RANGES = ["127.0.0.0/8", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"];

export const withoutSlash = (path: string): string => path.replace(/(?<!\/)\/+$/, "");
export const listOf = (text = ""): string[] => text.split(",").flatMap((item) => item.trim() || []);

/** Returns a text that is equal for routes with the same restrictions, and empty for an open route. */
export const protectionOf = ({ annotations, users }: Route): string =>
  (annotations[ALLOWLIST] ?? "") + (users?.secret ?? "");

export const isRedirect = ({ annotations }: Pick<Route, "annotations">): boolean =>
  `${NGINX_PREFIX}permanent-redirect` in annotations || `${NGINX_PREFIX}temporal-redirect` in annotations;

/** Returns whether `outer` matches all paths of `inner`. */
export function coversPath(outer: Match, inner: Match): boolean {
  if (outer.type === "exact") return inner.type === "exact" && inner.path === outer.path;
  const shortest = inner.type === "partial" ? inner.path : `${inner.path}/`;
  return shortest.startsWith(outer.type === "partial" ? outer.path : `${withoutSlash(outer.path)}/`);
}

/** Fails for a restriction that the ingress proxy cannot enforce. */
export function refuse({ at, name }: Origin, reason: string, fix: string): never {
  return at.fail(`${name} would be open to everyone: ${reason}`, fix);
}

/** An image that is not built yet has no known architecture. */
export const isInspected = ({ image }: Service): boolean => image !== undefined && image.architectures.length > 0;

/** Returns the TCP ports that Docker would list for the container, lowest first. */
export function exposedPorts({ image, source }: Service): number[] {
  const all = [...containerPorts(source), ...(image?.ports ?? [])];
  return [...new Set(all.flatMap(({ port, protocol }) => (protocol === "TCP" ? port : [])))].toSorted((a, b) => a - b);
}

const qualified = (prefix: string, options: Readonly<Record<string, string | undefined>>): Record<string, string> =>
  Object.fromEntries(Object.entries(options).flatMap(([key, text]) => (text ? [[prefix + key, text]] : [])));

/** Adds annotations, which are those of ingress-nginx by default. Reports and omits them if one is invalid. */
export function withOptions(
  route: Route,
  options: Readonly<Record<string, string | undefined>>,
  prefix = NGINX_PREFIX,
): Route {
  const annotations = { ...route.annotations, ...qualified(prefix, options) };
  const [problem] = parseIngressOptions(annotations).ignored;
  if (problem === undefined) return { ...route, annotations };
  route.origin.note("ignored", problem);
  return route;
}

/** Redirects all requests to a URL, which may end with `$request_uri`. Only 307 and 308 keep the method and the body. */
export function withRedirect(route: Route, url: string, status: (typeof REDIRECT_STATUSES)[number]): Route {
  const key = status === 301 || status === 308 ? "permanent-redirect" : "temporal-redirect";
  return withOptions(route, {
    [key]: url.replace(/(?<=^https?:\/\/)[^/:?#$]+/, canonicalHost),
    [`${key}-code`]: String(status),
  });
}

/**
 * Balances new visitors, and keeps each with its pod by a cookie. By default, each backend has its own cookie, since
 * several may share a host.
 */
export function withStickiness({ project }: Context, route: Route, cookie?: string): Route {
  const name = cookie ?? `tri-${checksum([project.name, route.backend?.service.name, route.backend?.port])}`;
  return withOptions(route, { affinity: "cookie", "session-cookie-name": name });
}

export const compressed = (route: Route): Route => withOptions(route, { compression: "true" }, PROXY_PREFIX);

/** Sets headers. An empty value removes the header. */
export function withHeaders(
  route: Route,
  of: "request" | "response",
  headers: readonly (readonly [string, string])[],
): Route {
  const key = `${of}-headers`;
  return headers.reduce((result, [name, value]) => {
    const line = `${name}: ${value.replaceAll(/\s+/g, " ")}`.trim();
    const earlier = result.annotations[PROXY_PREFIX + key];
    return withOptions(result, { [key]: earlier === undefined ? line : `${earlier}\n${line}` }, PROXY_PREFIX);
  }, route);
}

export function withAllowlist(route: Route, ranges: readonly string[]): Route {
  const text = ranges.join(",");
  if (parseIngressOptions({ [ALLOWLIST]: text }).isUnsafe) {
    refuse(route.origin, `the allowlist "${text}" is invalid`, "list up to 250 addresses or ranges such as 10.0.0.0/8");
  }
  if ((route.annotations[ALLOWLIST] ?? text) !== text) refuse(route.origin, "it has two allowlists", "merge them");
  return { ...route, annotations: { ...route.annotations, [ALLOWLIST]: text } };
}

/** Adds basic authentication. `name` identifies the list of users within the project. */
export function withUsers(route: Route, name: string, htpasswd: string, realm = ""): Route {
  const problem = parseHtpasswd(htpasswd);
  if (typeof problem === "string") {
    const fix = "create each user with `htpasswd -nB NAME`; in a compose file, write each $ as $$";
    refuse(route.origin, `in ${name}, ${problem}`, fix);
  }
  const secret = `${dnsLabel(name)}.users-${checksum(name)}`;
  if ((route.users?.secret ?? secret) !== secret) refuse(route.origin, "it has two lists of users", "merge them");
  const required = qualified(NGINX_PREFIX, { "auth-type": "basic", "auth-secret": secret });
  const annotations = { ...route.annotations, ...required };
  return withOptions({ ...route, annotations, users: { secret, htpasswd } }, { "auth-realm": realm });
}

/** Replaces the matched part of the path. Fails rather than send the backend paths that it does not expect. */
export function rewritten(route: Route, rewrite: string): Route {
  const invalid = [route.path, rewrite].find((path) => !PLAIN_PATH.test(path));
  if (invalid === undefined) return { ...route, rewrite };
  const { at, name } = route.origin;
  return at.fail(`${name}: the path "${invalid}" cannot be rewritten`, "use letters, digits and / . _ - after a /");
}

/** Removes the first matching prefix. A prefix that only some requests have becomes a route of its own. */
export function stripPrefixes(route: Route, prefixes: readonly string[]): Route[] {
  const [prefix, ...others] = prefixes.map(withoutSlash).filter(Boolean);
  if (prefix === undefined) return [route];
  const current = route.rewrite ?? route.path;
  const strip = (one: Route, rest: string): Route =>
    withOptions(rewritten(one, rest.startsWith("/") ? rest : `/${rest}`), { "x-forwarded-prefix": prefix });
  if (current.startsWith(prefix)) return [strip(route, current.slice(prefix.length))];
  const base = withoutSlash(current);
  const isBelow = route.type !== "exact" && prefix.startsWith(`${base}/`);
  const below = { ...route, path: withoutSlash(route.path) + prefix.slice(base.length) };
  return [...(isBelow ? [strip(below, "/")] : []), ...stripPrefixes(route, others)];
}
