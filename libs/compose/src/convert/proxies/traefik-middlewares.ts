import { TRAEFIK_IGNORED_MIDDLEWARES, TRAEFIK_MIDDLEWARES } from "./known.ts";
import { redirectByRegex } from "./redirect-regex.ts";
import {
  type Route,
  compressed,
  isRedirect,
  refuse,
  rewritten,
  stripPrefixes,
  withAllowlist,
  withHeaders,
  withOptions,
  withUsers,
  withoutSlash,
} from "./route.ts";
import type { Settings } from "./traefik-settings.ts";

export interface Middlewares {
  /** Returns the definition for a name such as `auth@docker`. It is empty if there is none. */
  readonly definitionOf: (name: string) => Settings;
  /** Returns the content of a file in the proxy's container. */
  readonly read: (path: string) => string | undefined;
}

/** Expressions for these paths lead clients to services such as CalDAV, and hide no page. */
const DISCOVERY = /^[^|]*\/\\?\.well-known\/(?:[^|()]|\([^()]*\))*$/;
/** Bounds chains, which may contain themselves. */
const MAX_MIDDLEWARES = 100;

/** Applies middlewares in their order. Names without a provider belong to the provider `docker`. */
export function applyMiddlewares(first: Route, names: readonly string[], middlewares: Middlewares): Route[] {
  const queue = names.map((name) => qualify(name, "docker"));
  let routes = [first];
  for (let count = 0; queue.length > 0; count++) {
    if (count === MAX_MIDDLEWARES)
      refuse(first.origin, "a chain of its middlewares contains itself", "correct the chain");
    const name = queue.shift()!;
    const definition = middlewares.definitionOf(name);
    const [base = "", provider = ""] = name.split("@");
    if (definition.names.length === 0) {
      const fix = `define it with labels traefik.http.middlewares.${base}.* on a service, or remove it from the router`;
      refuse(first.origin, `the project does not define its middleware ${name}, which may restrict access`, fix);
    }
    queue.unshift(...definition.list("chain.middlewares").map((one) => qualify(one, provider)));
    for (const type of definition.names) {
      routes = routes.flatMap((route) =>
        // A redirect ends the request.
        isRedirect(route) || (route.redirectsToHttps && route.scheme === "http")
          ? route
          : apply(route, name, type, definition.below(type), middlewares),
      );
    }
  }
  return routes;
}

const qualify = (name: string, provider: string): string =>
  (name.includes("@") ? name : `${name}@${provider}`).toLowerCase().replace(/@swarm$/, "@docker");

function apply(route: Route, name: string, type: string, options: Settings, { read }: Middlewares): Route | Route[] {
  const { origin } = route;
  const skip = (subject: string): Route => {
    origin.note("ignored", `middleware ${name}: ${subject} is not supported`);
    return route;
  };
  const lacks = (subject: string): never =>
    refuse(
      origin,
      `its middleware ${name} has ${subject}, which may restrict access, and which the ingress proxy lacks`,
      "remove that; basicauth and ipallowlist can restrict access",
    );
  const skipExpression = (): Route =>
    DISCOVERY.test(options.text("regex") ?? "") ? skip("this expression") : lacks("an expression");
  if (TRAEFIK_IGNORED_MIDDLEWARES(type)) return skip(type);
  if (type === "replacepathregex") return skipExpression();
  if (!TRAEFIK_MIDDLEWARES(type, "")) lacks(`the type ${type}`);
  for (const [key, { text }] of options.entries)
    if (!TRAEFIK_MIDDLEWARES(`${type}.${key}`, text)) lacks(`the option ${type}.${key}`);
  switch (type) {
    case "chain":
    case "contenttype":
      return route;
    case "redirectscheme":
      return options.text("scheme") === "https" ? { ...route, redirectsToHttps: true } : skip("a redirect to HTTP");
    case "redirectregex": {
      const regex = options.text("regex") ?? "";
      const replacement = options.text("replacement") ?? "";
      return redirectByRegex(route, regex, replacement, options.isTrue("permanent")) ?? skipExpression();
    }
    case "stripprefix":
      return stripPrefixes(route, options.list("prefixes"));
    case "addprefix":
      return rewritten(route, withoutSlash(options.text("prefix") ?? "") + (route.rewrite ?? route.path));
    case "replacepath": {
      const result = withOptions({ ...route, rewrite: undefined }, { "rewrite-target": options.text("path") });
      return result.annotations === route.annotations ? lacks("a path") : result;
    }
    case "compress":
      return compressed(route);
    case "buffering":
      return withOptions(route, { "proxy-body-size": kibibytes(options.text("maxrequestbodybytes")) });
    case "headers":
      for (const key of options.names) if (!KNOWN_HEADER_OPTIONS.test(key) && !(key in SECURITY_HEADERS)) skip(key);
      return applyHeaders(route, options);
    case "ipallowlist":
    case "ipwhitelist":
      if (options.has("ipstrategy") && options.text("ipstrategy.depth") !== "0") {
        const reason = `its middleware ${name} has an ipStrategy, but the ingress proxy checks only the peer's address`;
        refuse(origin, reason, "remove ipStrategy, and list the addresses that connect to the nodes");
      }
      return withAllowlist(route, options.list("sourcerange"));
    case "basicauth": {
      const path = options.text("usersfile");
      const fix = "list the users in basicauth.users";
      const file = path && (read(path) ?? refuse(origin, `the project does not contain the usersFile ${path}`, fix));
      const result = withUsers(route, name, [...options.list("users"), file ?? ""].join("\n"), options.text("realm"));
      // The application may trust this header, so clients must not be able to set it.
      const field = options.text("headerfield");
      if (field !== undefined) skip("headerField");
      const removed = [field ?? [], options.isTrue("removeheader") ? "Authorization" : []].flat();
      return withHeaders(
        result,
        "request",
        removed.map((header) => [header, ""]),
      );
    }
    default:
      return lacks(`the type ${type}`);
  }
}

const kibibytes = (bytes: string | undefined): string | undefined => bytes && `${Math.ceil(Number(bytes) / 1024)}k`;

/** The header of each option. A flag also has the header's value. Later options override earlier ones. */
const SECURITY_HEADERS: Readonly<Record<string, readonly [name: string, value?: string]>> = {
  framedeny: ["X-Frame-Options", "DENY"],
  customframeoptionsvalue: ["X-Frame-Options"],
  contenttypenosniff: ["X-Content-Type-Options", "nosniff"],
  browserxssfilter: ["X-XSS-Protection", "1; mode=block"],
  custombrowserxssvalue: ["X-XSS-Protection"],
  contentsecuritypolicy: ["Content-Security-Policy"],
  contentsecuritypolicyreportonly: ["Content-Security-Policy-Report-Only"],
  referrerpolicy: ["Referrer-Policy"],
  featurepolicy: ["Feature-Policy"],
  permissionspolicy: ["Permissions-Policy"],
};
const KNOWN_HEADER_OPTIONS =
  /^(?:custom(?:request|response)headers|sts.*|forcestsheader|ssl.*|hostsproxyheaders|addvaryheader|accesscontrol(?!.*regex).*)$/;

function applyHeaders(route: Route, options: Settings): Route {
  const custom = (key: string): [string, string][] =>
    [...options.below(key).entries].map(([name, { text }]) => [name, text]);
  const security = Object.entries(SECURITY_HEADERS).flatMap(([key, [name, fixed]]): [string, string][] => {
    const value = fixed === undefined ? options.text(key) : options.isTrue(key) && fixed;
    return value ? [[name, value]] : [];
  });
  const seconds = Number(options.text("stsseconds"));
  if (seconds > 0 && (route.scheme === "https" || options.isTrue("forcestsheader"))) {
    const flags = ["includeSubDomains", "preload"].filter((flag) => options.isTrue(`sts${flag.toLowerCase()}`));
    security.push(["Strict-Transport-Security", [`max-age=${seconds}`, ...flags].join("; ")]);
  }
  let result = withHeaders(route, "request", custom("customrequestheaders"));
  result = withHeaders(result, "response", [...security, ...custom("customresponseheaders")]);
  if (options.isTrue("sslredirect")) result = { ...result, redirectsToHttps: true };
  const joined = (key: string): string => options.list(`accesscontrol${key}`).join(", ");
  const origins = options.list("accesscontrolalloworiginlist");
  if (origins.length === 0) return result;
  return withOptions(result, {
    "enable-cors": "true",
    "cors-allow-origin": origins.includes("*") ? "*" : origins.join(", "),
    "cors-allow-credentials": String(options.isTrue("accesscontrolallowcredentials")),
    "cors-allow-methods": joined("allowmethods"),
    "cors-allow-headers": joined("allowheaders"),
    "cors-expose-headers": joined("exposeheaders"),
    "cors-max-age": joined("maxage").replace(/^(?:0|-1)$/, "1"),
  });
}
