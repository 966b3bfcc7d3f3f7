/** The routes of `x-trireme.host`, with the keys that depend on it. */
import { canonicalHost } from "@trireme/api";
import {
  LOGINS_FORMAT,
  NGINX_PREFIX,
  PROXY_PREFIX,
  RESTRICTIONS,
  type Restriction,
  parseLogins,
  restrictionsOf,
} from "@trireme/contracts";
import { dnsLabel } from "../../names.ts";
import type { Value } from "../../value.ts";
import type { Context, Service } from "../context.ts";
import { containerPorts } from "../ports.ts";
import { needsHttpPort } from "./balancing.ts";
import { HOST, type Match, type Route, refuse, withRedirect, withStickiness } from "./route.ts";

/** The keys that name a stored secret, with the content that it needs. */
const SECRET_KEYS = {
  certificate: {
    content: "a certificate chain and its unencrypted private key, as PEM",
    command: "cat fullchain.pem privkey.pem | tri secret set",
    isValid: ([text = "", ...others]: string[]) =>
      others.length === 0 && text.includes("BEGIN CERTIFICATE-") && /BEGIN (?:RSA |EC )?PRIVATE KEY/.test(text),
  },
  password: {
    content: LOGINS_FORMAT,
    command: "tri secret set",
    isValid: (values: string[]) => parseLogins(values) !== undefined,
  },
};

/** Returns the restrictions that a service gives up with `none`. */
export function waivedBy(source: Value): Restriction[] {
  source.get("x-trireme.allow_list")?.oneOf("none");
  return RESTRICTIONS.filter((key) => source.get(`x-trireme.${key}`)?.text === "none");
}

export const hasHost = (source: Value): boolean => source.oneOrMore("x-trireme.host").length > 0;

/** Whether the keys of `x-trireme` decide all about a service's routes, so that its settings for a proxy do not matter. */
export const isUnread = (source: Value): boolean =>
  hasHost(source) && RESTRICTIONS.every((key) => source.get(`x-trireme.${key}`) !== undefined);

/** Returns a proxy's routes without those that `x-trireme.host` replaces. Fails if that would remove a restriction. */
export function withoutReplaced(routes: readonly Route[]): Route[] {
  return routes.filter(({ annotations, backend, origin }) => {
    const { owner } = origin;
    if (owner === undefined || !hasHost(owner.source)) return true;
    const hasPassword = backend?.service === owner && owner.source.get("x-trireme.password") !== undefined;
    const lost = restrictionsOf(annotations).filter((one) => backend && !waivedBy(owner.source).includes(one));
    if (lost.includes("allow_list")) {
      const fix = "remove x-trireme.host; to serve all addresses, add `allow_list: none` to x-trireme";
      refuse(origin, "x-trireme.host replaces it, and has no allow list", fix);
    }
    if (lost.includes("password") && !hasPassword) {
      const fix = "name a stored secret in x-trireme.password; to open the site, add `password: none` to x-trireme";
      refuse(origin, "x-trireme.host replaces it, and has no password", fix);
    }
    origin.note("adapted", "x-trireme.host replaces it");
    return false;
  });
}

export function ownRoutes(context: Context, service: Service): Route[] {
  const { note, source } = service;
  const isSticky = source.given("x-trireme.balancing")?.text === "sticky";
  if (!hasHost(source)) {
    if (!waivedBy(source).includes("password"))
      source.given("x-trireme.password")?.fail("a password protects only a host name", "add x-trireme.host");
    const port = needsHttpPort(service) ? [] : ["port"];
    for (const key of [...port, "https", "certificate", "redirect_from", ...(isSticky ? ["balancing"] : [])])
      if (source.get(`x-trireme.${key}`)) note(`x-trireme.${key}`, "ignored", "it needs x-trireme.host");
    return [];
  }
  const options = source.require("x-trireme");
  const port =
    options.given("port")?.integer(1, 65_535) ??
    containerPorts(source).find(({ protocol }) => protocol === "TCP")?.port ??
    options.fail("the port for the host is unknown", "add x-trireme.port");
  const scheme = (options.given("https")?.boolean() ?? true) ? "https" : "http";
  if (scheme === "http") options.given("certificate")?.fail("a certificate needs HTTPS", "remove x-trireme.https");
  const certificate = storedSecret(context, service, "certificate");
  const routeOf = (key: string, at: Value): Route => {
    const origin: Route["origin"] = {
      name: `${key} of ${service.key}`,
      at,
      note: (outcome, reason) => outcome === "ignored" && note(key, outcome, reason, at),
    };
    const match = matchOf(at);
    return {
      ...match,
      scheme,
      priority: priorityOf(match),
      // The longer paths of other services stay visible, even if their proxy has no priorities.
      except: [match],
      backend: { service, port },
      certificate,
      annotations: {},
      origin,
    };
  };
  const routes = options
    .oneOrMore("host")
    .map((at) => routeOf("x-trireme.host", at))
    .map((route) => (isSticky ? withStickiness(context, route) : route));
  const redirects = options
    .oneOrMore("redirect_from")
    .map((at) => redirected(routeOf("x-trireme.redirect_from", at), routes));
  const secret = storedSecret(context, service, "password");
  if (secret === undefined) return [...routes, ...redirects];
  if (source.list("ports").length > 0)
    note("x-trireme.password", "ignored", "on the published ports, which bypass the proxy; replace ports with expose");
  return [...routes.map((route) => withPassword(route, secret)), ...redirects];
}

function matchOf(at: Value): Match {
  const [name = "", ...segments] = at.text.toWellFormed().split("/");
  const host = canonicalHost(name);
  if (!HOST.test(host)) at.invalid("a host name such as shop.example.com, optionally with a path");
  // Browsers send other characters than ASCII percent-encoded.
  return { host, path: `/${segments.join("/")}`.replaceAll(/\P{ASCII}+/gu, encodeURI), type: "prefix" };
}

/**
 * Returns the length of Traefik's rule for a match, so that a route keeps its rank among those of other services' labels.
 * A wildcard ranks below the names that it matches.
 */
function priorityOf({ host, path }: Match): number {
  const rule = `Host(\`${host.replace("*", "")}\`)`;
  return (path === "/" ? rule : `${rule} && PathPrefix(\`${path}\`)`).length;
}

function withPassword(route: Route, secret: string): Route {
  const annotations = {
    ...route.annotations,
    [`${NGINX_PREFIX}auth-type`]: "basic",
    [`${NGINX_PREFIX}auth-secret`]: secret,
    [`${PROXY_PREFIX}logins`]: "true",
  };
  return { ...route, annotations, users: { secret } };
}

function redirected(route: Route, served: readonly Route[]): Route {
  const { at } = route.origin;
  const { host, scheme } = served[0]!;
  if (host.startsWith("*")) at.fail("a redirect cannot lead to a wildcard", "start x-trireme.host with a plain name");
  if (served.some((one) => one.host === route.host))
    at.fail(`${route.host} is also in x-trireme.host`, "remove it from one of the keys");
  return withRedirect(route, `${scheme}://${host}$request_uri`, 308);
}

/** Returns the Secret that a key names. It has no versions: a rollback must not restore an old password or certificate. */
function storedSecret(
  { isPortable, project }: Context,
  { note, source }: Service,
  key: keyof typeof SECRET_KEYS,
): string | undefined {
  const at = source.get(`x-trireme.${key}`);
  if (at === undefined) return undefined;
  const { command, content, isValid } = SECRET_KEYS[key];
  // An unset variable must not remove a password, so only `none` does.
  if (at.text === "none") return undefined;
  if (at.type === "null" || !/^\w[\w.-]*$/.test(at.text))
    at.fail("must be the name of a stored secret, or none", `store ${content}, with \`tri secret set\``);
  if (isPortable) note(`x-trireme.${key}`, "adapted", "only Trireme's ingress proxy reads a stored secret");
  const name = dnsLabel(at.text);
  if (project.secrets === undefined) return name;
  const fix = `${command} ${at.text} -p ${project.name}`;
  const data =
    project.secrets.find((one) => one.name === name)?.data ??
    at.fail(`the cluster has no secret ${at.text}, which must contain ${content}`, fix);
  if (!isValid(Object.values(data).map(atob))) at.fail(`the secret ${at.text} must contain ${content}`, fix);
  return name;
}
