import { canonicalHost, fromBase64 } from "@trireme/api";
import type { Value } from "../../value.ts";
import type { Context, Service } from "../context.ts";
import { variablesOf } from "../environment.ts";
import {
  CADDY_FLAGS,
  CADDY_GLOBAL_OPTIONS,
  CADDY_IGNORED,
  CADDY_TLS,
  CADDY_UPSTREAM_OPTIONS,
  FORWARDED_HEADERS,
  failUnknown,
} from "./known.ts";
import { mountsOf } from "./mounted-files.ts";
import { isUnread } from "./own.ts";
import {
  HOST,
  type Match,
  type Origin,
  REDIRECT_STATUSES,
  type Route,
  compressed,
  coversPath,
  isRedirect,
  protectionOf,
  refuse,
  stripPrefixes,
  withHeaders,
  withOptions,
  withRedirect,
  withUsers,
} from "./route.ts";
import { flagsOf, labelsOf } from "./traefik-settings.ts";
import type { Proxy } from "./detect.ts";

/** A line of a Caddyfile, with its block. */
interface Directive {
  readonly name: string;
  readonly words: readonly string[];
  readonly block: readonly Directive[];
  readonly at: Value;
}

const ADDRESS = /^(?:(https?):\/\/)?([^:/]*)(?::(80|443))?\/?$/;
const UPSTREAMS = /^\{\{\s*upstreams(?:\s+(https?|h2c))?(?:\s+(\d{1,5}))?\s*\}\}$/;
const PROTOCOLS: Readonly<Record<string, string>> = { https: "HTTPS", h2c: "GRPC" };

/** Returns the routes of the labels of caddy-docker-proxy. */
export function caddyRoutes(context: Context, proxies: readonly Proxy[]): Route[] {
  const proxy = proxies.find(({ kind }) => kind === "caddy");
  if (proxy) checkProxy(context, proxy.source);
  const all = [...context.services.values(), ...proxies].flatMap(({ key, note, source }) => {
    const labels = labelsOf(source).filter(([name]) => /^caddy(?:_\d+)?(?:\.|$)/.test(name));
    const owner = { note, service: context.services.get(key), isRead: !isUnread(source) };
    return directivesOf(labels).map((site) => ({ ...site, ...owner }));
  });
  // The block of a site that other services share may restrict their routes too.
  const addresses = all.flatMap(({ isRead, words }) => (isRead ? addressesOf(words) : []));
  const blocks = all.filter(({ isRead, words }) => isRead || addressesOf(words).some((one) => addresses.includes(one)));
  const expand = (directives: readonly Directive[]): Directive[] =>
    directives.flatMap((one) => {
      const snippets = one.name === "import" ? blocks.filter(({ words }) => words[0] === `(${one.words[0]})`) : [];
      return snippets.length > 0 ? snippets.flatMap(({ block }) => block) : one;
    });
  // Blocks without an address are global options, and blocks with parentheses are snippets.
  const sites = blocks.flatMap(({ at, block, note, service, words }) =>
    words
      .flatMap((word) => word.split(","))
      .filter((word) => /^[^(]/.test(word))
      .map((address) => {
        const [, scheme, written = "-", port] = ADDRESS.exec(address.toLowerCase()) ?? [];
        const host = canonicalHost(written);
        if (host !== "" && !HOST.test(host))
          at.fail(
            `the cluster's proxy cannot match the address "${address}"`,
            "use a host name, without a path and a port",
          );
        const name = `site ${address}`;
        const origin: Origin = {
          name,
          at,
          owner: service,
          note: (outcome, reason) => note("labels", outcome, `${name}: ${reason}`, at),
        };
        const root: Route = {
          host,
          path: "/",
          type: "prefix",
          scheme: scheme === "http" || port === "80" ? "http" : "https",
          priority: 0,
          backend: undefined,
          annotations: {},
          origin,
        };
        return { root, service, block: expand(block) };
      }),
  );
  for (const { block, words } of proxy || sites.length > 0 ? blocks : [])
    if (words.length === 0) checkGlobalOptions(block, "");
  // The blocks of several services for one address form one site.
  return [...Map.groupBy(sites, ({ root }) => `${root.scheme} ${root.host}`).values()].flatMap((parts) => {
    const handlers = parts.flatMap(({ block, root, service }) =>
      block.flatMap((one) => handlersOf(root, [one], service).map((route) => ({ name: one.name, route }))),
    );
    const routes = handlers.map(({ route }) => route);
    // In Caddy, blocks precede a reverse_proxy beside them, even if its path is longer.
    for (const { name, route } of handlers) {
      if (name === "reverse_proxy" && routes.some((one) => protectionOf(one) !== "" && coversPath(one, route)))
        refuse(route.origin, `a block with basic_auth gets the requests for ${route.path}`, "use handle for each path");
    }
    return applyDirectives(
      routes,
      parts.flatMap(({ block }) => block),
      parts[0]!.root.origin,
    );
  });
}

const addressesOf = (words: readonly string[]): string[] =>
  words
    .flatMap((word) => word.split(","))
    .flatMap((word) => ADDRESS.exec(word.toLowerCase())?.[2] || [])
    .map(canonicalHost);

/** Fails for the settings of the proxy's container that are not known. */
function checkProxy({ project }: Context, source: Value): void {
  const { flags, others } = flagsOf(source);
  const variables = variablesOf(source, "environment").flatMap(([name, text]) => {
    const key = /^CADDY_DOCKER_(.+)/.exec(name)?.[1]?.toLowerCase().replaceAll("_", "-");
    return key && text ? [[key, source.require("environment").fields.get(name)!] as const] : [];
  });
  const options = [...flags, ...variables];
  const file =
    options.find(([key]) => key === "caddyfile-path")?.[1] ??
    mountsOf(project, source).find(({ target }) => /Caddyfile$/i.test(target))?.at ??
    project.root.entries("configs").flatMap(([, config]) => config.get("labels.caddy") ?? [])[0];
  file?.fail("the sites and snippets of this Caddyfile would be lost with the proxy", "move them to labels");
  for (const [key, at] of options) if (!CADDY_FLAGS(key)) failUnknown(at, `the option ${key}`);
  const word = others.find(({ text }) => !/^(?:(?:.*\/)?caddy|docker-proxy)$/.test(text));
  if (word) failUnknown(word, `"${word.text}" in the proxy's command`);
}

function checkGlobalOptions(options: readonly Directive[], parent: string): void {
  for (const { at, block, name } of options) {
    if (!CADDY_GLOBAL_OPTIONS(parent + name)) failUnknown(at, `Caddy's global option ${parent}${name}`);
    checkGlobalOptions(block, `${parent}${name}.`);
  }
}

/** Nests labels by their dotted keys. Numbers before and after a name only order and separate directives. */
function directivesOf(labels: readonly (readonly [string, Value])[]): Directive[] {
  return [...Map.groupBy(labels, ([key]) => key.split(".")[0]!)].map(([head, group]) => {
    const own = group.find(([key]) => key === head)?.[1];
    const words = own?.text.match(/\{\{.*?\}\}|"[^"]*"|`[^`]*`|\S+/g) ?? [];
    return {
      name: head.replaceAll(/^\d+_|_\d+$/g, ""),
      words: words.map((word) => word.replace(/^(["`])(.*)\1$/, "$2")),
      block: directivesOf(
        group.flatMap(([key, value]) => (key === head ? [] : [[key.slice(head.length + 1), value] as const])),
      ),
      at: own ?? group[0]![1],
    };
  });
}

/** Splits the words of a directive into its path matcher, if any, and the rest. */
function matcherOf({ at, name, words }: Directive): [Omit<Match, "host"> | undefined, readonly string[]] {
  const [first = "", ...rest] = words;
  if (first === "*") return [undefined, rest];
  if (!/^[/@]/.test(first) || (name === "redir" && !/^(?:\/|https?:)/.test(rest[0] ?? ""))) return [undefined, words];
  const [, path, star] =
    /^(\/[\w/.~-]*)(\*)?$/.exec(first) ??
    at.fail(`the cluster's proxy cannot match ${first}`, "use a path such as /api/*");
  return [{ path: path!, type: star ? (path!.endsWith("/") ? "prefix" : "partial") : "exact" }, rest];
}

/** Returns the routes of the directives that respond to requests. */
function handlersOf(parent: Route, block: readonly Directive[], service: Service | undefined): Route[] {
  return block.flatMap((directive): Route[] => {
    const { at, name } = directive;
    if (!/^(?:reverse_proxy|redir|handle|handle_path|route)$/.test(name)) return [];
    const [match, words] = matcherOf(directive);
    if (match && parent.rewrite !== undefined)
      at.fail("paths within handle_path are not supported", "use a handle_path for each");
    const route = { ...parent, ...match };
    if (name === "redir") {
      const [to = "", code = ""] = words;
      const url = (to.startsWith("/") ? `${route.scheme}://${route.host}${to}` : to).replace(
        /\{uri\}$/,
        "$request_uri",
      );
      const status = code === "permanent" ? 301 : (REDIRECT_STATUSES.find((one) => String(one) === code) ?? 302);
      // In Caddy, a redirect precedes the other handlers.
      const redirect = withRedirect({ ...route, priority: 1 }, url, status);
      return isRedirect(redirect) ? [redirect] : failUnknown(at, "this redirect");
    }
    if (name !== "reverse_proxy") {
      const [inner = route] = name === "handle_path" ? stripPrefixes(route, [route.path]) : [];
      const routes = applyDirectives(
        handlersOf(inner, directive.block, service),
        directive.block,
        route.origin,
        inner.rewrite !== undefined,
      );
      if (routes.length === 0)
        refuse(route.origin, `${name} has no reverse_proxy of its own`, "move its directives to the site");
      return routes;
    }
    const [, scheme = "", port = scheme === "https" ? "443" : "80"] =
      (words.length === 1 && UPSTREAMS.exec(words[0]!)) ||
      at.fail("only {{upstreams}} can receive requests", "use {{upstreams PORT}} on the service that receives them");
    if (service === undefined) return [];
    for (const option of directive.block) {
      const isUsual = option.name === "header_up" && FORWARDED_HEADERS(option.words[0]?.toLowerCase() ?? "");
      if (!isUsual && !CADDY_UPSTREAM_OPTIONS(option.name)) failUnknown(option.at, `${option.name} of reverse_proxy`);
      route.origin.note("ignored", `${option.name} of reverse_proxy is not supported`);
    }
    return [
      withOptions(
        { ...route, backend: { service, port: at.with(port).integer(1, 65_535) } },
        { "backend-protocol": PROTOCOLS[scheme] },
      ),
    ];
  });
}

/** Applies the directives that change requests and responses. */
function applyDirectives(
  initial: readonly Route[],
  block: readonly Directive[],
  origin: Origin,
  isStripped = false,
): Route[] {
  return block.reduce<Route[]>(
    (routes, directive) => {
      const { name } = directive;
      if (/^(?:reverse_proxy|redir|handle|handle_path|route|@.*)$/.test(name)) return routes;
      if (name === "tls" && directive.block.every((option) => CADDY_TLS(option.name))) return routes;
      if (CADDY_IGNORED(name)) {
        origin.note("ignored", `${name} is not supported`);
        return routes;
      }
      const [match, words] = matcherOf(directive);
      if (match && name !== "uri" && (isStripped || block.some((one) => one.name === "uri")))
        refuse(
          origin,
          `the path of ${name} refers to a rewritten path`,
          "remove that path, and give it a handle block of its own",
        );
      const change = changeOf(directive, words, origin);
      if (match === undefined) return routes.flatMap(change);
      if (/^basic_?auth$/.test(name) && /[a-z]/i.test(match.path)) {
        const reason = `unlike in Caddy, ${match.path} is protected only in this spelling, not as ${match.path.toUpperCase()}`;
        origin.note("adapted", `${reason}; if the service ignores the case of paths, protect the whole site`);
      }
      if (
        name !== "uri" &&
        routes.some(
          (route) =>
            route.rewrite !== undefined && route.path !== match.path && coversPath(route, { ...route, ...match }),
        )
      )
        refuse(origin, `${name} has a path within handle_path`, "use a handle_path for that path");
      // The path becomes a route of its own, with the settings of the most specific route that contains it.
      const wanted = { host: "", ...match };
      const [outer] = routes
        .filter((route) => coversPath(route, wanted))
        .toSorted((a, b) => b.path.length - a.path.length);
      const all = outer && !coversPath(wanted, outer) ? [{ ...outer, ...match }, ...routes] : routes;
      return all.flatMap((route) => (coversPath(wanted, route) ? change(route) : route));
    },
    [...initial],
  );
}

function changeOf(
  { at, block, name }: Directive,
  words: readonly string[],
  origin: Origin,
): (route: Route) => Route | Route[] {
  if (name === "encode") return compressed;
  if (name === "uri" && words[0] === "strip_prefix") return (route) => stripPrefixes(route, words.slice(1, 2));
  if (name === "header" || name === "request_header") {
    const lines = [words, ...block.map((one) => [one.name, ...one.words])].filter(
      ([field = "defer"]) => field !== "defer",
    );
    const headers = lines.map(([field = "", ...value]) => [field.replace(/^[-+?>]/, ""), value.join(" ")] as const);
    const { fixed = [], variable = [] } = Object.groupBy(headers, ([, value]) =>
      /\{[\w.$]+\}/.test(value) ? "variable" : "fixed",
    );
    for (const [field] of variable) origin.note("ignored", `the placeholder in the header ${field} is not supported`);
    return (route) => withHeaders(route, name === "header" ? "response" : "request", fixed);
  }
  if (name === "basicauth" || name === "basic_auth") {
    // Caddy 2.5 and older encode the hashes in Base64.
    const decode = (hash = ""): string =>
      /^JDJ[\w+/]{77}$/.test(hash) ? new TextDecoder().decode(fromBase64(hash)) : hash;
    const htpasswd = block.map((user) => `${user.name}:${decode(user.words[0])}`).join("\n");
    return (route) => withUsers(route, at.origin.path, htpasswd, words[1]);
  }
  return refuse(
    { ...origin, at },
    `the ingress proxy lacks the directive ${name}, which may restrict access`,
    "remove it; basic_auth is supported",
  );
}
