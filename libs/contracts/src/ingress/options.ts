import { type Ipv4Cidr, type Ipv6Cidr, PROXY_PREFIX, ipv4RangeOf, ipv6RangeOf } from "@trireme/api";
import {
  type CookieName,
  type Header,
  type HeaderName,
  type HeaderValue,
  type Origin,
  type PathTemplate,
  type UrlTemplate,
  parseCookieName,
  parseHeader,
  parseHeaderValue,
  parseHostPattern,
  parseOrigin,
  parsePathTemplate,
  parseUrlTemplate,
} from "./text.ts";

export const NGINX_PREFIX = "nginx.ingress.kubernetes.io/";

/** A parsed `rewrite-target` annotation. */
export interface Rewrite {
  readonly path: PathTemplate;
  /** Regex capture group to append to `path`: 2 for `/v2/$2`. */
  readonly group?: 1 | 2;
}

/** A parsed `auth-url` annotation. */
interface AuthUrl {
  readonly service: string;
  readonly namespace: string;
  readonly port: number;
  readonly host: HeaderValue;
  /** Includes the query. */
  readonly path: HeaderValue;
}

/** Options parsed from the annotations of an Ingress. */
export interface IngressOptions {
  readonly protocol?: "HTTP" | "HTTPS" | "GRPC" | "GRPCS";
  readonly rewrite?: Rewrite;
  /** Whether `+` and `$` make a path a regular expression. Other metacharacters always do. */
  readonly usesRegex?: boolean;
  /** Whether to redirect HTTP to HTTPS for hosts that have TLS configured. Defaults to true. */
  readonly redirectsTls?: boolean;
  /** Whether to redirect HTTP to HTTPS even for hosts without TLS configured. */
  readonly redirectsAll?: boolean;
  readonly connectSeconds?: number;
  readonly readSeconds?: number;
  readonly sendSeconds?: number;
  /** Maximum `Content-Length`. */
  readonly maxBodyBytes?: number;
  /** Allowlist of client source ranges. */
  readonly sources?: readonly (Ipv4Cidr | Ipv6Cidr)[];
  /** Whether cookie-based session affinity is enabled. */
  readonly isSticky?: boolean;
  readonly cookieName?: CookieName;
  readonly cookieSeconds?: number;
  /** Whether a client stays with one pod even if it returns no cookies. */
  readonly pinsClients?: boolean;
  readonly deniedSources?: readonly (Ipv4Cidr | Ipv6Cidr)[];
  /** Redirects all requests. With `keepsPath`, the request's path and query are appended to the URL. */
  readonly redirect?: { readonly url: HeaderValue; readonly code: 301 | 302; readonly keepsPath: boolean };
  readonly permanentCode?: number;
  readonly temporalCode?: number;
  /** Redirect target for requests to `/`. */
  readonly appRoot?: HeaderValue;
  readonly upstreamHost?: HeaderValue;
  readonly forwardedPrefix?: HeaderValue;
  readonly hasCors?: boolean;
  /** Allowed CORS origins. Default: any origin. */
  readonly corsOrigins?: readonly Origin[];
  readonly corsCredentials?: boolean;
  readonly corsMethods?: HeaderValue;
  readonly corsHeaders?: HeaderValue;
  readonly corsExposedHeaders?: HeaderValue;
  readonly corsSeconds?: number;
  /** Name of the Secret with the users for basic authentication. */
  readonly authSecret?: string;
  /** Whether that Secret has lines of `NAME:PASSWORD` instead of an htpasswd file. */
  readonly hasLogins?: boolean;
  readonly authRealm?: HeaderValue;
  /** The Service that allows or denies each request. */
  readonly authUrl?: AuthUrl;
  readonly authMethod?: (typeof AUTH_METHODS)[number];
  /** Headers that are copied from that Service's response to the request. */
  readonly authHeaders?: readonly HeaderName[];
  /** Redirect target for requests to which that Service responds with 401. */
  readonly signInUrl?: UrlTemplate;
  readonly signInParameter?: CookieName;
  /** Limits per client address. 0 means no limit. */
  readonly maxConnections?: number;
  readonly requestsPerSecond?: number;
  readonly requestsPerMinute?: number;
  readonly burstMultiplier?: number;
  readonly unlimitedSources?: readonly (Ipv4Cidr | Ipv6Cidr)[];
  readonly requestHeaders?: readonly Header[];
  readonly responseHeaders?: readonly Header[];
  readonly compresses?: boolean;
  /** Whether a prefix may end within a path segment, so that `/a` also matches `/ab`. */
  readonly hasPartialPaths?: boolean;
}

type Parser = (text: string) => IngressOptions | undefined;

const UNITS: Readonly<Record<string, number>> = { "": 1, k: 1024, m: 1024 ** 2, g: 1024 ** 3 };
const MAX_SECONDS = 86_400;
/** Maximum number of source ranges, since the proxy configuration repeats them for each backend. */
const MAX_SOURCES = 250;
/** Maximum length of the CORS origin list. Haproxy matches every request against it. */
const MAX_ORIGINS_LENGTH = 2048;
/** Maximum length of a list of headers. It must fit in the space that haproxy reserves in each buffer. */
const MAX_HEADERS_LENGTH = 3000;
const MAX_HEADERS = 32;
const BACKEND_PROTOCOLS = ["HTTP", "HTTPS", "GRPC", "GRPCS"] as const;

const AUTH_METHODS = ["GET", "HEAD", "POST"] as const;
/** Only Services are allowed: the proxy runs in the node's network, from which a URL could reach anything. */
const SERVICE_URL =
  /^http:\/\/(([a-z\d-]{1,63})\.([a-z\d-]{1,63})\.svc(?:\.cluster\.local\.?)?(?::(\d{1,5}))?)(\/[^ #]*)?$/;
const MAX_LIMIT = 1_000_000;
const MAX_BURST_MULTIPLIER = 100;

const count =
  (key: "maxConnections" | "requestsPerSecond" | "requestsPerMinute" | "burstMultiplier", max = MAX_LIMIT): Parser =>
  (text) =>
    /^\d{1,9}$/.test(text) ? { [key]: Math.min(max, Number(text)) } : undefined;

const redirectCode =
  (key: "permanentCode" | "temporalCode"): Parser =>
  (text) =>
    /^30[12378]$/.test(text) ? { [key]: Number(text) } : undefined;

const flag =
  (
    key:
      | "usesRegex"
      | "redirectsTls"
      | "redirectsAll"
      | "hasCors"
      | "corsCredentials"
      | "compresses"
      | "hasLogins"
      | "pinsClients"
      | "hasPartialPaths",
  ): Parser =>
  (text) =>
    text === "true" || text === "false" ? { [key]: text === "true" } : undefined;

const seconds =
  (
    key: "connectSeconds" | "readSeconds" | "sendSeconds" | "cookieSeconds" | "corsSeconds",
    max = MAX_SECONDS,
  ): Parser =>
  (text) => {
    const value = /^\d{1,9}s?$/.test(text) ? Number.parseInt(text, 10) : 0;
    return value > 0 ? { [key]: Math.min(max, value) } : undefined;
  };

const header =
  (
    key:
      | "appRoot"
      | "authRealm"
      | "upstreamHost"
      | "forwardedPrefix"
      | "corsMethods"
      | "corsHeaders"
      | "corsExposedHeaders",
  ): Parser =>
  (text) => {
    const value = parseHeaderValue(text);
    return value && { [key]: value };
  };

const redirect =
  (code: 301 | 302): Parser =>
  (text) => {
    const url = parseHeaderValue(text.replace(/\$request_uri$/, ""));
    return url && /^https?:\/\//.test(url) ? { redirect: { url, code, keepsPath: url !== text } } : undefined;
  };

const headers =
  (key: "requestHeaders" | "responseHeaders"): Parser =>
  (text) => {
    const list = text.split("\n").map(parseHeader);
    const fits = text.length <= MAX_HEADERS_LENGTH && list.length <= MAX_HEADERS;
    return fits && list.every((one) => one !== undefined) ? { [key]: list } : undefined;
  };

const PROXY_PARSERS: Readonly<Record<string, Parser>> = {
  "request-headers": headers("requestHeaders"),
  "response-headers": headers("responseHeaders"),
  compression: flag("compresses"),
  logins: flag("hasLogins"),
  sticky: flag("pinsClients"),
  "partial-paths": flag("hasPartialPaths"),
};

const PARSERS: Readonly<Record<string, Parser>> = {
  "backend-protocol": (text) => {
    const protocol = BACKEND_PROTOCOLS.find((one) => one === text.toUpperCase());
    return protocol && { protocol };
  },
  "rewrite-target": (text) => {
    const group = /.\$1$/.test(text) ? 1 : /.\$2$/.test(text) ? 2 : undefined;
    const path = parsePathTemplate(group === undefined ? text : text.slice(0, -2));
    return path && { rewrite: { path, ...(group === undefined ? {} : { group }) } };
  },
  "ssl-redirect": flag("redirectsTls"),
  "force-ssl-redirect": flag("redirectsAll"),
  "proxy-connect-timeout": seconds("connectSeconds"),
  "proxy-read-timeout": seconds("readSeconds"),
  "proxy-send-timeout": seconds("sendSeconds"),
  "proxy-body-size": (text) => {
    const [, number, unit = ""] = /^(\d{1,9})([kmg]?)$/i.exec(text) ?? [];
    return number === undefined ? undefined : { maxBodyBytes: Number(number) * UNITS[unit.toLowerCase()]! };
  },
  "whitelist-source-range": parseSources,
  "allowlist-source-range": parseSources,
  affinity: (text) => (text === "cookie" ? { isSticky: true } : undefined),
  "session-cookie-name": (text) => {
    const cookieName = parseCookieName(text);
    return cookieName && { cookieName };
  },
  "session-cookie-max-age": seconds("cookieSeconds", Infinity),
  "session-cookie-expires": seconds("cookieSeconds", Infinity),
  "denylist-source-range": (text) => {
    const deniedSources = parseSources(text)?.sources;
    return deniedSources && { deniedSources };
  },
  "permanent-redirect": redirect(301),
  "temporal-redirect": redirect(302),
  "permanent-redirect-code": redirectCode("permanentCode"),
  "temporal-redirect-code": redirectCode("temporalCode"),
  "limit-connections": count("maxConnections"),
  "limit-rps": count("requestsPerSecond"),
  "limit-rpm": count("requestsPerMinute"),
  "limit-burst-multiplier": count("burstMultiplier", MAX_BURST_MULTIPLIER),
  "limit-whitelist": parseUnlimitedSources,
  "limit-allowlist": parseUnlimitedSources,
  "app-root": (text) => (/^\/./.test(text) ? header("appRoot")(text) : undefined),
  "upstream-vhost": header("upstreamHost"),
  "x-forwarded-prefix": header("forwardedPrefix"),
  "enable-cors": flag("hasCors"),
  "cors-allow-origin": (text) => {
    if (text === "*") return {};
    if (text.length > MAX_ORIGINS_LENGTH) return undefined;
    const corsOrigins = text.split(",").map((part) => parseOrigin(part.trim()));
    return corsOrigins.every((origin) => origin !== undefined) ? { corsOrigins } : undefined;
  },
  "cors-allow-credentials": flag("corsCredentials"),
  "cors-allow-methods": header("corsMethods"),
  "cors-allow-headers": header("corsHeaders"),
  "cors-expose-headers": header("corsExposedHeaders"),
  "cors-max-age": seconds("corsSeconds", Infinity),
  "auth-type": (text) => (text === "basic" ? {} : undefined),
  // A name without a namespace: an Ingress must not use the Secrets of others.
  "auth-secret": (text) => (parseHostPattern(text) && !text.startsWith("*") ? { authSecret: text } : undefined),
  "auth-secret-type": (text) => (text === "auth-file" ? {} : undefined),
  "auth-realm": header("authRealm"),
  "auth-url": (text) => {
    const [, authority = "", service = "", namespace = "", port = "80", rest = "/"] = SERVICE_URL.exec(text) ?? [];
    const host = parseHeaderValue(authority);
    const path = parseHeaderValue(rest);
    return host && path && { authUrl: { service, namespace, port: Number(port), host, path } };
  },
  "auth-method": (text) => {
    const authMethod = AUTH_METHODS.find((one) => one === text);
    return authMethod && { authMethod };
  },
  "auth-response-headers": (text) => {
    const names = text
      .split(",")
      .map((name) => (name.includes(":") ? undefined : parseHeader(`${name.trim()}:`)?.name));
    return names.length <= MAX_HEADERS && names.every((name) => name !== undefined)
      ? { authHeaders: names }
      : undefined;
  },
  "auth-signin": (text) => {
    const signInUrl = parseUrlTemplate(text);
    return signInUrl && { signInUrl };
  },
  "auth-signin-redirect-param": (text) => {
    const signInParameter = parseCookieName(text);
    return signInParameter && { signInParameter };
  },
  // No-op. Marks an open route that would receive protected paths without `partial-paths`. Releases that lack that
  // option reject the route's requests, as for any unknown `auth-` annotation.
  "auth-partial-paths": () => ({}),
  // No-op: there is no global authentication to disable.
  "enable-global-auth": (text) => (text === "false" ? {} : undefined),
  "use-regex": flag("usesRegex"),
};

/** Annotations that restrict access. Ignoring them would expose the application. */
const RESTRICTS = /^(?:(?:basic-)?auth-|enable-global-auth$|(?:white|allow|deny)-?list)/;
/** Annotations that only make external authentication faster. */
const AUTH_TUNING = /^auth-(?:cache-|keepalive)/;
/** Annotations that show that an Ingress relies on external authentication. */
const NEEDS_AUTH_URL = /^auth-(?:cache-|keepalive|method|response-headers|signin)/;
/** Directives of nginx that require authentication. */
const AUTH_DIRECTIVE = /\bauth_(?:basic|request)\s/;
/** Annotation prefixes of ingress controllers that use these names. */
const CONTROLLERS = /(?:ingress\.kubernetes\.io|nginx\.org|haproxy\.org|haproxy-ingress\.github\.io)\//;
/** Names objects that may or may not restrict access, so it is reported, and the Ingress is served. */
const TRAEFIK_MIDDLEWARES = "traefik.ingress.kubernetes.io/router.middlewares";

export interface ParsedOptions {
  readonly options: IngressOptions;
  /** One message per ignored annotation, stating the reason. */
  readonly ignored: readonly string[];
  /** Whether an ignored annotation restricts access, in which case the Ingress must not be served. */
  readonly isUnsafe: boolean;
}

/** Returns whether the Ingress is a canary, meant to receive a share of another Ingress's traffic. */
export function isCanary(annotations: Readonly<Record<string, string>> = {}): boolean {
  return annotations[`${NGINX_PREFIX}canary`] === "true";
}

/** Whether an annotation of an Ingress restricts its clients. */
export function isRestriction(key: string, text: string): boolean {
  if (key === `${PROXY_PREFIX}logins`) return true;
  return CONTROLLERS.test(key) && (RESTRICTS.test(key.slice(key.indexOf("/") + 1)) || AUTH_DIRECTIVE.test(text));
}

/** Parses the annotations of ingress-nginx, and Trireme's own. */
export function parseIngressOptions(annotations: Readonly<Record<string, string>> = {}): ParsedOptions {
  let options: IngressOptions = {};
  const ignored: string[] = [];
  let isUnsafe = false;
  for (const [key, text] of Object.entries(annotations)) {
    const name = key.slice(key.indexOf("/") + 1);
    const parsers = key.startsWith(NGINX_PREFIX) ? PARSERS : key.startsWith(PROXY_PREFIX) ? PROXY_PARSERS : undefined;
    const restricts = isRestriction(key, text);
    if (parsers === undefined && !restricts && key !== TRAEFIK_MIDDLEWARES) continue;
    const parse = parsers && Object.hasOwn(parsers, name) ? parsers[name] : undefined;
    const found = parse?.(text.trim());
    options = { ...options, ...found };
    if (found !== undefined) continue;
    const hint = name === "auth-url" ? "; use http://SERVICE.NAMESPACE.svc.cluster.local:PORT/PATH" : "";
    ignored.push(parse === undefined ? `${key} is not supported` : `${key} has an invalid or unsupported value${hint}`);
    isUnsafe ||= restricts && !(parsers === PARSERS && AUTH_TUNING.test(name));
    // Fail closed: the default would allow all origins.
    if (name === "cors-allow-origin") options = { ...options, corsOrigins: [] };
  }
  if (!isUnsafe && `${NGINX_PREFIX}auth-type` in annotations && options.authSecret === undefined) {
    ignored.push(`${NGINX_PREFIX}auth-type needs auth-secret`);
    isUnsafe = true;
  }
  const dependent = Object.keys(annotations).find(
    (key) => key.startsWith(NGINX_PREFIX) && NEEDS_AUTH_URL.test(key.slice(NGINX_PREFIX.length)),
  );
  if (!isUnsafe && dependent !== undefined && options.authUrl === undefined) {
    ignored.push(`${dependent} needs auth-url`);
    isUnsafe = true;
  }
  return { options, ignored, isUnsafe };
}

/** Whether an Ingress denies some clients. */
export function isRestricted({ isUnsafe, options }: ParsedOptions): boolean {
  return isUnsafe || (options.authSecret ?? options.authUrl ?? options.sources ?? options.deniedSources) !== undefined;
}

/** Parses an IPv4 or IPv6 address or CIDR. */
export function parseSourceRange(text: string): Ipv4Cidr | Ipv6Cidr | undefined {
  return ipv4RangeOf(text.includes("/") ? text : `${text}/32`) ?? ipv6RangeOf(text);
}

function parseUnlimitedSources(text: string): IngressOptions | undefined {
  const unlimitedSources = parseSources(text)?.sources;
  return unlimitedSources && { unlimitedSources };
}

/** Parses comma-separated source ranges. */
function parseSources(text: string): IngressOptions | undefined {
  const parts = text.split(",").map((part) => part.trim());
  if (parts.length > MAX_SOURCES) return undefined;
  const sources = parts.flatMap((part) => parseSourceRange(part) ?? []);
  return sources.length === parts.length ? { sources } : undefined;
}
