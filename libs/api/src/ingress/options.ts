import { type Ipv4Cidr, ipv4RangeOf } from "../address.ts";
import { type CookieName, type PlainPath, parseCookieName, parsePlainPath } from "./text.ts";

const PREFIX = "nginx.ingress.kubernetes.io/";

/** Target of a rewritten path. */
export interface Rewrite {
  readonly path: PlainPath;
  /** The group of the path's expression that follows: 2 for `/v2/$2`. */
  readonly group?: 1 | 2;
}

/** Options parsed from the annotations of an Ingress. */
export interface IngressOptions {
  readonly protocol?: "HTTP" | "HTTPS" | "GRPC" | "GRPCS";
  readonly rewrite?: Rewrite;
  /** Redirects HTTP to HTTPS for hosts with TLS. Default: true. */
  readonly redirectsTls?: boolean;
  /** Redirects HTTP to HTTPS for all hosts. */
  readonly redirectsAll?: boolean;
  readonly connectSeconds?: number;
  readonly readSeconds?: number;
  readonly sendSeconds?: number;
  /** Maximum `Content-Length`. */
  readonly maxBodyBytes?: number;
  /** The clients that may send requests. */
  readonly sources?: readonly Ipv4Cidr[];
  /** Whether a cookie selects the endpoint. */
  readonly isSticky?: boolean;
  readonly cookieName?: CookieName;
  readonly cookieSeconds?: number;
}

type Parser = (text: string) => IngressOptions | undefined;

const UNITS: Readonly<Record<string, number>> = { "": 1, k: 1024, m: 1024 ** 2, g: 1024 ** 3 };
const MAX_SECONDS = 86_400;
/** The configuration repeats the source ranges for each backend. */
const MAX_SOURCES = 250;
const BACKEND_PROTOCOLS = ["HTTP", "HTTPS", "GRPC", "GRPCS"] as const;

const flag =
  (key: "redirectsTls" | "redirectsAll"): Parser =>
  (text) =>
    text === "true" || text === "false" ? { [key]: text === "true" } : undefined;

const seconds =
  (key: "connectSeconds" | "readSeconds" | "sendSeconds" | "cookieSeconds"): Parser =>
  (text) => {
    const value = /^\d{1,9}s?$/.test(text) ? Number.parseInt(text, 10) : 0;
    return value > 0 ? { [key]: Math.min(MAX_SECONDS, value) } : undefined;
  };

const PARSERS: Readonly<Record<string, Parser>> = {
  "backend-protocol": (text) => {
    const protocol = BACKEND_PROTOCOLS.find((one) => one === text.toUpperCase());
    return protocol && { protocol };
  },
  "rewrite-target": (text) => {
    const group = text.endsWith("$1") ? 1 : text.endsWith("$2") ? 2 : undefined;
    const path = parsePlainPath(group === undefined ? text : text.slice(0, -2));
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
  "session-cookie-max-age": seconds("cookieSeconds"),
  // Expressions that the proxy does not support are reported for their paths.
  "use-regex": () => ({}),
};

/** Annotations that restrict access. Ignoring them would expose the application. */
const RESTRICTS = /^(?:auth-|enable-global-auth$|whitelist-|allowlist-|denylist-)/;

export interface ParsedOptions {
  readonly options: IngressOptions;
  /** Annotations without effect, with the reason. */
  readonly ignored: readonly string[];
  /** Whether one of them restricts access, so that the Ingress must not be served. */
  readonly isUnsafe: boolean;
}

/** Reads the annotations of ingress-nginx. */
export function parseIngressOptions(annotations: Readonly<Record<string, string>> = {}): ParsedOptions {
  let options: IngressOptions = {};
  const ignored: string[] = [];
  let isUnsafe = false;
  for (const [key, text] of Object.entries(annotations)) {
    if (!key.startsWith(PREFIX)) continue;
    const name = key.slice(PREFIX.length);
    const parse = Object.hasOwn(PARSERS, name) ? PARSERS[name] : undefined;
    const found = parse?.(text.trim());
    options = { ...options, ...found };
    if (found !== undefined) continue;
    ignored.push(parse === undefined ? `${key} is not supported` : `${key} has an invalid or unsupported value`);
    isUnsafe ||= RESTRICTS.test(name);
  }
  return { options, ignored, isUnsafe };
}

/** IPv6 ranges are valid, but match no client. */
function parseSources(text: string): IngressOptions | undefined {
  const parts = text.split(",").map((part) => part.trim());
  if (parts.length > MAX_SOURCES) return undefined;
  const sources = parts.flatMap((part) => ipv4RangeOf(part.includes("/") ? part : `${part}/32`) ?? []);
  const others = parts.filter((part) => /^[\da-f:]+(?:\/\d{1,3})?$/i.test(part) && part.includes(":"));
  return sources.length + others.length === parts.length ? { sources } : undefined;
}
