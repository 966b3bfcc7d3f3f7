import { canonicalHost } from "@trireme/api";
import { baseName } from "../../files.ts";
import { parseFile } from "../../load/parse.ts";
import type { Value } from "../../value.ts";
import type { Context, Service } from "../context.ts";
import { variablesOf } from "../environment.ts";
import { isExternal } from "../stored-files.ts";
import type { Proxy } from "./detect.ts";
import { FORWARDED_HEADERS, NGINX_DIRECTIVES, NGINX_LABELS, NGINX_VARIABLES, failUnknown } from "./known.ts";
import { knownFiles, mountedFiles, mountsOf } from "./mounted-files.ts";
import { isUnread } from "./own.ts";
import {
  HOST,
  type Origin,
  PRIVATE_RANGES,
  type Route,
  exposedPorts,
  listOf,
  refuse,
  rewritten,
  withAllowlist,
  withHeaders,
  withOptions,
  withUsers,
} from "./route.ts";
import { labelsOf } from "./traefik-settings.ts";

interface Location {
  readonly host: string;
  readonly path: string;
  readonly port: Value | undefined;
  readonly dest: string | undefined;
  readonly proto: string | undefined;
}

const FOLDER = "/etc/nginx";
const DEFAULT_HSTS = "max-age=31536000";
const LABEL = "com.github.nginx-proxy.nginx-proxy.";
/** The mounts of the proxy that are read. */
const READ_MOUNT = /^\/etc\/nginx\/(?:certs|htpasswd|vhost\.d|conf\.d|proxy\.conf|network_internal\.conf)(?:\/|$)/;
const HARMLESS_MOUNT =
  /\.sock$|^\/(?:etc\/(?:nginx\/dhparam|acme\.sh|localtime|timezone)|usr\/share\/nginx\/html|var\/(?:log|cache))(?:\/|$)/;
/** The block that acme-companion adds to the files of vhost.d. */
const CHALLENGES = /^location \^~ \/\.well-known\/acme-challenge\/ \{[^{}#"']*\}/gm;
/** A comment, the end of a directive, or a word. */
const NGINX_TOKEN = /#.*|[;{}]|"(?:[^"\\]|\\[^])*"|'(?:[^'\\]|\\[^])*'|(?:[^\s;{\\]|\\[^])+/g;

/** Returns the routes of nginx-proxy's variables. */
export function nginxProxyRoutes(context: Context, proxies: readonly Proxy[]): Route[] {
  const proxy = proxies.find(({ kind }) => kind === "nginx-proxy");
  if (proxy) checkProxy(context, proxy.source);
  const services = [...context.services.values()];
  // Some applications, such as Pi-hole, use VIRTUAL_HOST themselves.
  const holdsWebPort = ({ source }: Service): boolean =>
    source.list("ports").some((port) => /^(?:80|443)$/.test(port.get("published")?.text ?? ""));
  const expectsProxy = ({ source }: Service): boolean =>
    source.list("ports").length === 0 ||
    source.get("environment.LETSENCRYPT_HOST") !== undefined ||
    context.project.root
      .entries("networks")
      .some(
        ([name, network]) => isExternal(network) && (name === "default" || source.get("networks")?.fields.has(name)),
      );
  if (proxy === undefined && services.some(holdsWebPort)) return [];
  return services
    .filter((service) => (proxy ?? expectsProxy(service)) && !isUnread(service.source))
    .flatMap((service) => routesOf(context, service, proxy));
}

/** Fails for the settings of the proxy's container that are not known. */
function checkProxy({ project }: Context, source: Value): void {
  const command = source.get("entrypoint") ?? source.get("command");
  if (command) failUnknown(command, "the proxy's own command");
  for (const [name, text] of variablesOf(source, "environment")) {
    // nginx would also accept an address with the port.
    if (NGINX_VARIABLES(name) || (/^HTTPS?_PORT$/.test(name) && /^\d*$/.test(text))) continue;
    failUnknown(source.require("environment").fields.get(name)!, `the variable ${name}`);
  }
  for (const { at, target } of mountsOf(project, source))
    if (!READ_MOUNT.test(target) && !HARMLESS_MOUNT.test(target)) failUnknown(at, `the content of ${target}`);
}

function routesOf(context: Context, service: Service, proxy: Proxy | undefined): Route[] {
  const { source } = service;
  const own = new Map(variablesOf(source, "environment"));
  const shared = new Map(proxy && variablesOf(proxy.source, "environment"));
  const variable = (name: string): Value | undefined =>
    own.get(name) ? source.require("environment").fields.get(name)?.with(own.get(name)!) : undefined;
  const setting = (name: string): string | undefined => own.get(name) || shared.get(name) || undefined;
  const name = variable("VIRTUAL_HOST_MULTIPORTS") ? "VIRTUAL_HOST_MULTIPORTS" : "VIRTUAL_HOST";
  const at = variable(name);
  if (at === undefined) return [];
  for (const [key, label] of labelsOf(source))
    if (key.startsWith(LABEL) && !NGINX_LABELS(key.slice(LABEL.length))) failUnknown(label, `the label ${key}`);
  const otherPort = variable("EXTERNAL_HTTP_PORT") ?? variable("EXTERNAL_HTTPS_PORT");
  if (otherPort) failUnknown(otherPort, "a port of its own");
  const access = variable("NETWORK_ACCESS")?.oneOf("internal", "external");
  const origin: Origin = {
    name,
    at,
    owner: service,
    note: (outcome, reason) => service.note("environment", outcome, `${name}: ${reason}`, at),
  };
  const locations =
    name === "VIRTUAL_HOST"
      ? listOf(at.text).map((host) => ({
          host,
          path: own.get("VIRTUAL_PATH") || "/",
          port: variable("VIRTUAL_PORT"),
          dest: own.get("VIRTUAL_DEST"),
          proto: own.get("VIRTUAL_PROTO"),
        }))
      : multiports(at);
  // The certificate of a host may be requested by any service.
  const certified = [...context.services.values()].flatMap((other) =>
    variablesOf(other.source, "environment").flatMap(([key, text]) =>
      /^(?:LETSENCRYPT|ACME)_HOST$/.test(key) ? listOf(text).map(canonicalHost) : [],
    ),
  );
  const certificates = proxy
    ? mountedFiles(context.project, proxy.source, `${FOLDER}/certs`).map(({ target }) => baseName(target))
    : [];
  return locations.flatMap((location) => {
    const host = location.host.toLowerCase();
    let route = routeOf(service, { ...location, host }, origin);
    if (access === "internal") route = withAllowlist(route, PRIVATE_RANGES);
    if (proxy) route = withMountedSettings(context, proxy, route, certificates);
    const method = setting("HTTPS_METHOD") ?? "redirect";
    const hasCertificate =
      certified.includes(host) ||
      own.has("CERT_NAME") ||
      [host, host.replace(/^[^.]*\./, "")].some((one) => certificates.includes(`${one}.crt`));
    if (method === "nohttps" || (!hasCertificate && method !== "nohttp")) return [route];
    const hsts = setting("HSTS") ?? DEFAULT_HSTS;
    const secure: Route = { ...route, scheme: "https" };
    if (method === "noredirect") return [secure, route];
    return [hsts === "off" ? secure : withHeaders(secure, "response", [["Strict-Transport-Security", hsts]])];
  });
}

function multiports(at: Value): Location[] {
  const [document] = parseFile(at.origin.place.file, at.text, at.origin.scope, (text) => text);
  return [...(document?.fields ?? [])].flatMap(([host, paths]) =>
    (paths.fields.size > 0 ? [...paths.fields] : [["/", paths] as const]).map(([path, options]) => {
      const unknown = [...options.fields.keys()].find((key) => !["port", "dest", "proto"].includes(key));
      if (unknown !== undefined) failUnknown(at, `the key ${unknown}`);
      const port = options.given("port");
      return {
        host,
        path,
        port: port && at.with(port.text),
        dest: options.given("dest")?.text,
        proto: options.given("proto")?.text,
      };
    }),
  );
}

function routeOf(service: Service, { dest, host, path, port, proto }: Location, origin: Origin): Route {
  const { at } = origin;
  if (!HOST.test(host)) {
    // The name is not converted, because the files that restrict a host are named after it.
    const canonical = canonicalHost(host);
    const fix = HOST.test(canonical) ? `write it as ${canonical}` : "use names such as a.example.com or *.example.com";
    at.fail(`the cluster's proxy cannot match the host "${host}"`, fix);
  }
  if (!/^\/[\w/.~-]*$/.test(path))
    at.fail(`the cluster's proxy cannot match the path "${path}"`, "use a prefix such as /api/");
  if (proto && !/^(?:http|grpc)s?$/.test(proto))
    at.fail(`the ingress proxy does not support the protocol ${proto}`, "put a web server in front of the service");
  const [only = 80, ...others] = exposedPorts(service);
  const backend = { service, port: port?.integer(1, 65_535) ?? (others.length === 0 ? only : 80) };
  const type = path.endsWith("/") ? "prefix" : "partial";
  const route: Route = { host, path, type, scheme: "http", priority: 0, backend, annotations: {}, origin };
  return withOptions(dest ? rewritten(route, dest) : route, {
    "backend-protocol": proto === "http" ? undefined : proto?.toUpperCase(),
  });
}

/** Returns the name of the first directive in a file of nginx that is not known to be harmless. */
function unknownDirective(text: string): string | undefined {
  const directives: string[][] = [[]];
  for (const [token] of text.replaceAll(CHALLENGES, "").matchAll(NGINX_TOKEN)) {
    if (/^[;{}]$/.test(token)) directives.push([]);
    else if (!token.startsWith("#")) directives.at(-1)!.push(token);
  }
  const isHarmless = ([name, field = ""]: string[]): boolean =>
    name === undefined ||
    NGINX_DIRECTIVES(name) ||
    (name === "proxy_set_header" && FORWARDED_HEADERS(field.toLowerCase()));
  return directives.find((words) => !isHarmless(words))?.[0];
}

/** Applies the files in the proxy's container that concern a host. */
function withMountedSettings(
  { project }: Context,
  { source }: Proxy,
  route: Route,
  certificates: readonly string[],
): Route {
  const { host, origin } = route;
  const isOwn = (name: string): boolean => `${name.toLowerCase()}_`.startsWith(`${host}_`);
  const fix = `restrict it with a file ${FOLDER}/htpasswd/${host} or NETWORK_ACCESS=internal instead`;
  if (certificates.some((name) => [`${host}.ca.crt`, "ca.crt"].includes(name.toLowerCase())))
    refuse(origin, "the ingress proxy does not verify client certificates", fix);
  const snippets = [
    ...knownFiles(project, source, `${FOLDER}/vhost.d`).filter(
      ({ target }) => isOwn(baseName(target)) || baseName(target).startsWith("default"),
    ),
    // The proxy generates default.conf.
    ...knownFiles(project, source, `${FOLDER}/conf.d`).filter(({ target }) => baseName(target) !== "default.conf"),
    ...["proxy", "network_internal"].flatMap((name) => knownFiles(project, source, `${FOLDER}/${name}.conf`)),
  ];
  for (const { read, target } of snippets) {
    const directive = unknownDirective(read());
    if (directive !== undefined) {
      const reason = `${directive} in ${target} may restrict access, and the ingress proxy does not read nginx's files`;
      refuse(origin, reason, `remove that directive; if it protects the site, ${fix}`);
    }
    origin.note("ignored", `the ingress proxy does not read ${target}`);
  }
  const files = knownFiles(project, source, `${FOLDER}/htpasswd`);
  const [file, ...others] = files.filter(({ target }) => isOwn(baseName(target)));
  if (file === undefined) return route;
  if (others.length > 0 || baseName(file.target) !== host)
    refuse(origin, "users for single paths are not supported", fix);
  return withUsers(route, host, file.read(), `Restricted ${host}`);
}
